---
# A loop over this file ends at the first failure, whereas a loop over a task would run the remaining commands.
- name: Run the command to {{ item.label }}
  ansible.builtin.command:
    argv: "{{ [_roost_plan.command] + item.arguments }}"
  changed_when: true
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
