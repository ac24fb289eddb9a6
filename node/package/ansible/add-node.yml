---
# Installs the hosts that are new in the inventory, and joins them to the cluster.
- name: Add nodes to the cluster
  hosts: roost:roost_second_site:roost_backup
  gather_facts: false
  strategy: linear
  roles:
    - role: roost
      roost_operation: add-node

- name: Refuse an inventory without nodes
  ansible.builtin.import_playbook: require-nodes.yml
