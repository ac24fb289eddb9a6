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
      - { series: 'roost_messages_lost_total{hub="a.example",recipient="session",cause="retention"}', values: _x7 5 5 }
      - { series: 'roost_messages_lost_total{hub="b.example",recipient="measurement",cause="retention"}', values: _x7 5 5 }
    alert_rule_test:
      - alertname: RoostSummariesIncomplete
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: critical, hub: b.example }
            exp_annotations:
              summary: "events of b.example were deleted before they were summarized; `roost events` names the measurements"
      - alertname: RoostSessionMessagesLost
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: critical, hub: a.example }
            exp_annotations:
              summary: "events of a.example were deleted before kept MQTT sessions read them; `roost events` names the sessions"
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
  - name: a Kafka group stops committing, and another is deleted
    interval: 1m
    input_series:
      - { series: 'roost_consumer_lag_seconds{hub="a.example",group="kafka:spark",partition="0",basis="checkpoint"}', values: 0+60x30 }
      - { series: 'roost_consumer_lag_seconds{hub="a.example",group="kafka:trial",partition="0",basis="checkpoint"}', values: 0+60x23 stale }
    alert_rule_test:
      - alertname: RoostConsumerLags
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a.example, group: "kafka:spark" }
            exp_annotations:
              summary: "consumer group kafka:spark of a.example is 25m 0s behind; `roost lag` says where"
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
  - name: one cluster of two is down
    interval: 1m
    input_series:
      - { series: 'up{job="roost-a",instance="n1"}', values: 1 1 0+0x20 }
      - { series: 'up{job="roost-b",instance="n2"}', values: 0+0x20 }
      - { series: 'up{job="roost-b",instance="n3"}', values: 1+0x20 }
      - { series: 'roost_build_info{instance="n3"}', values: 1+0x20 }
    alert_rule_test:
      - { alertname: RoostClusterDown, eval_time: 1m }
      - alertname: RoostClusterDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: roost-a }
            exp_annotations:
              summary: "no node of the cluster responds to Prometheus"
  - name: the only node dies, under any job name
    interval: 1m
    input_series:
      - { series: 'roost_build_info{job="iot"}', values: 1 1 stale }
    alert_rule_test:
      - { alertname: RoostClusterDown, eval_time: 1m }
      - alertname: RoostClusterDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "no node of the cluster responds to Prometheus"
  - name: a rollout pauses
    interval: 1m
    input_series:
      - { series: 'roost_jobs_paused{hub="a"}', values: 0 1+0x20 }
      - { series: 'roost_jobs_paused{hub="b"}', values: 0+0x20 }
    alert_rule_test:
      - { alertname: RoostRolloutHalted, eval_time: 1m }
      - alertname: RoostRolloutHalted
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a }
            exp_annotations:
              summary: "a job of a has halted; `roost job show` says why"
  - name: a rollout cancels itself
    interval: 1m
    input_series:
      - { series: 'roost_jobs_halted_total{hub="a"}', values: _ 1+0x20 }
      - { series: 'roost_jobs_paused{hub="a"}', values: 0+0x20 }
    alert_rule_test:
      - { alertname: RoostRolloutHalted, eval_time: 1m }
      - alertname: RoostRolloutHalted
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, hub: a }
            exp_annotations:
              summary: "a job of a has halted; `roost job show` says why"
  - name: the first damaged block creates the series
    interval: 1m
    input_series:
      - { series: 'roost_file_store_damaged_total{instance="n1"}', values: _ _ 1+0x20 }
    alert_rule_test:
      - { alertname: RoostBlocksDamaged, eval_time: 1m }
      - alertname: RoostBlocksDamaged
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1 }
            exp_annotations:
              summary: "n1 found damaged blocks: check its disk and `roost files status`"
  - name: one node syncs slowly
    interval: 1m
    input_series:
      - { series: 'roost_log_sync_seconds_bucket{instance="n1",le="0.25"}', values: 0+0x20 }
      - { series: 'roost_log_sync_seconds_bucket{instance="n1",le="1"}', values: 0+60x20 }
      - { series: 'roost_log_sync_seconds_bucket{instance="n1",le="+Inf"}', values: 0+60x20 }
      - { series: 'roost_log_sync_seconds_bucket{instance="n2",le="0.25"}', values: 0+60x20 }
      - { series: 'roost_log_sync_seconds_bucket{instance="n2",le="1"}', values: 0+60x20 }
      - { series: 'roost_log_sync_seconds_bucket{instance="n2",le="+Inf"}', values: 0+60x20 }
    alert_rule_test:
      - { alertname: RoostFsyncSlow, eval_time: 1m }
      - alertname: RoostFsyncSlow
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1 }
            exp_annotations:
              summary: "fsyncs of n1 are slow: check its disks"
  - name: only a store that stays unhealthy counts
    interval: 1m
    input_series:
      - { series: 'roost_store_healthy{instance="n1",store="files"}', values: 0+0x20 }
      - { series: 'roost_store_healthy{instance="n1",store="log"}', values: 1+0x8 0 0 }
    alert_rule_test:
      - { alertname: RoostStoreUnhealthy, eval_time: 1m }
      - alertname: RoostStoreUnhealthy
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, store: files }
            exp_annotations:
              summary: "the files store of n1 is unhealthy; `roost cluster status` says why"
  - name: a stall is reported after the node has exited
    interval: 1m
    input_series:
      - { series: 'roost_store_stall_seconds{instance="n1",store="files"}', values: 0+0x7 30 stale }
      - { series: 'roost_store_stall_seconds{instance="n1",store="log"}', values: 1+0x20 }
    alert_rule_test:
      - { alertname: RoostDiskStalled, eval_time: 1m }
      - alertname: RoostDiskStalled
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1, store: files }
            exp_annotations:
              summary: "a write to the files store of n1 hung: check its disk"
  - name: files are lost
    interval: 1m
    input_series:
      - { series: 'roost_store_lost_items{instance="n1",store="files"}', values: 0 3+0x20 }
      - { series: 'roost_store_lost_items{instance="n1",store="log"}', values: 0+0x20 }
    alert_rule_test:
      - { alertname: RoostDataLost, eval_time: 1m }
      - alertname: RoostDataLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1, store: files }
            exp_annotations:
              summary: "n1 lacks files that no reachable node has; `roost files status` names them"
  - name: a full disk is reported unless RoostDiskFull covers its node
    interval: 1m
    input_series:
      - { series: 'roost_store_free_bytes{instance="n1",store="files"}', values: 1000+0x20 }
      - { series: 'roost_store_free_bytes{instance="n1",store="log"}', values: 9000000000+0x20 }
      - { series: 'roost_store_free_bytes{instance="n2",store="log"}', values: 1000+0x20 }
      - { series: 'roost_storage_free_bytes{instance="n2"}', values: 1000+0x20 }
    alert_rule_test:
      - { alertname: RoostStoreDiskFull, eval_time: 1m }
      - alertname: RoostStoreDiskFull
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1, store: files }
            exp_annotations:
              summary: "the disk of the files store of n1 is almost full"
  - name: events outgrow their disks and their retention, and a file is removed
    interval: 15s
    input_series:
      - { series: 'roost_storage_full_in_seconds{instance="n1"}', values: 172800+0x200 }
      - { series: 'roost_storage_full_in_seconds{instance="n2"}', values: 999999+0x200 }
      - { series: 'roost_hub_refusing_events{instance="n1",hub="h"}', values: 1+0x200 }
      - { series: 'roost_hub_refusing_events{instance="n1",hub="brief"}', values: 0+0x158 1 0+0x40 }
      - { series: 'roost_early_trims_total{instance="n1",hub="h"}', values: 1+1x200 }
      - { series: 'roost_hub_retention_limited{instance="n1",hub="h"}', values: 1+0x200 }
      - { series: 'roost_storage_repaired_files_total{instance="n1"}', values: 0+0x20 1+0x180 }
      - { series: 'roost_storage_repaired_files_total{instance="n2"}', values: 0+0x200 }
      - { series: 'roost_storage_file_removed{instance="n1"}', values: 1+0x200 }
      - { series: 'roost_storage_file_removed{instance="n2"}', values: 0+0x200 }
    alert_rule_test:
      - { alertname: RoostDiskFillingUp, eval_time: 10m }
      - alertname: RoostDiskFillingUp
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1 }
            exp_annotations:
              summary: "events will fill the disk of n1 in 2d 0h 0m 0s"
      - alertname: RoostEventsRefused
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: critical, hub: h }
            exp_annotations:
              summary: "h refuses events, because disks are full: add space, or shorten its retention"
      - alertname: RoostEventsDeletedEarly
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h }
            exp_annotations:
              summary: "h deletes its oldest events early, because disks are nearly full"
      - alertname: RoostRetentionLimited
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h }
            exp_annotations:
              summary: "retention.partition_size of h is too small for its retention.age; `roost cluster status` suggests a size"
      - alertname: RoostEventsDamaged
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1 }
            exp_annotations:
              summary: "n1 has found damaged events: check its disk, and `roost cluster status` for the repair"
      - alertname: RoostDataFileRemoved
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1 }
            exp_annotations:
              summary: "another program has removed a database file of n1; `roost cluster status` names it"
  - name: an archive falls behind and loses its slot
    interval: 1m
    input_series:
      - { series: 'roost_slot_lag_seconds{instance="n1",hub="h",slot="a"}', values: 0+60x20 }
      - { series: 'roost_slot_lost{instance="n1",hub="h",slot="a"}', values: 0+0x9 1+0x10 }
    alert_rule_test:
      - { alertname: RoostBackupBehind, eval_time: 5m }
      - { alertname: RoostBackupSlotLost, eval_time: 5m }
      - alertname: RoostBackupBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h, slot: a }
            exp_annotations:
              summary: "the archive of slot a of h is 900 s behind: check `roost backup --follow`"
      - alertname: RoostBackupSlotLost
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, hub: h, slot: a }
            exp_annotations:
              summary: "the slot a of h is lost; `roost backup slot list` says why"
  - name: a restored hub stays without a slot, and another gets one soon
    interval: 1m
    input_series:
      - { series: 'roost_slot_missing{instance="n1",hub="h"}', values: 1+0x20 }
      - { series: 'roost_slot_missing{instance="n2",hub="h"}', values: 1+0x20 }
      - { series: 'roost_slot_missing{instance="n1",hub="g"}', values: 1+0x9 0+0x10 }
    alert_rule_test:
      - { alertname: RoostBackupStopped, eval_time: 9m }
      - alertname: RoostBackupStopped
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h }
            exp_annotations:
              summary: "the continuous backup of h has stopped: run `roost backup --follow`, or `roost backup slot dismiss`"
  - name: a standby falls behind at one node, and another site is demoted
    interval: 1m
    input_series:
      - { series: 'roost_standby_lag_seconds{instance="n1",hub="h"}', values: 1+0x10 }
      - { series: 'roost_standby_lag_seconds{instance="n2",hub="h"}', values: 0+60x10 }
      - { series: 'roost_standby_lag_seconds{instance="n1",hub="g"}', values: 0+0x10 }
      - { series: 'roost_site_demoted{instance="n1",hub="h"}', values: 0+0x10 }
      - { series: 'roost_site_demoted{instance="n1",hub="g"}', values: 1+0x10 }
    alert_rule_test:
      - { alertname: RoostStandbyBehind, eval_time: 2m }
      - { alertname: RoostSiteDemoted, eval_time: 4m }
      - alertname: RoostStandbyBehind
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h }
            exp_annotations:
              summary: "the standby of h is 300 s behind; `roost standby status` says why"
      - alertname: RoostSiteDemoted
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, hub: g }
            exp_annotations:
              summary: "this site neither serves nor follows g; `roost cluster status` says what to do"
  - name: the slot of a standby has its own alerts, and none of a backup
    interval: 1m
    input_series:
      - { series: 'roost_slot_lag_seconds{instance="n1",hub="h",slot="standby-site"}', values: 0+60x20 }
      - { series: 'roost_slot_lost{instance="n1",hub="h",slot="standby-site"}', values: 0+0x9 1+0x10 }
    alert_rule_test:
      - { alertname: RoostStandbySilent, eval_time: 5m }
      - { alertname: RoostStandbySlotLost, eval_time: 5m }
      - { alertname: RoostBackupBehind, eval_time: 15m }
      - { alertname: RoostBackupSlotLost, eval_time: 15m }
      - alertname: RoostStandbySilent
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h }
            exp_annotations:
              summary: "the standby of h has not confirmed the writes of the last 900 s: check its site"
      - alertname: RoostStandbySlotLost
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, hub: h }
            exp_annotations:
              summary: "the standby of h cannot catch up: run `roost standby create --discard`, or `roost standby remove`"
  - name: another cluster is named until its nodes have stopped
    interval: 1m
    input_series:
      - { series: 'roost_other_cluster_nodes{instance="n1"}', values: 0+0x3 }
      - { series: 'roost_other_cluster_nodes{instance="n1",other_cluster="7f"}', values: 2 2 0 0 }
    alert_rule_test:
      - alertname: RoostTwoClusters
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical, instance: n1, other_cluster: 7f }
            exp_annotations:
              summary: "n1 has met nodes of cluster 7f under the same name; `roost cluster status` says what to do"
      - { alertname: RoostTwoClusters, eval_time: 3m }
  - name: silent devices are counted once when their leader changes
    interval: 1m
    input_series:
      - { series: 'roost_alarms_open{instance="n1",hub="h",rule="r",partition="0"}', values: 0 2 2 0 }
      - { series: 'roost_alarms_open{instance="n2",hub="h",rule="r",partition="0"}', values: 0 0 0 2 }
      - { series: 'roost_alarms_open{instance="n2",hub="h",rule="r",partition="1"}', values: 0 1 1 1 }
    alert_rule_test:
      - { alertname: RoostDevicesSilent, eval_time: 0m }
      - alertname: RoostDevicesSilent
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h, rule: r }
            exp_annotations:
              summary: "the rule r of h has 3 open alarms; `roost alarm list` names the devices"
  - name: an alarm on a value is not taken for silence
    interval: 1m
    input_series:
      - { series: 'roost_alarms_open{instance="n1",hub="h",rule="warm",partition="0",kind="value"}', values: 2 2 }
      - { series: 'roost_alarms_open{instance="n1",hub="h",rule="quiet",partition="0",kind="silence"}', values: 1 1 }
    alert_rule_test:
      - alertname: RoostDevicesSilent
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h, rule: quiet }
            exp_annotations:
              summary: "the rule quiet of h has 1 open alarms; `roost alarm list` names the devices"
      - alertname: RoostValueAlarmsOpen
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h, rule: warm }
            exp_annotations:
              summary: "the rule warm of h has 2 open alarms; `roost alarm list` shows the values"
  - name: muted alarms count only after their mute, also beside a node that reports no mutes
    interval: 1m
    input_series:
      - { series: 'roost_alarms_open{instance="n1",hub="h",rule="warm",partition="0",kind="value"}', values: 3x6 }
      - { series: 'roost_alarms_muted{instance="n1",hub="h",rule="warm",partition="0",kind="value"}', values: 2x6 }
      - { series: 'roost_alarms_open{instance="n2",hub="h",rule="warm",partition="1",kind="value"}', values: 4x6 }
      - { series: 'roost_alarms_open{instance="n1",hub="h",rule="quiet",partition="0",kind="silence"}', values: 1x6 }
      - { series: 'roost_alarms_muted{instance="n1",hub="h",rule="quiet",partition="0",kind="silence"}', values: 1 1 0x4 }
    alert_rule_test:
      - { alertname: RoostDevicesSilent, eval_time: 1m }
      - alertname: RoostDevicesSilent
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h, rule: quiet }
            exp_annotations:
              summary: "the rule quiet of h has 1 open alarms; `roost alarm list` names the devices"
      - alertname: RoostValueAlarmsOpen
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h, rule: warm }
            exp_annotations:
              summary: "the rule warm of h has 5 open alarms; `roost alarm list` shows the values"
  - name: only devices with a lasting fault are reported as unjudged
    interval: 1m
    input_series:
      - { series: 'roost_alarm_devices{instance="n1",hub="h",rule="r",partition="0",state="faulty"}', values: 2x20 }
      - { series: 'roost_alarm_devices{instance="n1",hub="h",rule="r",partition="0",state="missing"}', values: 9x20 }
    alert_rule_test:
      - { alertname: RoostAlarmDevicesFaulty, eval_time: 10m }
      - alertname: RoostAlarmDevicesFaulty
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h, rule: r }
            exp_annotations:
              summary: "the rule r of h cannot judge 2 devices; `roost alarm unjudged` shows why"
  - name: an expiring CA is reported once, and expiring device certificates are added up
    interval: 1m
    input_series:
      - { series: 'roost_issuing_cas_expiring{instance="n1",hub="h"}', values: 0 1x20 }
      - { series: 'roost_issuing_cas_expiring{instance="n2",hub="h"}', values: 0 1x20 }
      - { series: 'roost_device_certificates_expiring{instance="n1",hub="h"}', values: 1x20 }
      - { series: 'roost_device_certificates_expiring{instance="n2",hub="h"}', values: 2x20 }
    alert_rule_test:
      - { alertname: RoostIssuingCaEnds, eval_time: 0m }
      - { alertname: RoostDeviceCertificatesEnd, eval_time: 10m }
      - alertname: RoostIssuingCaEnds
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h }
            exp_annotations:
              summary: "an issuing CA of h expires within two certificate lifetimes; see `roost ca list`"
      - alertname: RoostDeviceCertificatesEnd
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, hub: h }
            exp_annotations:
              summary: "3 devices of h have not renewed their expiring certificates; see `roost ca issued`"

  - name: storage that stays behind is reported, and a burst is not
    interval: 1m
    input_series:
      - { series: 'roost_storage_behind{instance="n1"}', values: 1x20 }
      - { series: 'roost_storage_behind{instance="n2"}', values: 0x9 1x5 }
    alert_rule_test:
      - alertname: RoostStorageBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: n1 }
            exp_annotations:
              summary: "n1 delays acknowledgements, because compaction cannot keep up with the writes"
