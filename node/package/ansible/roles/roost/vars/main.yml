---
_roost_nodes: "{{ groups.get('roost', []) + groups.get('roost_second_site', []) }}"
_roost_hosts: "{{ (_roost_nodes + groups.get('roost_backup', [])) | unique }}"
_roost_specification: "{{ lookup('ansible.builtin.file', role_path ~ '/meta/argument_specs.yml') | from_yaml }}"
# This host's part of the plan.
_roost_host: "{{ _roost_plan.hosts[inventory_hostname] }}"
# This host's cluster. Tasks that loop over the sites override it.
_roost_site: "{{ _roost_plan.sites[_roost_host.site] }}"
# Repeats the command that follows until it succeeds, for as long as replicas are catching up.
_roost_wait:
  - "{{ ansible_playbook_python }}"
  - "{{ role_path }}/files/wait.py"
  - --timeout={{ roost_timeout }}
  - --nodes={{ _roost_site.addresses | join(' ') }}
_roost_check_health: "{{ [_roost_plan.command, 'cluster', 'status'] + _roost_site.as_operator }}"
# For tasks that try every two seconds.
_roost_retries: "{{ roost_timeout | int // 2 + 1 }}"
# Exists from before a running node's files change until its restart, so that the next run resumes an interrupted one.
_roost_restart_marker: /run/roost-restart-pending
