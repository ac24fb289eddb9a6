---
# Adds the host that is new in the inventory, and then removes the node roost_replaces from the cluster.
- name: Replace a node of the cluster
  hosts: roost:roost_second_site:roost_backup
  gather_facts: false
  strategy: linear
  roles:
    - role: roost
      roost_operation: replace-node

- name: Refuse an inventory without nodes
  ansible.builtin.import_playbook: require-nodes.yml
