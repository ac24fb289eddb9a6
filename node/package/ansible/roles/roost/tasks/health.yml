---
- name: Wait until the cluster is healthy
  ansible.builtin.command:
    argv: "{{ _roost_wait + _roost_check_health }}"
  vars:
    ansible_become: false
    _roost_site: "{{ item }}"
  loop: "{{ _roost_awaited | default(_roost_plan.sites) }}"
  loop_control:
    label: "{{ item.name }}"
  register: _roost_status
  changed_when: false
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
