---
- name: Wait until the node is ready
  ansible.builtin.uri:
    url: "{{ _roost_host.ready_url }}"
    use_proxy: false
  register: _roost_ready
  until: _roost_ready.status == 200
  retries: "{{ _roost_retries }}"
  delay: 2
  failed_when: false
  when: _roost_host.ready_url | length > 0

- name: Report a node that is not ready
  when: _roost_ready.status | default(200) != 200
  block:
    - name: Read the node's log
      ansible.builtin.command:
        argv: [journalctl, --unit, roost, --lines, "15", --output, cat]
      register: _roost_log
      changed_when: false

    - name: Stop at the node that is not ready
      ansible.builtin.fail:
        msg: "{{ ['The node is not ready.'] + _roost_ready.json.reasons | default([]) + _roost_log.stdout_lines }}"
