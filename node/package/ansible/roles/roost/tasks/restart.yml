---
# All hosts pass through this file once for each node, so that the next node waits for this one.
- name: Restart one node
  when: inventory_hostname == _roost_restarting
  block:
    # Before the check, so that nothing slow comes between the check and the restart.
    - name: Note that a restart is pending
      ansible.builtin.file:
        path: "{{ _roost_restart_marker }}"
        state: touch
        mode: "0644"

    - name: Configure the node
      ansible.builtin.include_tasks: configure.yml
      when: _roost_host.config | length > 0

    - name: Wait until the cluster can spare {{ _roost_restarting }}
      ansible.builtin.command:
        argv: >-
          {{ _roost_wait + [_roost_plan.command, 'cluster', 'status', '--may-stop', roost_node_id | string]
          + _roost_site.as_operator }}
      when: _roost_host.keeps_quorum
      changed_when: false
      delegate_to: localhost
      vars:
        ansible_become: false

    # One job for both units, so that the node hands over its floating IPs before its address daemon stops.
    - name: Restart {{ _roost_restarting }}
      ansible.builtin.shell:
        cmd: |
          set -e
          systemctl restart {{ _roost_host.units | join(' ') }}
          rm {{ _roost_restart_marker }}
      changed_when: true

    - name: Wait for the node
      ansible.builtin.include_tasks: ready.yml
      when: not roost_allow_downtime | bool

    - name: Wait until the cluster is healthy with {{ _roost_restarting }}
      ansible.builtin.command:
        argv: "{{ _roost_wait + _roost_check_health }}"
      when: not roost_allow_downtime | bool
      changed_when: false
      delegate_to: localhost
      vars:
        ansible_become: false

- name: Check the standby before the next site restarts
  ansible.builtin.include_tasks: standby.yml
  when: _roost_restarting == _roost_plan.check_standby_after
