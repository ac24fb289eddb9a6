---
# roles/roost/meta/argument_specs.yml describes all variables. Relative paths start at the folder of this file.
all:
  vars:
    roost_hub: hub.example.com
    roost_package: roost.deb
    # roost_floating_ips: [10.0.0.61]
    # roost_kafka: true

roost:
  hosts:
    10.0.0.1: {roost_node_id: 1}
    10.0.0.2: {roost_node_id: 2}
    10.0.0.3: {roost_node_id: 3}

# A second cluster, which becomes the standby:
# roost_second_site:
#   hosts:
#     10.1.0.1: {roost_node_id: 1}
#     10.1.0.2: {roost_node_id: 2}
#     10.1.0.3: {roost_node_id: 3}

# The machine that takes the continuous backup:
# roost_backup:
#   hosts:
#     10.0.0.8:
