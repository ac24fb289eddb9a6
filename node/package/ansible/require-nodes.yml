---
# Ansible skips a play that matches no host, and reports success.
- name: Refuse an inventory without nodes
  hosts: "{{ 'localhost' if not groups.get('roost') and not groups.get('roost_second_site') else '!all' }}"
  gather_facts: false
  tasks:
    - name: Report the missing group
      ansible.builtin.fail:
        msg: >-
          The inventory has no host in the group roost. Name the inventory with -i. If a warning above says that it
          cannot be parsed, correct it, and save it as UTF-8.
