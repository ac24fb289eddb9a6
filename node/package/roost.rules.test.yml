# Unit tests of the alerts: promtool test rules roost.rules.test.yml
rule_files: [roost.rules.yml]
tests:
  - name: a large healthy hub does not hide the troubles of a small one
    interval: 1m
    input_series:
      - { series: 'roost_partitions{instance="n1",hub="a.example"}', values: 16+0x15 }
      - { series: 'roost_partitions{instance="n2",hub="a.example"}', values: 16+0x15 }
      - { series: 'roost_partitions_led{instance="n1",hub="a.example"}', values: 8+0x15 }
      - { series: 'roost_partitions_led{instance="n2",hub="a.example"}', values: 8+0x15 }
      - { series: 'roost_partitions{instance="n1",hub="b.example"}', values: 4+0x15 }
      - { series: 'roost_partitions{instance="n2",hub="b.example"}', values: 4+0x15 }
      - { series: 'roost_partitions_led{instance="n1",hub="b.example"}', values: 2+0x15 }
      - { series: 'roost_partitions_led{instance="n2",hub="b.example"}', values: 1+0x15 }
      - { series: 'roost_copies_behind{instance="n1",hub="a.example"}', values: 0+0x15 }
      - { series: 'roost_copies_behind{instance="n1",hub="b.example"}', values: 2+0x15 }
      - { series: 'roost_copies_behind{instance="n2",hub="b.example"}', values: 1+0x15 }
      - { series: 'roost_identities{instance="n1",hub="a.example"}', values: 10+0x15 }
      - { series: 'roost_identities_allowed{instance="n1",hub="a.example"}', values: 1000+0x15 }
      - { series: 'roost_identities{instance="n1",hub="b.example"}', values: 50+0x15 }
      - { series: 'roost_identities{instance="n2",hub="b.example"}', values: 41+0x15 }
      - { series: 'roost_identities_allowed{instance="n1",hub="b.example"}', values: 100+0x15 }
      - { series: 'roost_identities_allowed{instance="n2",hub="b.example"}', values: 100+0x15 }
    alert_rule_test:
      - alertname: RoostPartitionWithoutLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, hub: b.example }
            exp_annotations:
              summary: "a partition of b.example has no leader: its devices are not acknowledged"
      - alertname: RoostCopiesBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, hub: b.example }
            exp_annotations:
              summary: "3 replicas of partitions of b.example are behind: stop no node now"
      - alertname: RoostIdentitiesNearLimit
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, hub: b.example }
            exp_annotations:
              summary: "soon no device can be created in b.example: raise limits.max_identities"

  - name: the identities of two hubs are not added up
    interval: 1m
    input_series:
      - { series: 'roost_identities{instance="n1",hub="a.example"}', values: 60+0x15 }
      - { series: 'roost_identities_allowed{instance="n1",hub="a.example"}', values: 100+0x15 }
      - { series: 'roost_identities{instance="n1",hub="b.example"}', values: 60+0x15 }
      - { series: 'roost_identities_allowed{instance="n1",hub="b.example"}', values: 100+0x15 }
    alert_rule_test:
      - { alertname: RoostIdentitiesNearLimit, eval_time: 12m, exp_alerts: [] }

  - name: a deleted hub raises no alert
    interval: 1m
    input_series:
      - { series: 'roost_partitions{instance="n1",hub="b.example"}', values: 0+0x15 }
      - { series: 'roost_partitions_led{instance="n1",hub="b.example"}', values: 0+0x15 }
      - { series: 'roost_identities{instance="n1",hub="b.example"}', values: 0+0x15 }
      - { series: 'roost_identities_allowed{instance="n1",hub="b.example"}', values: 0+0x15 }
    alert_rule_test:
      - { alertname: RoostPartitionWithoutLeader, eval_time: 12m, exp_alerts: [] }
      - { alertname: RoostIdentitiesNearLimit, eval_time: 12m, exp_alerts: [] }

  - name: an upgrade from nodes without the label raises no alert
    interval: 1m
    input_series:
      - { series: 'roost_partitions{instance="n1",hub="a.example"}', values: 4+0x15 }
      - { series: 'roost_partitions{instance="n2"}', values: 4+0x15 }
      - { series: 'roost_partitions_led{instance="n1",hub="a.example"}', values: 2+0x15 }
      - { series: 'roost_partitions_led{instance="n2"}', values: 2+0x15 }
    alert_rule_test:
      - { alertname: RoostPartitionWithoutLeader, eval_time: 12m, exp_alerts: [] }

  - name: troubles during such an upgrade are reported
    interval: 1m
    input_series:
      - { series: 'roost_partitions{instance="n1",hub="a.example"}', values: 4+0x15 }
      - { series: 'roost_partitions{instance="n2"}', values: 4+0x15 }
      - { series: 'roost_partitions_led{instance="n1",hub="a.example"}', values: 2+0x15 }
      - { series: 'roost_partitions_led{instance="n2"}', values: 1+0x15 }
      - { series: 'roost_identities{instance="n1",hub="a.example"}', values: 50+0x15 }
      - { series: 'roost_identities{instance="n2"}', values: 41+0x15 }
      - { series: 'roost_identities_allowed{instance="n1",hub="a.example"}', values: 100+0x15 }
      - { series: 'roost_identities_allowed{instance="n2"}', values: 100+0x15 }
    alert_rule_test:
      - alertname: RoostPartitionWithoutLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "a partition of the hub has no leader: its devices are not acknowledged"
      - alertname: RoostIdentitiesNearLimit
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "soon no device can be created in the hub: raise limits.max_identities"

  - name: a hub's certificate is reported once, and not when it is removed or ends much later
    interval: 1m
    input_series:
      - { series: 'roost_hub_certificate_not_after_seconds{instance="n1",hub="a.example"}', values: 86460+0x1 }
      - { series: 'roost_hub_certificate_not_after_seconds{instance="n2",hub="a.example"}', values: 86460+0x1 }
      - { series: 'roost_hub_certificate_not_after_seconds{instance="n1",hub="b.example"}', values: 0+0x1 }
      - { series: 'roost_hub_certificate_not_after_seconds{instance="n1",hub="c.example"}', values: 9000000+0x1 }
    alert_rule_test:
      - alertname: RoostHubCertificateEnds
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a.example }
            exp_annotations:
              summary: "the certificate of a.example expires in 1d 0h 0m 0s"
  - name: an address that a conflicting host has is not held, and those of other hubs are
    interval: 1m
    input_series:
      - { series: 'roost_addresses{instance="n1",hub="a.example"}', values: 2+0x5 }
      - { series: 'roost_addresses_held{instance="n1",hub="a.example"}', values: 1+0x5 }
      - { series: 'roost_addresses_held{instance="n2",hub="a.example"}', values: 1+0x5 }
      - { series: 'roost_addresses{instance="n1",hub="b.example"}', values: 1+0x5 }
      - { series: 'roost_addresses_held{instance="n1",hub="b.example"}', values: 0+0x5 }
      - { series: 'roost_addresses_in_conflict{instance="n1",hub="b.example"}', values: 1+0x5 }
    alert_rule_test:
      - alertname: RoostAddressNotHeld
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, hub: b.example }
            exp_annotations:
              summary: "no node holds a floating IP of b.example; `roost hub address list` says why"
      - alertname: RoostAddressInConflict
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, hub: b.example }
            exp_annotations:
              summary: "another machine answers for a floating IP of b.example"
  - name: a node fills up with connections, and then rejects new ones
    interval: 1m
    input_series:
      - { series: 'roost_connection_files{instance="n1"}', values: 800+0x9 }
      - { series: 'roost_connection_files_allowed{instance="n1"}', values: 834+0x9 }
      - { series: 'roost_edge_connections_rejected_total{instance="n1",listener="mqtt"}', values: 0+0x7 40 90 }
    alert_rule_test:
      - alertname: RoostOpenFilesNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1 }
            exp_annotations:
              summary: "n1 will soon reject new connections: raise its limit of open files, or add nodes"
      - { alertname: RoostConnectionsRejected, eval_time: 6m, exp_alerts: [] }
      - alertname: RoostConnectionsRejected
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1 }
            exp_annotations:
              summary: "n1 rejects new connections: raise its limit of open files, or add nodes"
  - name: an endpoint fails in one partition, and retention overtakes it
    interval: 1m
    input_series:
      - { series: 'roost_route_failing_seconds{hub="a.example",endpoint="db",partition="0"}', values: 0+60x9 }
      - { series: 'roost_route_failing_seconds{hub="a.example",endpoint="db",partition="1"}', values: 0+0x9 }
      - { series: 'roost_route_set_aside_total{hub="a.example",endpoint="db"}', values: 7+0x9 }
      - { series: 'roost_route_lost_total{hub="a.example",endpoint="db"}', values: 0+0x7 5 }
    alert_rule_test:
      - alertname: RoostEndpointFails
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a.example, endpoint: db }
            exp_annotations:
              summary: "messages of a.example wait for db; `roost endpoint show` says why"
      - { alertname: RoostMessagesSetAside, eval_time: 9m, exp_alerts: [] }
      - alertname: RoostRoutedEventsLost
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: critical, hub: a.example, endpoint: db }
            exp_annotations:
              summary: "events of a.example expire before they are delivered to db"
  - name: the replicas of one partition begin to differ
    interval: 1m
    input_series:
      - { series: 'roost_partitions_differing{instance="n1",hub="a.example"}', values: 0+0x4 1+0x4 }
      - { series: 'roost_partitions_differing{instance="n2",hub="a.example"}', values: 0+0x9 }
    alert_rule_test:
      - { alertname: RoostReplicasDiffer, eval_time: 3m, exp_alerts: [] }
      - alertname: RoostReplicasDiffer
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, hub: a.example }
            exp_annotations:
              summary: "replicas of a.example hold different rows; `roost cluster status` names them"
  - name: a consumer stops, another keeps up, and a tool has left the default group
    interval: 1m
    input_series:
      - { series: 'roost_consumer_lag_seconds{hub="a.example",group="billing",partition="0",basis="departed"}', values: 0+60x30 }
      - { series: 'roost_consumer_lag_seconds{hub="a.example",group="billing",partition="1",basis="reader"}', values: 0+0x30 }
      - { series: 'roost_consumer_lag_seconds{hub="a.example",group="archive",partition="0",basis="checkpoint"}', values: 30+0x30 }
      - { series: 'roost_consumer_lag_seconds{hub="a.example",group="$Default",partition="0",basis="departed"}', values: 0+60x30 }
    alert_rule_test:
      - { alertname: RoostConsumerLags, eval_time: 19m, exp_alerts: [] }
      - alertname: RoostConsumerLags
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a.example, group: billing }
            exp_annotations:
              summary: "consumer group billing of a.example is 25m 0s behind; `roost lag` says where"
  - name: limits that are enforced for long, only counted, or passed for a moment
    interval: 1m
    input_series:
      - { series: 'roost_throttled_total{hub="a.example",limit="telemetry_per_second",mode="enforce"}', values: 0+100x20 }
      - { series: 'roost_throttled_total{hub="a.example",limit="twins_per_second",mode="count"}', values: 0+100x20 }
      - { series: 'roost_throttled_total{hub="a.example",limit="jobs_per_second",mode="enforce"}', values: 0 9+0x19 }
      - { series: 'roost_throttled_total{hub="b.example",limit="daily_messages",mode="enforce"}', values: 0+0x17 5 10 15 }
    alert_rule_test:
      - alertname: RoostThrottled
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a.example, limit: telemetry_per_second }
            exp_annotations:
              summary: "a.example stays above throttle.telemetry_per_second; `roost events --text throttle` says who"
      - alertname: RoostDailyQuotaUsedUp
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, hub: b.example }
            exp_annotations:
              summary: "b.example refuses telemetry until 00:00 UTC: raise throttle.daily_messages"
  - name: one hub is overloaded and loses changes, another has had a short rush
    interval: 1m
    input_series:
      - { series: 'roost_admission_refused_total{hub="a.example"}', values: 0+500x15 }
      - { series: 'roost_admission_refused_total{hub="b.example"}', values: 0 900+0x14 }
      - { series: 'roost_audit_changes_total{hub="a.example",result="lost"}', values: 0+0x12 3 3 3 }
      - { series: 'roost_audit_changes_total{hub="b.example",result="stored"}', values: 0+5x15 }
    alert_rule_test:
      - alertname: RoostOverloaded
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a.example }
            exp_annotations:
              summary: "the leaders of a.example turn new connections away: more devices connect than the nodes can serve"
      - alertname: RoostAuditChangesLost
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a.example }
            exp_annotations:
              summary: "changes of a.example are missing from its audit log; the nodes' logs have them"
