---
- name: Work on the control machine
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
  block:
    - name: "{{ 'Fail over and back' if roost_operation == 'rehearse' else 'Wait until the standby follows' }}"
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", -Bu, "{{ role_path }}/files/standby.py", "{{ roost_operation }}"]
        stdin: "{{ _roost_plan.pair | to_json }}"
      register: _roost_standby
      changed_when: roost_operation == 'rehearse'
      failed_when: false

    - name: Show the state of the sites
      ansible.builtin.debug:
        msg: "{{ (_roost_standby.stdout_lines + _roost_standby.stderr_lines) | select | list }}"
      failed_when: _roost_standby.rc != 0
