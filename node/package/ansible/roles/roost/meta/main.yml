---
galaxy_info:
  role_name: roost
  namespace: roost
  author: Roost
  description: Installs, upgrades and extends a Roost cluster
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions: [bookworm]
dependencies: []
