---
# meta/argument_specs.yml describes the variables.
roost_address: "{{ ansible_host | default(inventory_hostname) }}"
roost_aliases: []
roost_dashboard: true
roost_kafka: false
roost_floating_ips: []
roost_settings: {}
roost_pki: pki
roost_certificate_days: 825
roost_renew_days: 60
roost_command: roost
roost_backup_name: archive
roost_backup_recipients: []
roost_backup_options: []
roost_backup_environment: {}
roost_after_failover: ""
roost_operation: install
roost_finish_upgrade: false
roost_allow_downgrade: false
roost_allow_downtime: false
roost_start: true
roost_timeout: 300
roost_max_clock_offset: 2
