---
# With this record, a later run can tell lost data from a new cluster, and a retired id from a new one.
- name: Read the cluster's id from the data folders
  ansible.builtin.import_tasks: inspect.yml

- name: Record the cluster's id and members
  ansible.builtin.copy:
    content: "{{ {'id': _roost_ids | first | default(''), 'nodes': item.record.nodes} | to_json }}\n"
    dest: "{{ item.record.path }}"
    mode: "0644"
  vars:
    ansible_become: false
    _roost_ids: >-
      {{ item.record.hosts | map('extract', hostvars, ['_roost_machine', 'stdout']) | map('from_json')
      | map(attribute='cluster') | select | list }}
  loop: "{{ _roost_plan.sites }}"
  loop_control:
    label: "{{ item.record.path }}"
  when: item.record.is_outdated
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
