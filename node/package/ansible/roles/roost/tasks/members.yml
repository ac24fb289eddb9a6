---
- name: Work on the control machine
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
  block:
    # A join is refused until the new node listens, and a removal until the node's replicas are not needed.
    - name: Join the new nodes, then remove the replaced one
      ansible.builtin.command:
        argv: "{{ _roost_wait + [_roost_plan.command] + item.arguments }}"
      vars:
        _roost_site: "{{ _roost_plan.sites[item.site] }}"
      loop: "{{ _roost_plan.member_commands }}"
      loop_control:
        label: "{{ item.label }}"
      changed_when: true

    - name: Wait until the replicas have moved
      ansible.builtin.command:
        argv: "{{ _roost_wait + ['--members=' ~ item.record.members | join(' ')] + _roost_check_health }}"
      vars:
        _roost_site: "{{ item }}"
      loop: "{{ _roost_plan.sites }}"
      loop_control:
        label: "{{ item.name }}"
      changed_when: false
