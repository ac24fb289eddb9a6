---
- name: Plan on the control machine
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
  block:
    - name: Compare the inventory with the machines and the cluster
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", -B, "{{ role_path }}/files/plan"]
        stdin: "{{ _roost_request | to_json }}"
      vars:
        _roost_request:
          options: "{{ _roost_specification.argument_specs.main.options }}"
          groups: "{{ groups }}"
          hosts: "{{ _roost_hosts | map('extract', hostvars, '_roost_inventory') | list }}"
          machines: "{{ _roost_hosts | map('extract', hostvars, '_roost_machine') | list }}"
      register: _roost_planned
      changed_when: false
      failed_when: false
      check_mode: false
      no_log: true

    # Unlike fail, debug prints each reason on its own line.
    - name: Stop before any machine is changed
      ansible.builtin.debug:
        msg: "{{ _roost_planned.stderr_lines | default([], true) or _roost_planned.msg }}"
      failed_when: true
      when: _roost_planned.rc | default(1) != 0

- name: Keep the plan
  ansible.builtin.set_fact:
    _roost_plan: "{{ _roost_planned.stdout | from_json }}"
  run_once: true # noqa: run-once[task]
  no_log: true
