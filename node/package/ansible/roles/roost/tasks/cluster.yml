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

- name: Pair the sites
  ansible.builtin.include_tasks: pair.yml
  when: _roost_plan.pair is mapping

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

- name: Check the standby
  ansible.builtin.include_tasks: standby.yml
  when: _roost_plan.pair is mapping

- name: Wait until the cluster is healthy
  ansible.builtin.import_tasks: health.yml

- name: Add aliases and floating IPs, or finish the upgrade
  ansible.builtin.include_tasks: command.yml
  loop: "{{ _roost_plan.hub_commands }}"
  loop_control:
    label: "{{ item.label }}"

- name: Record the cluster's id and members
  ansible.builtin.include_tasks: record.yml
  when: _roost_plan.sites | selectattr('record.is_outdated') | list | length > 0

- name: Run the continuous backup
  ansible.builtin.include_tasks: backup.yml
  when: _roost_host.backup is mapping

- name: Read the cluster's status
  ansible.builtin.import_tasks: health.yml

- name: Show the cluster's status
  ansible.builtin.debug:
    msg: "{{ _roost_status.results | map(attribute='stdout_lines') | flatten | select | list }}"
  run_once: true # noqa: run-once[task]
