---
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ _roost_plan.package }}"
    dest: /var/cache/roost.deb
    mode: "0644"
  diff: false

# The package leaves running processes alone.
- name: Install the package
  ansible.builtin.apt:
    deb: /var/cache/roost.deb
    allow_downgrade: "{{ roost_allow_downgrade }}"

- name: Delete the copy of the package
  ansible.builtin.file:
    path: /var/cache/roost.deb
    state: absent
