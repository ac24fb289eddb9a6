---
- name: Check that the installed release accepts the node's settings
  ansible.builtin.command:
    argv: [sh, -c, "exec /usr/bin/roost config print --config /etc/roost/node.toml >/dev/null"]
  when: _roost_host.units | length > 0 and _roost_host.install
  changed_when: false

# "Restarted" also ends the delay of a unit that keeps failing.
- name: Start the nodes that are stopped
  ansible.builtin.systemd:
    name: "{{ item }}"
    state: restarted
    enabled: true
  loop: "{{ _roost_host.units if _roost_host.start else [] }}"

- name: Note that these nodes need no further restart
  ansible.builtin.file:
    path: "{{ _roost_restart_marker }}"
    state: absent
  when: _roost_host.start

- name: Change the cluster's members
  ansible.builtin.include_tasks: members.yml
  when: roost_operation in ['add-node', 'replace-node']

- name: Wait for the nodes that were started
  ansible.builtin.include_tasks: ready.yml
  when: _roost_host.start and not roost_allow_downtime | bool

- name: Restart the nodes one at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ _roost_plan.restarts }}"
  loop_control:
    loop_var: _roost_restarting

- name: Enable the node and its address daemon
  ansible.builtin.systemd:
    name: "{{ item }}"
    state: "{{ 'started' if item in _roost_host.units else 'stopped' }}"
    enabled: "{{ item in _roost_host.units }}"
  loop: [roost-addresses, roost]
  when: _roost_host.config | length > 0

- name: Finish on the control machine
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
  block:
    - name: Wait until the cluster is healthy
      ansible.builtin.command:
        argv: "{{ _roost_wait + _roost_check_health }}"
      changed_when: false

    - name: Add aliases and floating IPs, or finish the upgrade
      ansible.builtin.command:
        argv: "{{ [_roost_plan.command] + item.arguments }}"
      loop: "{{ _roost_plan.hub_commands }}"
      loop_control:
        label: "{{ item.label }}"
      changed_when: true

- name: Record the cluster's id and members
  ansible.builtin.include_tasks: record.yml
  when: _roost_plan.record.is_outdated

- name: Run the continuous backup
  ansible.builtin.include_tasks: backup.yml
  when: _roost_host.backup is mapping

- name: Read the cluster's status
  ansible.builtin.command:
    argv: "{{ _roost_wait + _roost_check_health }}"
  register: _roost_status
  changed_when: false
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false

- name: Show the cluster's status
  ansible.builtin.debug:
    msg: "{{ _roost_status.stdout_lines | select | list }}"
  run_once: true # noqa: run-once[task]
