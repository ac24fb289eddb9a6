---
# The program in files/plan compares the inventory with the machines and the cluster. It either refuses the run, or
# returns the plan that the other tasks carry out.
- name: Run on all hosts, and stop at the first failure of any
  any_errors_fatal: true
  become: true
  vars:
    ansible_pipelining: true
  block:
    - name: Check the hosts
      ansible.builtin.import_tasks: preflight.yml

    - name: Carry out the plan
      ansible.builtin.include_tasks:
        file: "{{ 'standby.yml' if roost_operation == 'rehearse' else 'apply.yml' }}"
      when: not ansible_check_mode
