---
# The result includes node.toml, which may hold a credential. The plan reports a failure.
- name: Inspect the machine
  ansible.builtin.command:
    argv: [python3, "-", "{{ _roost_request | to_json }}"]
    stdin: "{{ lookup('ansible.builtin.file', 'inspect_machine.py') }}"
  vars:
    _roost_peers: "{{ groups.get('roost_second_site' if 'roost_second_site' in group_names else 'roost', []) }}"
    _roost_request:
      hub: "{{ roost_hub }}"
      data: "{{ roost_settings.storage.dir | default('/var/lib/roost') }}"
      files: "{{ roost_settings.files.dir | default('') }}"
      nodes: "{{ _roost_peers | map('extract', hostvars, ['_roost_inventory', 'address']) | list }}"
      floating_ips: "{{ roost_floating_ips }}"
      restart_marker: "{{ _roost_restart_marker }}"
  register: _roost_machine
  changed_when: false
  failed_when: false
  check_mode: false
  no_log: true
