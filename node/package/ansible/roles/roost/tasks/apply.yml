---
- name: Create keys and certificates
  ansible.builtin.include_tasks: pki.yml
  when: _roost_plan.pki_commands | length > 0

- name: Complete the folder of keys
  ansible.builtin.copy:
    content: "{{ item.content }}"
    dest: "{{ item.path }}"
    mode: "0600"
  loop: "{{ _roost_plan.pki_files }}"
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  vars:
    ansible_become: false
  diff: false
  no_log: true

- name: Install the package
  ansible.builtin.include_tasks: package.yml
  when: _roost_host.install

- name: Restart continuous backups, which are upgraded before the nodes
  ansible.builtin.systemd:
    name: "{{ item }}"
    state: restarted
  loop: "{{ _roost_host.outdated_backups }}"

# A running node reloads the server certificate. The key comes first, because a mismatched pair is ignored.
- name: Copy the server certificate
  ansible.builtin.copy:
    src: "{{ item.source }}"
    dest: /etc/roost/
    owner: "{{ item.owner }}"
    group: roost
    mode: "{{ item.mode }}"
  loop: "{{ _roost_host.server_files }}"
  loop_control:
    label: "{{ item.source }}"
  diff: false

# The others get their files just before their restart, so that a bad setting reaches only one node.
- name: Configure the nodes that need no restart
  ansible.builtin.include_tasks: configure.yml
  when: _roost_host.config | length > 0 and inventory_hostname not in _roost_plan.restarts

- name: Bring the cluster to the planned state
  ansible.builtin.include_tasks: cluster.yml
  when: _roost_plan.start
