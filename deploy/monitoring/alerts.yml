# Alert rules for Prometheus. SkylarkDown expects "skylark" in the name of the scrape job.
# increase() misses what a server counted before its first scrape, so the rules also read the counters of a server that has just started.
groups:
  - name: skylark
    rules:
      - alert: SkylarkDown
        expr: up{job=~".*skylark.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} cannot be scraped."}
      - alert: SkylarkNotReady
        expr: skylark_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} is not ready. Its page /readyz has the reason."}
      - alert: SkylarkNoMaster
        expr: max by (cluster, broker_set) (skylark_namesrv_has_master) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.broker_set }} has no master and takes no messages."}
      - alert: SkylarkReplicaOutOfSync
        expr: min by (cluster, broker_set) (skylark_controller_replicas - skylark_controller_in_sync_replicas) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "A replica of {{ $labels.broker_set }} cannot be elected."}
      - alert: SkylarkDivergedLog
        expr: skylark_diverged_logs > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has set aside messages that its master lacked. Unless sends wait for replicas, they may have been acknowledged. Check and remove diverged-* in its store."}
      - alert: SkylarkMessagesPassedOver
        expr: sum by (cluster, consumer_group, topic) (skylark_passed_over_messages) > 0
        labels: {severity: warning}
        annotations: {summary: "Members of {{ $labels.consumer_group }} had different filters and missed messages of {{ $labels.topic }}. 'skylark admin group diagnose' names the reset that recovers them."}
      - alert: SkylarkReplicaIncomplete
        expr: skylark_replica_complete == 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} lacks state or archived messages, so it cannot lead."}
      - alert: SkylarkReplicationLag
        expr: skylark_replication_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The slave {{ $labels.slave }} of {{ $labels.node_id }} is over 30 s behind."}
      - alert: SkylarkNameServerMissed
        expr: skylark_name_servers - skylark_name_servers_registered > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is not registered with all name servers."}
      - alert: SkylarkGroupBehind
        expr: max by (cluster, consumer_group, topic) (rocketmq_consumer_lag_latency{is_system="false"}) > 300000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.consumer_group }} is over 5 minutes behind in {{ $labels.topic }}."}
      - alert: SkylarkDeadLetters
        expr: >-
          sum by (cluster, consumer_group) (
          rocketmq_send_to_dlq_messages_total > 0 and on (instance) time() - process_start_time_seconds < 900
          or increase(rocketmq_send_to_dlq_messages_total[15m])) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.consumer_group }} has new dead letters."}
      - alert: SkylarkUnequalSubscriptions
        expr: skylark_subscription_conflicts > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Members of a group on {{ $labels.node_id }} subscribe differently and skip messages."}
      - alert: SkylarkDiskFilling
        expr: max by (instance) (skylark_disk_used_ratio) > 0.8
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.instance }} is over 80 % full. By default, messages are deleted early from 85 %."}
      - alert: SkylarkUnreadExpiring
        expr: max by (cluster, consumer_group, topic) (skylark_unread_expiring) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.consumer_group }} will soon lose unread messages of {{ $labels.topic }}. skylark admin group diagnose says when and why."}
      - alert: SkylarkLogOverLimit
        expr: skylark_commitlog_over_limit_bytes > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The log of {{ $labels.instance }} cannot shrink to commitLogMaxBytes. It is held by: {{ $labels.held_by }}."}
      - alert: SkylarkDamage
        expr: >-
          (skylark_damaged_records_total + skylark_rebuilt_queue_entries_total > 0
          and on (instance) time() - process_start_time_seconds < 3600
          or increase(skylark_damaged_records_total[1h]) + increase(skylark_rebuilt_queue_entries_total[1h])) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} found damage in its store."}
      - alert: SkylarkArchiveFailing
        expr: skylark_archive_failing > 0
        for: 10m
        labels: {severity: critical}
        annotations: {summary: "The {{ $labels.archive }} storage of {{ $labels.instance }} fails, so its log cannot expire."}
      - alert: SkylarkArchiveDamage
        expr: >-
          (skylark_archive_damaged_blocks_total > 0 and on (instance) time() - process_start_time_seconds < 3600
          or increase(skylark_archive_damaged_blocks_total[1h])) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} read a damaged {{ $labels.archive }} segment."}
      - alert: SkylarkWaitingMessagesLost
        expr: >-
          (skylark_waiting_messages_lost_total > 0 and on (instance) time() - process_start_time_seconds < 3600
          or increase(skylark_waiting_messages_lost_total[1h])) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} deleted messages before their delivery."}
      - alert: SkylarkSlowSends
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(skylark_request_seconds_bucket{class="send"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "One send in a hundred takes over 0.5 s on {{ $labels.instance }}."}
      - alert: SkylarkMirrorBehind
        expr: skylark_mirror_lag_seconds > 60 and skylark_mirror_paused == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "Mirror {{ $labels.mirror }} on {{ $labels.node_id }} is over a minute behind its source."}
      - alert: SkylarkMirrorStopped
        expr: skylark_mirror_failing_queues + skylark_mirror_omissions > 0 and skylark_mirror_up == 1
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "Mirror {{ $labels.mirror }} on {{ $labels.node_id }} is incomplete. Its status says why."}
      - alert: SkylarkMirrorUnsearchable
        expr: skylark_mirror_unsearchable_topics > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "Mirror {{ $labels.mirror }} on {{ $labels.node_id }} may miss removed queues. Its status says why."}
      - alert: SkylarkTimerLate
        expr: rocketmq_timer_dequeue_latency > 60000
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Timed messages on {{ $labels.node_id }} are over a minute late."}
      - alert: SkylarkMemoryBudget
        expr: >-
          (skylark_buffer_evictions_total > 0 and on (instance) time() - process_start_time_seconds < 900
          or increase(skylark_buffer_evictions_total[15m])) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} closes connections to stay within connectionBufferMaxBytes."}
      - alert: SkylarkDenials
        expr: rate(skylark_access_denied_total[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} keeps refusing requests. The audit log names the users."}
      - alert: SkylarkSeriesLimit
        expr: skylark_metrics_overflowed > 0
        for: 30m
        labels: {severity: info}
        annotations: {summary: "{{ $labels.instance }} has more series than metricsOtelCardinalityLimit."}
