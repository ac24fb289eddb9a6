---
# A site that has had a standby may be unhealthy until the new copy.
- name: Wait until the sites can be paired
  ansible.builtin.import_tasks: health.yml
  vars:
    _roost_awaited: "{{ _roost_plan.pair.unpaired }}"

- name: Create the standby, and give each site the other's addresses
  ansible.builtin.include_tasks: command.yml
  loop: "{{ _roost_plan.pair.commands }}"
  loop_control:
    label: "{{ item.label }}"

- name: Note that no site awaits a copy
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ _roost_plan.pair.markers }}"
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
