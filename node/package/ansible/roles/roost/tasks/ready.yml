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

- name: Give a running node the time to catch up
  when: _roost_ready.status | default(200) == 503
  block:
    - name: Wait while replicas are catching up
      ansible.builtin.command:
        argv: "{{ _roost_wait + _roost_check_health }}"
      changed_when: false
      failed_when: false
      delegate_to: localhost
      vars:
        ansible_become: false

    - name: Ask again whether the node is ready
      ansible.builtin.uri:
        url: "{{ _roost_host.ready_url }}"
        use_proxy: false
      register: _roost_ready_later
      failed_when: false

- name: Report a node that is not ready
  when: _roost_ready_later.status | default(_roost_ready.status | default(200)) != 200
  block:
    - name: Read the node's log
      ansible.builtin.command:
        argv: [journalctl, --unit, roost, --lines, "15", --output, cat]
      register: _roost_log
      changed_when: false

    - name: Stop at the node that is not ready
      ansible.builtin.fail:
        msg: "{{ ['The node is not ready.'] + _roost_ready.json.reasons | default([]) + _roost_log.stdout_lines }}"
