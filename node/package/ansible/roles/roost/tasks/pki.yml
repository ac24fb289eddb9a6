---
- name: Work on the control machine
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
  block:
    - name: Create the folder of keys
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        mode: "0700"
      loop: "{{ _roost_plan.sites | map(attribute='pki') | sort }}"

    # `roost pki init` prints connection strings, so only errors are shown.
    - name: Create keys and certificates
      ansible.builtin.command:
        argv: "{{ ['sh', '-c', 'exec \"$@\" >/dev/null', 'sh', _roost_plan.command] + item }}"
      loop: "{{ _roost_plan.pki_commands }}"
      loop_control:
        label: "{{ item | join(' ') }}"
      changed_when: true

- name: Complete the plan with the new files
  ansible.builtin.import_tasks: plan.yml
