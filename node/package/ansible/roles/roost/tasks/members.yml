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
        argv: "{{ [_roost_plan.command] + item.arguments }}"
      loop: "{{ _roost_plan.member_commands }}"
      loop_control:
        label: "{{ item.label }}"
      register: _roost_member
      until: _roost_member.rc == 0
      retries: "{{ _roost_retries }}"
      delay: 2
      changed_when: true

    # A node knows the voters only of its own partitions, so each is asked.
    - name: Wait until the replicas have moved
      ansible.builtin.command:
        argv: "{{ [_roost_plan.command, 'cluster', 'status', '--json'] + item }}"
      loop: "{{ _roost_plan.at_each_node }}"
      loop_control:
        label: "{{ item | last }}"
      register: _roost_moved
      vars:
        _roost_partitions: "{{ (_roost_moved.stdout | from_json).partitions | selectattr('voters') | list }}"
      until:
        - _roost_moved.rc == 0
        - >-
          _roost_partitions | map(attribute='voters') | map('sort') | list
          == _roost_partitions | map(attribute='replicas') | map('sort') | list
        - _roost_partitions | map(attribute='voters') | flatten | difference(_roost_plan.record.members) | length == 0
      retries: "{{ _roost_retries }}"
      delay: 2
      changed_when: false
