---
- name: Check that the play has all hosts
  ansible.builtin.assert:
    that: ansible_play_batch | sort == _roost_hosts | sort
    fail_msg: >-
      The play must run on exactly the groups roost, roost_second_site and roost_backup, without --limit or serial,
      because the checks compare all hosts. It restarts nodes one at a time by itself.
    quiet: true
  run_once: true # noqa: run-once[task]

# A connection that an earlier run has left open would hang for many minutes if its host has died since.
- name: Close earlier connections
  ansible.builtin.meta: reset_connection

# The first connection is slow, and would blur the reading of the clock.
- name: Connect
  ansible.builtin.ping:

- name: Read the clock
  ansible.builtin.command:
    argv: [date, "+{{ now().timestamp() }} %s.%N"]
  register: _roost_clock
  changed_when: false
  check_mode: false

- name: Collect the variables
  ansible.builtin.set_fact:
    _roost_inventory:
      name: "{{ inventory_hostname }}"
      groups: "{{ group_names }}"
      folder: "{{ inventory_dir }}"
      address: "{{ roost_address }}"
      clock: "{{ _roost_clock.stdout }} {{ now().timestamp() }}"
      variables: "{{ dict(_roost_names | zip(query('ansible.builtin.vars', *_roost_names))) }}"
  vars:
    _roost_names: "{{ query('ansible.builtin.varnames', '^roost_') }}"
  no_log: true

- name: Inspect the machines
  ansible.builtin.import_tasks: inspect.yml

- name: Make the plan
  ansible.builtin.import_tasks: plan.yml

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ _roost_plan.changes or ['nothing to change'] }}"
  changed_when: ansible_check_mode and _roost_plan.changes | length > 0
  run_once: true # noqa: run-once[task]

- name: Show the warnings
  ansible.builtin.debug:
    msg: "{{ _roost_plan.warnings }}"
  when: _roost_plan.warnings | length > 0
  run_once: true # noqa: run-once[task]
