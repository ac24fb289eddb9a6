---
- name: Create the folders outside /var/lib/roost
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: roost
    group: roost
    mode: "0700"
  loop: "{{ _roost_host.folders }}"

- name: Let the unit write to these folders
  when: _roost_host.folders | length > 0
  block:
    - name: Create the unit's folder of overrides
      ansible.builtin.file:
        path: /etc/systemd/system/roost.service.d
        state: directory
        mode: "0755"

    - name: Write the unit's override
      ansible.builtin.copy:
        content: |
          [Unit]
          RequiresMountsFor={{ _roost_host.folders | map('to_json', ensure_ascii=false) | join(' ') }}
          [Service]
          ReadWritePaths={{ _roost_host.folders | map('to_json', ensure_ascii=false) | join(' ') }}
        dest: /etc/systemd/system/roost.service.d/folders.conf
        mode: "0644"

    - name: Load the unit's override
      ansible.builtin.systemd:
        daemon_reload: true

- name: Copy the node's certificates and keys
  ansible.builtin.copy:
    src: "{{ item.source }}"
    dest: /etc/roost/
    owner: "{{ item.owner }}"
    group: roost
    mode: "{{ item.mode }}"
  loop: "{{ _roost_host.node_files }}"
  loop_control:
    label: "{{ item.source }}"
  diff: false

# The setting otlp.headers may hold a credential. The plan names the settings that change.
- name: Write the node's settings
  ansible.builtin.copy:
    content: "{{ _roost_host.config }}"
    dest: /etc/roost/node.toml
    owner: root
    group: roost
    mode: "0640"
  diff: false
  no_log: true
