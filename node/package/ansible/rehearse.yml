---
# Fails over to the standby and back, and checks both sites each time. It disconnects all clients.
- name: Rehearse a failover
  hosts: roost:roost_second_site:roost_backup
  gather_facts: false
  strategy: linear
  roles:
    - role: roost
      roost_operation: rehearse

- name: Refuse an inventory without nodes
  ansible.builtin.import_playbook: require-nodes.yml
