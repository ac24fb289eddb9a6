---
# Stopped first, so that an interrupted run cannot leave it running with the former settings.
- name: Stop the continuous backup, whose settings change
  ansible.builtin.systemd:
    name: "{{ _roost_host.backup.unit }}"
    state: stopped
  when: _roost_host.backup.is_outdated

# The unit's user cannot read /etc/roost.
- name: Copy the CA for the continuous backup
  ansible.builtin.copy:
    src: "{{ _roost_host.backup.ca }}"
    dest: /etc/roost-ca.pem
    mode: "0644"
  diff: false

- name: Write the continuous backup's settings
  ansible.builtin.copy:
    content: "{{ _roost_host.backup.environment }}"
    dest: /etc/roost/backup-{{ roost_backup_name }}.env
    owner: root
    group: root
    mode: "0600"
  diff: false
  no_log: true

- name: Start the continuous backup
  ansible.builtin.systemd:
    name: "{{ _roost_host.backup.unit }}"
    state: started
    enabled: true

- name: Wait for the first base
  ansible.builtin.include_tasks: first_base.yml

- name: Report a continuous backup that does not work
  when: _roost_slots is failed or _roost_unit.status.ActiveState != 'active'
  block:
    - name: Read the continuous backup's log
      ansible.builtin.command:
        argv: [journalctl, --unit, "{{ _roost_host.backup.unit }}", --lines, "15", --output, cat]
      register: _roost_log
      changed_when: false

    - name: Stop at the continuous backup that does not work
      ansible.builtin.fail:
        msg: "{{ ['The continuous backup has failed, or has not stored its first base yet.'] + _roost_log.stdout_lines }}"
