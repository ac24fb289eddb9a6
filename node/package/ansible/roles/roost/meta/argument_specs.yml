---
argument_specs:
  main:
    short_description: Install, upgrade and extend a Roost cluster
    description:
      - The hosts of the group C(roost) are the nodes. Each host of the group C(roost_backup) takes a continuous backup.
      - The hosts of the group C(roost_second_site) are the nodes of a second cluster. One site is the other's standby.
      - Relative paths on the control machine start at the inventory's folder.
    options:
      roost_hub:
        description: The hub's name, as in C(HostName=) of connection strings. It cannot be changed later.
        type: str
        required: true
      roost_package:
        description: The Debian package, on the control machine.
        type: str
        required: true
      roost_node_id:
        description: The node's id, 1 or more. Each node of a site needs its own, which is never reused.
        type: int
      roost_address:
        description:
          - The IP address at which the other nodes and the control machine reach the node.
          - By default it is the address to which Ansible connects. A name is resolved on the control machine.
        type: str
      roost_aliases:
        description: More names of the hub. They are added to its aliases and to the server certificate.
        type: list
        elements: str
        default: []
      roost_dashboard:
        description: Whether the node serves the dashboard, on port 8600.
        type: bool
        default: true
      roost_kafka:
        description: Whether the nodes serve Kafka clients, on port 9093.
        type: bool
        default: false
      roost_floating_ips:
        description: Free addresses in the nodes' network, which become the hub's floating IPs. Each site has its own.
        type: list
        elements: str
        default: []
      roost_settings:
        description:
          - "Sections and keys of C(node.toml), such as C({node: {zone: rack-1}, hub: {partitions: 16}})."
          - A change restarts the nodes one at a time. The sections C(hub) and C(limits) apply only to a new cluster.
        type: dict
        default: {}

      roost_pki:
        description:
          - The folder on the control machine that holds the CA, the certificates and the keys.
          - The commands sign in with C(owner.txt) in it, and with C(cluster.key) if that file exists.
          - The second site has the folder C(second-site) in it.
        type: str
        default: pki
      roost_certificate_days:
        description: The lifetime of new node and server certificates.
        type: int
        default: 825
      roost_renew_days:
        description: A certificate is renewed when it has fewer days left than this.
        type: int
        default: 60
      roost_server_ca:
        description:
          - The file of the CA that issued C(server.pem) in the folder of keys, if that is not the cluster's own CA.
          - The role then distributes C(server.pem) and C(server-key.pem), but never renews them.
        type: str
      roost_via:
        description:
          - The name at which the control machine reaches the node's HTTPS port, by default the node's address.
          - The server certificate must cover it.
        type: str
      roost_command:
        description: The C(roost) command on the control machine. It must not be older than the package.
        type: str
        default: roost

      roost_backup_name:
        description: The name of the archive, its slot and its unit. Each host of C(roost_backup) needs its own.
        type: str
        default: archive
      roost_backup_recipients:
        description:
          - The public keys to which the archive is encrypted.
          - By default the role creates C(archive.key) in the folder of keys, and keeps its public key in C(archive.pub).
        type: list
        elements: str
        default: []
      roost_backup_options:
        description: More options of C(roost backup --follow), such as C([--keep, 30d]).
        type: list
        elements: str
        default: []
      roost_backup_environment:
        description: More variables of the unit, such as a bucket's C(TARGET) and credentials. They are never logged.
        type: dict
        default: {}

      roost_standby_via:
        description:
          - The C(HOST:PORT) at which the other site reaches the node's HTTPS listener, by default its address and 443.
          - The control machine reads the first copy from there too.
        type: str
      roost_discard_site:
        description:
          - The site whose hub C(install.yml) may erase, to make it the standby. A standby that is ready is kept.
          - Pass it with C(-e) for one run, and never store it in the inventory.
        type: str
        choices: [first, second]
      roost_after_failover:
        description:
          - A shell command that C(rehearse.yml) runs in the inventory's folder after each failover, to move the hub's name.
          - The new primary, C(first) or C(second), is appended as an argument.
        type: str
        default: ""

      roost_operation:
        description: What the role does. Each playbook sets this to its own name.
        type: str
        choices: [install, upgrade, add-node, replace-node, rehearse]
        default: install
      roost_replaces:
        description: The id of the node that C(replace-node.yml) removes from the cluster.
        type: int
      roost_finish_upgrade:
        description: Whether C(upgrade.yml) ends with C(roost cluster upgrade), after which no rollback is possible.
        type: bool
        default: false
      roost_allow_downgrade:
        description: Whether C(upgrade.yml) accepts an older package, to roll back an upgrade that is not finished.
        type: bool
        default: false
      roost_allow_downtime:
        description:
          - Whether nodes restart without waiting for a quorum of the others.
          - This is needed with fewer than three nodes, and when node certificates have expired.
        type: bool
        default: false
      roost_start:
        description: Whether C(install.yml) starts a new cluster. Turn it off to prepare machines for a restore.
        type: bool
        default: true
      roost_timeout:
        description: The seconds without progress after which a wait for a node, the cluster or the backup fails.
        type: int
        default: 300
      roost_max_clock_offset:
        description: The number of seconds by which a host's clock may differ from the control machine's.
        type: int
        default: 2
