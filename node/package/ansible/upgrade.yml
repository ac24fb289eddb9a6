---
# Installs another package, and restarts the nodes one at a time. Settings and certificates stay as they are.
- name: Upgrade the cluster
  hosts: roost:roost_second_site:roost_backup
  gather_facts: false
  strategy: linear
  roles:
    - role: roost
      roost_operation: upgrade

- name: Refuse an inventory without nodes
  ansible.builtin.import_playbook: require-nodes.yml
