---
# Installs a cluster, or applies changed settings to it and renews its certificates. With two sites, it also creates
# the standby.
- name: Install or configure the cluster
  hosts: roost:roost_second_site:roost_backup
  gather_facts: false
  strategy: linear
  roles:
    - role: roost
      roost_operation: install

- name: Refuse an inventory without nodes
  ansible.builtin.import_playbook: require-nodes.yml
