---
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ _roost_plan.package }}"
    dest: /var/cache/roost.deb
    mode: "0644"
  diff: false

# Ansible's module needs python3-apt, and does not wait for dpkg's lock when it installs a file. apt-get does not wait
# for the lock of its download folder, so it gets its own.
- name: Install the package
  ansible.builtin.shell:
    cmd: |
      set -e
      downloads=$(mktemp -d)
      trap 'rm -r "$downloads" /var/cache/roost.deb' EXIT
      chmod 755 "$downloads"
      apt-get install --yes --no-remove --allow-change-held-packages \
        {{ '--allow-downgrades' if roost_allow_downgrade | bool else '' }} \
        -o DPkg::Lock::Timeout={{ roost_timeout | int }} -o Dir::Cache::Archives="$downloads" /var/cache/roost.deb
  environment:
    DEBIAN_FRONTEND: noninteractive
    # The package leaves running processes alone, but needrestart could restart all nodes at once.
    NEEDRESTART_SUSPEND: "1"
  changed_when: true
