# Alerts for Prometheus. For more symptoms, see "What to watch" in docs/reference/metrics.md.
groups:
  - name: roost
    rules:
      - alert: RoostNodeNotReady
        expr: roost_node_ready == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not serve; /readyz says why"
      - alert: RoostNodeDown
        expr: max(roost_nodes_down) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes cannot be reached; `roost cluster status` names them"
      - alert: RoostTwoClusters
        expr: roost_other_cluster_nodes > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has met nodes of cluster {{ $labels.other_cluster }} under the same name; `roost cluster status` says what to do"
      - alert: RoostPartitionWithoutLeader
        expr: sum by (hub) (roost_partitions_led) < max by (hub) (roost_partitions)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "a partition of {{ $labels.hub }} has no leader: its devices are not acknowledged"
      - alert: RoostCopiesBehind
        expr: sum by (hub) (roost_copies_behind) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas of partitions of {{ $labels.hub }} are behind: stop no node now"
      - alert: RoostAddressNotHeld
        expr: sum by (hub) (roost_addresses_held) < max by (hub) (roost_addresses)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "no node holds a floating IP of {{ $labels.hub }}; `roost hub address list` says why"
      - alert: RoostAddressInConflict
        expr: sum by (hub) (roost_addresses_in_conflict) > 0
        labels: { severity: critical }
        annotations:
          summary: "another machine answers for a floating IP of {{ $labels.hub }}"
      - alert: RoostClockWrong
        expr: abs(roost_clock_offset_seconds) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the clock of node {{ $labels.peer }} is {{ $value }} s off, as {{ $labels.instance }} measures it: check its NTP"
      - alert: RoostDiskFull
        expr: roost_storage_free_bytes < 5e9
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left; events are refused before it runs out"
      - alert: RoostDiskFillingUp
        expr: roost_storage_full_in_seconds < 7 * 86400
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "events will fill the disk of {{ $labels.instance }} in {{ $value | humanizeDuration }}"
      - alert: RoostEventsRefused
        expr: max by (hub) (max_over_time(roost_hub_refusing_events[1m])) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.hub }} refuses events, because disks are full: add space, or shorten its retention"
      - alert: RoostEventsDeletedEarly
        expr: max by (hub) (increase(roost_early_trims_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.hub }} deletes its oldest events early, because disks are nearly full"
      - alert: RoostRetentionLimited
        expr: max by (hub) (roost_hub_retention_limited) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "retention.partition_size of {{ $labels.hub }} is too small for its retention.age; `roost cluster status` suggests a size"
      - alert: RoostDataFileRemoved
        expr: roost_storage_file_removed > 0
        labels: { severity: critical }
        annotations:
          summary: "another program has removed a database file of {{ $labels.instance }}; `roost cluster status` names it"
      - alert: RoostEventsDamaged
        expr: roost_storage_damaged_files > 0 or increase(roost_storage_repaired_files_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found damaged events: check its disk, and `roost cluster status` for the repair"
      - alert: RoostOpenFilesNearLimit
        expr: roost_connection_files > 0.9 * roost_connection_files_allowed
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will soon reject new connections: raise its limit of open files, or add nodes"
      - alert: RoostConnectionsRejected
        expr: sum by (instance) (increase(roost_edge_connections_rejected_total[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} rejects new connections: raise its limit of open files, or add nodes"
      - alert: RoostReplicasDiffer
        expr: sum by (hub) (roost_partitions_differing) > 0
        labels: { severity: critical }
        annotations:
          summary: "replicas of {{ $labels.hub }} hold different rows; `roost cluster status` names them"
      - alert: RoostCertificateEnds
        expr: roost_tls_certificate_not_after_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "the server certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: RoostHubCertificateEnds
        expr: min by (hub) (roost_hub_certificate_not_after_seconds > 0) - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "the certificate of {{ $labels.hub }} expires in {{ $value | humanizeDuration }}"
      - alert: RoostNodeCertificateEnds
        expr: roost_rpc_certificate_not_after_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "the node certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: RoostIssuingCaEnds
        expr: max by (job, hub) (roost_issuing_cas_expiring) > 0
        labels: { severity: warning }
        annotations:
          summary: "an issuing CA of {{ $labels.hub }} expires within two certificate lifetimes; see `roost ca list`"
      - alert: RoostDeviceCertificatesEnd
        expr: sum by (job, hub) (roost_device_certificates_expiring) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} devices of {{ $labels.hub }} have not renewed their expiring certificates; see `roost ca issued`"
      - alert: RoostIdentitiesNearLimit
        expr: sum by (hub) (roost_identities) > 0.9 * max by (hub) (roost_identities_allowed)
        labels: { severity: warning }
        annotations:
          summary: "soon no device can be created in {{ $labels.hub }}: raise limits.max_identities"
      - alert: RoostEndpointFails
        expr: max by (hub, endpoint) (roost_route_failing_seconds) > 300
        labels: { severity: warning }
        annotations:
          summary: "messages of {{ $labels.hub }} wait for {{ $labels.endpoint }}; `roost endpoint show` says why"
      - alert: RoostMessagesSetAside
        expr: sum by (hub, endpoint) (increase(roost_route_set_aside_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.endpoint }} refuses messages of {{ $labels.hub }}; `roost endpoint show` lists them"
      - alert: RoostRoutedEventsLost
        expr: sum by (hub, endpoint) (increase(roost_route_lost_total[15m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "events of {{ $labels.hub }} expire before they are delivered to {{ $labels.endpoint }}"
      - alert: RoostSessionMessagesLost
        # A counter first appears with its first loss, which `increase` does not see.
        expr: |
          sum by (hub) (
            roost_messages_lost_total{recipient=~"session|shared", cause=~"retention|damage"}
            - (roost_messages_lost_total offset 15m or 0 * roost_messages_lost_total)
          ) > 0
        labels: { severity: critical }
        annotations:
          summary: "events of {{ $labels.hub }} were deleted before kept MQTT sessions read them; `roost events` names the sessions"
      - alert: RoostSummariesIncomplete
        expr: |
          sum by (hub) (
            roost_messages_lost_total{recipient="measurement"}
            - (roost_messages_lost_total offset 15m or 0 * roost_messages_lost_total)
          ) > 0
        labels: { severity: critical }
        annotations:
          summary: "events of {{ $labels.hub }} were deleted before they were summarized; `roost events` names the measurements"
      - alert: RoostFilesMissing
        expr: sum by (hub) (roost_files_missing) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "replicas of {{ $labels.hub }} lack files; `roost files status` names them"
      - alert: RoostObjectStoreFails
        expr: max by (hub) (roost_file_copy_failing_seconds) > 300
        labels: { severity: warning }
        annotations:
          summary: "files of {{ $labels.hub }} wait for its object store; `roost files status` says why"
      - alert: RoostConsumerLags
        # Tools read `$Default` for a short look, so a reader that has left it is no consumer.
        expr: >-
          max by (hub, group) (roost_consumer_lag_seconds unless roost_consumer_lag_seconds{group="$Default", basis="departed"})
          > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "consumer group {{ $labels.group }} of {{ $labels.hub }} is {{ $value | humanizeDuration }} behind; `roost lag` says where"
      - alert: RoostThrottled
        expr: sum by (hub, limit) (rate(roost_throttled_total{mode="enforce"}[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.hub }} stays above throttle.{{ $labels.limit }}; `roost events --text throttle` says who"
      - alert: RoostDailyQuotaUsedUp
        expr: sum by (hub) (rate(roost_throttled_total{mode="enforce", limit="daily_messages"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.hub }} refuses telemetry until 00:00 UTC: raise throttle.daily_messages"
      - alert: RoostOverloaded
        expr: sum by (hub) (rate(roost_admission_refused_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "the leaders of {{ $labels.hub }} turn new connections away: more devices connect than the nodes can serve"
      - alert: RoostAuditChangesLost
        expr: sum by (hub) (increase(roost_audit_changes_total{result="lost"}[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "changes of {{ $labels.hub }} are missing from its audit log; the nodes' logs have them"
      - alert: RoostClusterDown
        expr: >-
          max by (job) (up{job=~".*roost.*"}) == 0
          or (absent(roost_build_info) unless on () max(up{job=~".*roost.*"}) == 0)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "no node of the cluster responds to Prometheus"
      - alert: RoostRolloutHalted
        expr: >-
          max by (hub) (roost_jobs_paused > 0 or increase(roost_jobs_halted_total[1h]) > 0
          or (roost_jobs_halted_total unless roost_jobs_halted_total offset 1h))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "a job of {{ $labels.hub }} has halted; `roost job show` says why"
      - alert: RoostBlocksDamaged
        # The series appears with the first damaged block, which `increase` does not see.
        expr: >-
          increase(roost_file_store_damaged_total[1h]) > 0
          or (roost_file_store_damaged_total > 0 unless roost_file_store_damaged_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} found damaged blocks: check its disk and `roost files status`"
      - alert: RoostFsyncSlow
        expr: >-
          histogram_quantile(0.99, rate(roost_log_sync_seconds_bucket[5m])) > 0.5
          or histogram_quantile(0.99, rate(roost_file_store_sync_seconds_bucket[5m])) > 2.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "fsyncs of {{ $labels.instance }} are slow: check its disks"
      - alert: RoostStoreUnhealthy
        expr: roost_store_healthy == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the {{ $labels.store }} store of {{ $labels.instance }} is unhealthy; `roost cluster status` says why"
      - alert: RoostDiskStalled
        expr: max_over_time(roost_store_stall_seconds[5m]) > 4
        labels: { severity: critical }
        annotations:
          summary: "a write to the {{ $labels.store }} store of {{ $labels.instance }} hung: check its disk"
      - alert: RoostStorageBehind
        expr: roost_storage_behind > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} delays acknowledgements, because compaction cannot keep up with the writes"
      - alert: RoostDataLost
        expr: roost_store_lost_items > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $labels.store }} that no reachable node has; `roost files status` names them"
      - alert: RoostStoreDiskFull
        expr: roost_store_free_bytes < 5e9 unless ignoring (store) roost_storage_free_bytes < 5e9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the disk of the {{ $labels.store }} store of {{ $labels.instance }} is almost full"
      - alert: RoostBackupBehind
        expr: max by (job, hub, slot) (roost_slot_lag_seconds{slot!="standby-site"}) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the archive of slot {{ $labels.slot }} of {{ $labels.hub }} is {{ $value }} s behind: check `roost backup --follow`"
      - alert: RoostBackupSlotLost
        expr: max by (job, hub, slot) (roost_slot_lost{slot!="standby-site"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "the slot {{ $labels.slot }} of {{ $labels.hub }} is lost; `roost backup slot list` says why"
      - alert: RoostBackupStopped
        expr: max by (hub) (roost_slot_missing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "the continuous backup of {{ $labels.hub }} has stopped: run `roost backup --follow`, or `roost backup slot dismiss`"
      - alert: RoostStandbyBehind
        expr: max by (hub) (roost_standby_lag_seconds) > 30
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "the standby of {{ $labels.hub }} is {{ $value }} s behind; `roost standby status` says why"
      - alert: RoostStandbySilent
        # Measured at the primary, so it also fires when the whole standby site is down.
        expr: max by (hub) (roost_slot_lag_seconds{slot="standby-site"}) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the standby of {{ $labels.hub }} has not confirmed the writes of the last {{ $value }} s: check its site"
      - alert: RoostStandbySlotLost
        expr: max by (hub) (roost_slot_lost{slot="standby-site"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "the standby of {{ $labels.hub }} cannot catch up: run `roost standby create --discard`, or `roost standby remove`"
      - alert: RoostSiteDemoted
        expr: max by (hub) (roost_site_demoted) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "this site neither serves nor follows {{ $labels.hub }}; `roost cluster status` says what to do"
      - alert: RoostDevicesSilent
        # The range bridges the time in which a new leader counts its alarms.
        expr: >-
          sum by (job, hub, rule) (max by (job, hub, rule, partition) (
            max_over_time(roost_alarms_open{kind!="value"}[2m])
            - (max_over_time(roost_alarms_muted[2m]) or 0 * max_over_time(roost_alarms_open[2m]))
          )) > 0
        labels: { severity: warning }
        annotations:
          summary: "the rule {{ $labels.rule }} of {{ $labels.hub }} has {{ $value }} open alarms; `roost alarm list` names the devices"
      - alert: RoostValueAlarmsOpen
        expr: >-
          sum by (job, hub, rule) (max by (job, hub, rule, partition) (
            max_over_time(roost_alarms_open{kind="value"}[2m])
            - (max_over_time(roost_alarms_muted[2m]) or 0 * max_over_time(roost_alarms_open[2m]))
          )) > 0
        labels: { severity: warning }
        annotations:
          summary: "the rule {{ $labels.rule }} of {{ $labels.hub }} has {{ $value }} open alarms; `roost alarm list` shows the values"
      - alert: RoostAlarmDevicesFaulty
        expr: sum by (job, hub, rule) (max by (job, hub, rule, partition) (max_over_time(roost_alarm_devices{state="faulty"}[2m]))) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "the rule {{ $labels.rule }} of {{ $labels.hub }} cannot judge {{ $value }} devices; `roost alarm unjudged` shows why"
