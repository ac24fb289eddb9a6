---
# This file includes itself. Each round is longer than the last, because Ansible limits the depth of includes.
- name: Count the rounds of waiting
  ansible.builtin.set_fact:
    _roost_round: "{{ _roost_round | default(0) | int + 1 }}"

- name: Wait until the archive can be restored
  ansible.builtin.command:
    argv: "{{ [_roost_plan.command, 'backup', 'slot', 'list', '--json'] + _roost_plan.as_owner }}"
  register: _roost_slots
  until: >-
    _roost_slots.stdout | default('[]', true) | from_json | selectattr('name', '==', roost_backup_name)
    | selectattr('inUse') | selectattr('replicatedTime') | list | length > 0
  retries: "{{ _roost_retries | int * _roost_round | int }}"
  delay: 2
  changed_when: false
  ignore_errors: true
  delegate_to: localhost
  vars:
    ansible_become: false

# The slot may still show the progress of the former process.
- name: Read the state of the continuous backup
  ansible.builtin.systemd:
    name: "{{ _roost_host.backup.unit }}"
    enabled: true
  register: _roost_unit

# A failed base is tried again after at most ten minutes.
- name: Read the continuous backup's recent log
  ansible.builtin.command:
    argv: [journalctl, --unit, "{{ _roost_host.backup.unit }}", --since=-15min, --output, cat]
  register: _roost_recent
  changed_when: false
  when: _roost_slots is failed

# The backup logs a transfer that fails or stalls, and systemd logs an exit.
- name: Keep waiting for a backup that is still copying
  ansible.builtin.include_tasks: first_base.yml
  when:
    - _roost_slots is failed
    - _roost_slots.rc == 0
    - >-
      _roost_slots.stdout | from_json | selectattr('name', '==', roost_backup_name)
      | selectattr('inUse') | list | length > 0
    - _roost_unit.status.ActiveState == 'active'
    - _roost_recent.stdout is not search('retrying in|Failed with result')
