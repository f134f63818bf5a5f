# For `promtool test rules`. A sample is a minute. Each server is down for two hours, and starts at 7,200 s.
rule_files: [../../../deploy/monitoring/alerts.yml]
tests:
  - name: a counter that rose before the first scrape raises its alert for as long as any other rise
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="a"}', values: _x120 7200x90}
      - {series: 'skylark_damaged_records_total{instance="a"}', values: _x120 1x90}
      - {series: 'skylark_rebuilt_queue_entries_total{instance="a"}', values: _x120 0x90}
      - {series: 'skylark_archive_damaged_blocks_total{instance="a",archive="tiered"}', values: _x120 1x90}
      - {series: 'skylark_waiting_messages_lost_total{instance="a"}', values: _x120 1x90}
      - {series: 'skylark_buffer_evictions_total{instance="a"}', values: _x120 1x90}
      - {series: 'rocketmq_send_to_dlq_messages_total{instance="a",consumer_group="g"}', values: _x120 1x90}
      - {series: 'process_start_time_seconds{instance="b"}', values: _x120 7200x90}
      - {series: 'skylark_damaged_records_total{instance="b"}', values: _x120 0x90}
      - {series: 'skylark_rebuilt_queue_entries_total{instance="b"}', values: _x120 1x90}
      - {series: 'process_start_time_seconds{instance="healthy"}', values: _x120 7200x90}
      - {series: 'skylark_damaged_records_total{instance="healthy"}', values: _x120 0x90}
      - {series: 'skylark_rebuilt_queue_entries_total{instance="healthy"}', values: _x120 0x90}
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 122m
        exp_samples:
          - {labels: '{alertname="SkylarkDamage",instance="a"}', value: 1}
          - {labels: '{alertname="SkylarkDamage",instance="b"}', value: 1}
          - {labels: '{alertname="SkylarkArchiveDamage",instance="a"}', value: 1}
          - {labels: '{alertname="SkylarkWaitingMessagesLost",instance="a"}', value: 1}
          - {labels: '{alertname="SkylarkMemoryBudget",instance="a"}', value: 1}
          - {labels: '{alertname="SkylarkDeadLetters"}', value: 1}
      - {expr: *firing, eval_time: 182m, exp_samples: []}
  - name: a later rise raises the alert, and a gap in the scrapes does not raise it again
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="a"}', values: 0x200 _x100 0x20}
      - {series: 'skylark_damaged_records_total{instance="a"}', values: 0x100 1x99 _x100 1x20}
      - {series: 'skylark_rebuilt_queue_entries_total{instance="a"}', values: 0x200 _x100 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 102m, exp_samples: [{labels: '{alertname="SkylarkDamage",instance="a"}', value: 1}]}
      - {expr: *firing, eval_time: 305m, exp_samples: []}
