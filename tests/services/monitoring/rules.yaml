# Tests of the chart's alerts, for `promtool test rules`. Each test lists all alerts that fire at a given time.
# Each series has one sample every 30 seconds.
rule_files: [../../../charts/bizra-operator/files/monitoring/rules.yaml]
evaluation_interval: 30s
tests:
  - name: a halted chain fires an alert, but a single partitioned node does not
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'up{job="bizra-node",namespace="a",network="n",pod="n-v0"}', values: 1x200}
      - {series: 'up{job="bizra-node",namespace="a",network="n",pod="n-v1"}', values: 1x200}
      - {series: 'bizra_consensus_stalled_seconds_total{namespace="a",network="n",pod="n-v0"}', values: 0+30x40 1200+30x160}
      - {series: 'bizra_consensus_stalled_seconds_total{namespace="a",network="n",pod="n-v1"}', values: 0x40 0+30x160}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      # A minute and a half after the last block.
      - expr: *firing
        eval_time: 22m
        exp_samples: [{labels: '{alertname="BizraChainUnavailable"}', value: 1}]

  - name: the chain halts because two validators are down and their series have disappeared
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_consensus_stalled_seconds_total{namespace="a",network="n",pod="n-v0"}', values: 0x40 0+30x20 600x100}
      - {series: 'bizra_consensus_stalled_seconds_total{namespace="a",network="n",pod="n-v1"}', values: 0x40 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 22m
        exp_samples: [{labels: '{alertname="BizraChainUnavailable"}', value: 1}]
      # Five minutes after the chain resumed.
      - {expr: 'ALERTS{alertname="BizraChainUnavailable"}', eval_time: 36m, exp_samples: []}

  - name: many short stalls consume the error budget more slowly
    interval: 5m
    input_series:
      - {series: 'bizra_operator_leader', values: 1x900}
      - {series: 'bizra_consensus_stalled_seconds_total{namespace="a",network="n",pod="n-v0"}', values: 0+0.6x900}
    promql_expr_test:
      - expr: *firing
        eval_time: 25h
        exp_samples: [{labels: '{alertname="BizraChainErrorBudget"}', value: 1}]

  - name: three of four validators are a quorum without a margin
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_power{namespace="a",network="n",pod="n-v0"}', values: 100x100}
      - {series: 'bizra_power{namespace="a",network="n",pod="n-v1"}', values: 100x100}
      - {series: 'bizra_power{namespace="a",network="n",pod="n-v2"}', values: 100x100}
      - {series: 'bizra_power{namespace="a",network="n",pod="n-v3"}', values: 100x100}
      - {series: 'bizra_total_power{namespace="a",network="n",pod="n-v0"}', values: 400x100}
      - {series: 'bizra_ready{namespace="a",network="n",pod="n-v0"}', values: 1x100}
      - {series: 'bizra_ready{namespace="a",network="n",pod="n-v1"}', values: 1x100}
      - {series: 'bizra_ready{namespace="a",network="n",pod="n-v2"}', values: 1x100}
      - {series: 'bizra_ready{namespace="a",network="n",pod="n-v3"}', values: 1x20 0x80}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 16m
        exp_samples: [{labels: '{alertname="BizraChainNoMargin"}', value: 1}]

  - name: a member counts the validators of the other clusters
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_power{namespace="a",network="n",pod="n-v0"}', values: 1x100}
      - {series: 'bizra_total_power{namespace="a",network="n",pod="n-v0"}', values: 4x100}
      - {series: 'bizra_ready{namespace="a",network="n",pod="n-v0"}', values: 1x100}
      - {series: 'bizra_peering_available_power{namespace="a",network="n",pod="n-v0"}', values: 4x20 3x80}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 16m
        exp_samples: [{labels: '{alertname="BizraChainNoMargin"}', value: 1}]

  - name: an unreachable member fires one alert with its cause, but a restarting member does not
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_peering_validator_power{namespace="a",network="n",pod="n-v0",validator="b-v0",key="0b",state="Available"}', values: 1x100}
      - {series: 'bizra_peering_validator_power{namespace="a",network="n",pod="n-v0",validator="c-v0",key="0c",state="NotReady"}', values: 1x10 stale}
      - {series: 'bizra_peering_validator_power{namespace="a",network="n",pod="n-v0",validator="d-v0",key="0d",state="Unreachable",cause="connect_failed"}', values: 1x40 stale}
      - {series: 'bizra_peering_validator_power{namespace="a",network="n",pod="n-v1",validator="d-v0",key="0d",state="Unreachable",cause="connect_failed"}', values: 1x40 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples: [{labels: '{alertname="BizraMemberUnavailable"}', value: 1}]
      - {expr: *firing, eval_time: 22m, exp_samples: []}
    alert_rule_test:
      - alertname: BizraMemberUnavailable
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: a, network: "n", validator: d-v0, key: 0d, state: Unreachable, cause: connect_failed}
            exp_annotations:
              summary: Validator d-v0 is unavailable to network n
              description: Its state is Unreachable, with the cause connect_failed. The quorum cannot count on its voting power of 1.
              runbook_url: docs/runbooks/member-unavailable.md

  - name: a link that stays broken fires an alert, but a reconnection does not
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_peering_broken_link{namespace="a",network="n",pod="n-v0",validator="b-v0",key="0b",peer="d-v0",peer_key="0d"}', values: 1x40 stale}
      - {series: 'bizra_peering_broken_link{namespace="a",network="n",pod="n-v0",validator="c-v0",key="0c",peer="d-v0",peer_key="0d"}', values: 1x2 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="BizraMemberLinkBroken"}', value: 1}]}
      - {expr: *firing, eval_time: 22m, exp_samples: []}

  - name: a member that keeps blocking a shutdown fires an alert, but one that restarts first does not
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_peering_blocks_shutdown{namespace="a",network="n",pod="n-v0",validator="b-v0",key="0b"}', values: 1x40}
      - {series: 'bizra_peering_blocks_shutdown{namespace="a",network="n",pod="n-v0",validator="c-v0",key="0c"}', values: 1x10 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="BizraMaintenanceBlocked"}', value: 1}]}

  - name: a slow clock fires an alert, but a measurement error does not
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_peering_clock_offset_seconds{namespace="a",network="n",pod="n-v0",validator="b-v0",key="0b"}', values: -600x40}
      - {series: 'bizra_peering_clock_offset_seconds{namespace="a",network="n",pod="n-v0",validator="c-v0",key="0c"}', values: 2x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="BizraClockOffset"}', value: 1}]}

  - name: a large jump of a clock fires an alert at once, and blocks from the future after five minutes
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_consensus_clock_jump_seconds{namespace="a",network="n",pod="n-v0"}', values: 30x3 86400x3 0x40}
      - {series: 'bizra_consensus_time_ahead_seconds{namespace="a",network="n",pod="n-v0"}', values: 0x7 86400x40}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="BizraClockJumped"}', value: 1}]}
      - {expr: *firing, eval_time: 8m, exp_samples: []}
      - {expr: *firing, eval_time: 10m, exp_samples: [{labels: '{alertname="BizraBlockTimeAhead"}', value: 1}]}

  - name: an endless download fires an alert, but a member that catches up does not
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_member_served_bytes_total{namespace="a",network="n",pod="n-v0",owner="b"}', values: 0+5e8x200}
      - {series: 'bizra_member_served_bytes_total{namespace="a",network="n",pod="n-v0",owner="c"}', values: 0+5e8x60 3e10x140}
    promql_expr_test:
      - {expr: *firing, eval_time: 55m, exp_samples: []}
      - {expr: *firing, eval_time: 70m, exp_samples: [{labels: '{alertname="BizraMemberDownloadHigh"}', value: 1}]}

  - name: a batch flood fires an alert, but neither 10,000 payments per second nor a node that catches up does
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_member_stored_bytes_total{namespace="a",network="n",pod="n-v0",owner="b"}', values: 0+3e8x100}
      - {series: 'bizra_member_stored_bytes_total{namespace="a",network="n",pod="stuck-0",owner="b"}', values: 1x100}
      - {series: 'bizra_member_stored_bytes_total{namespace="a",network="n",pod="n-v0",owner="c"}', values: 0+9e7x100}
      - {series: 'bizra_member_stored_bytes_total{namespace="a",network="n",pod="n-v1",owner="c"}', values: 0+9e8x100}
    promql_expr_test:
      - {expr: *firing, eval_time: 25m, exp_samples: []}
      - {expr: *firing, eval_time: 40m, exp_samples: [{labels: '{alertname="BizraMemberStorageHigh"}', value: 1}]}

  - name: an overdraft fires an alert, but an allowance that customers have halved does not
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_member_allowance{namespace="a",network="n",pod="n-v0",owner="b"}', values: 65536x20 -900 5x60}
      - {series: 'bizra_member_allowance{namespace="a",network="n",pod="n-v0",owner="c"}', values: 32768x100}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 15m, exp_samples: [{labels: '{alertname="BizraMemberOverdrawn"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: one in five transactions takes longer than half a second
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_transaction_finality_seconds_bucket{namespace="a",network="n",pod="n-v0",le="0.5"}', values: 0+800x100}
      - {series: 'bizra_transaction_finality_seconds_count{namespace="a",network="n",pod="n-v0"}', values: 0+900x100}
      - {series: 'bizra_transaction_released_total{namespace="a",network="n",pod="n-v0"}', values: 0+100x100}
    promql_expr_test:
      - {expr: 'round(bizra:slow:ratio_rate5m * 100)', eval_time: 20m, exp_samples: [{labels: '{namespace="a",network="n"}', value: 20}]}
      - expr: *firing
        eval_time: 20m
        exp_samples: [{labels: '{alertname="BizraSlowFinality"}', value: 1}]

  - name: a key that signs in two places fires an alert immediately
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_consensus_evidence_total{namespace="a",network="n",pod="n-v0"}', values: 0x10 1x90}
      - {series: 'bizra_signing_state{namespace="a",network="n",pod="n-v1",state="Refused"}', values: 0x20 1x80}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="BizraEvidence"}', value: 1}]
      - expr: *firing
        eval_time: 11m
        exp_samples: [{labels: '{alertname="BizraEvidence"}', value: 2}]

  - name: a node that is out of sync fires an alert, unless it is fenced
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_ready{namespace="a",network="n",pod="n-v0"}', values: 0x100}
      - {series: 'bizra_ready{namespace="a",network="n",pod="n-v1"}', values: 0x100}
      - {series: 'bizra_signing_state{namespace="a",network="n",pod="n-v1",state="Fenced"}', values: 1x100}
    promql_expr_test:
      - {expr: *firing, eval_time: 14m, exp_samples: []}
      - expr: *firing
        eval_time: 16m
        exp_samples: [{labels: '{alertname="BizraNodeNotReady"}', value: 1}]

  - name: one node has no metrics; no metrics from any node is an outage
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'up{job="bizra-node",namespace="a",network="n",pod="n-v0"}', values: 0x100}
      - {series: 'up{job="bizra-node",namespace="a",network="n",pod="n-v1"}', values: 1x40 0x60}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples: [{labels: '{alertname="BizraMetricsAbsent"}', value: 1}]
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="BizraChainUnavailable"}', value: 1}
          - {labels: '{alertname="BizraMetricsAbsent"}', value: 1}

  - name: volumes that are nearly full, or soon will be
    interval: 5m
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_volume_total_bytes{namespace="a",network="n",pod="n-v0"}', values: 1000x100}
      - {series: 'bizra_volume_free_bytes{namespace="a",network="n",pod="n-v0"}', values: 140x100}
      - {series: 'bizra_volume_total_bytes{namespace="a",network="n",pod="n-v1"}', values: 1000x100}
      - {series: 'bizra_volume_free_bytes{namespace="a",network="n",pod="n-v1"}', values: 140-1x90}
      - {series: 'bizra_volume_total_bytes{namespace="a",network="n",pod="n-v2"}', values: 1000x100}
      - {series: 'bizra_volume_free_bytes{namespace="a",network="n",pod="n-v2"}', values: 40x100}
    promql_expr_test:
      - expr: 'count by (alertname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="BizraVolumeFilling",pod="n-v1"}', value: 1}
          - {labels: '{alertname="BizraVolumeFilling",pod="n-v2"}', value: 1}

  - name: a volume that fills in half an hour, one that fills in days, a burst, and one that pruning bounds
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_volume_until_full_seconds{namespace="a",network="n",pod="fast"}', values: 9e18x3 1680-30x56 0x100}
      - {series: 'bizra_volume_low{namespace="a",network="n",pod="fast"}', values: 0x59 1x100}
      - {series: 'bizra_volume_until_full_seconds{namespace="a",network="n",pod="slow"}', values: 9e18x3 300000-30x200}
      - {series: 'bizra_volume_until_full_seconds{namespace="a",network="n",pod="burst"}', values: 9e18x3 90000x30 9e18x200}
      - {series: 'bizra_volume_total_bytes{namespace="a",network="n",pod="fit"}', values: 1000x200}
      - {series: 'bizra_volume_free_bytes{namespace="a",network="n",pod="fit"}', values: 40x200}
      - {series: 'bizra_volume_bounded{namespace="a",network="n",pod="fit"}', values: 1x200}
      - {series: 'bizra_pruning_failures_total{namespace="a",network="n",pod="slow"}', values: 0x20 0+30x200}
      - {series: 'bizra_pruning_failures_total{namespace="a",network="n",pod="fit"}', values: 0x20 1x200}
    promql_expr_test:
      - expr: 'count by (alertname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="BizraVolumeFilling",pod="fast"}', value: 1}
      - expr: 'count by (alertname, pod) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="BizraVolumeFilling",pod="fast"}', value: 1}
          - {labels: '{alertname="BizraVolumeLow",pod="fast"}', value: 1}
          - {labels: '{alertname="BizraVolumeFilling",pod="slow"}', value: 1}
          - {labels: '{alertname="BizraPruningFailing",pod="slow"}', value: 1}

  - name: a certificate that is not renewed
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_certificate_not_after_seconds{namespace="a",network="n",pod="n-v0"}', values: 604800x100}
      - {series: 'bizra_certificate_not_after_seconds{namespace="a",network="n",pod="n-v1"}', values: 7776000x100}
      # A node that has not reported its expiry time yet.
      - {series: 'bizra_certificate_not_after_seconds{namespace="a",network="n",pod="n-v2"}', values: 0x100}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{labels: '{alertname="BizraCertificateExpiring"}', value: 1}]

  - name: snapshots, accounts, peers, versions and projections
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x200}
      - {series: 'bizra_snapshot_failures_total{namespace="a",network="n",pod="n-v0"}', values: 0x10 1x190}
      - {series: 'bizra_ledger_accounts{namespace="a",network="n",pod="n-v0"}', values: 8000001x200}
      - {series: 'bizra_ledger_accounts{namespace="a",network="m",pod="m-v0"}', values: 8000000x200}
      - {series: 'bizra_network_peers{namespace="a",network="n",pod="n-v0"}', values: 3x200}
      - {series: 'bizra_network_connected_peers{namespace="a",network="n",pod="n-v0"}', values: 1x200}
      - {series: 'bizra_network_peers{namespace="a",network="n",pod="n-v1"}', values: 3x200}
      - {series: 'bizra_network_connected_peers{namespace="a",network="n",pod="n-v1"}', values: 2x200}
      - {series: 'bizra_consensus_newer_protocol_power{namespace="a",network="n",pod="n-v0"}', values: 100x200}
      - {series: 'bizra_projection_lag_seconds{namespace="a",network="n",pod="n-postgres"}', values: 90x200}
      - {series: 'bizra_projection_differing_total{namespace="a",network="n",pod="n-postgres"}', values: 0x10 2x190}
    promql_expr_test:
      - expr: *firing
        eval_time: 62m
        exp_samples:
          - {labels: '{alertname="BizraSnapshotFailing"}', value: 1}
          - {labels: '{alertname="BizraAccountLimitNear"}', value: 1}
          - {labels: '{alertname="BizraPeersLost"}', value: 1}
          - {labels: '{alertname="BizraUpgradeRequired"}', value: 1}
          - {labels: '{alertname="BizraProjectionBehind"}', value: 1}
          - {labels: '{alertname="BizraProjectionDiffers"}', value: 1}

  - name: one failed read raises an alert, which resolves
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x40}
      - {series: 'bizra_storage_read_failures_total{namespace="a",network="n",pod="n-v0"}', values: 0x10 1x30}
      - {series: 'bizra_storage_read_failures_total{namespace="a",network="n",pod="n-v1"}', values: 0x40}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples: [{labels: '{alertname="BizraStorageReadsFailing"}', value: 1}]
      - expr: *firing
        eval_time: 13m
        exp_samples: []

  - name: a voted account limit
    interval: 30s
    input_series:
      - {series: 'bizra_ledger_accounts{namespace="a",network="small",pod="small-v0"}', values: 81x10}
      - {series: 'bizra_ledger_accounts_max{namespace="a",network="small",pod="small-v0"}', values: 100x10}
      - {series: 'bizra_ledger_accounts{namespace="a",network="large",pod="large-v0"}', values: 16000000x10}
      - {series: 'bizra_ledger_accounts_max{namespace="a",network="large",pod="large-v0"}', values: 20000000x10}
    promql_expr_test:
      - expr: count by (network) (ALERTS{alertname="BizraAccountLimitNear"})
        eval_time: 4m
        exp_samples: [{labels: '{network="small"}', value: 1}]

  - name: backup
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_backup_lag_seconds{namespace="a",network="n",pod="n-backup-0"}', values: 60x20 90+30x40}
      - {series: 'bizra_backup_lag_seconds{namespace="a",network="n",pod="west-0"}', values: 5x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: []}
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="BizraBackupBehind"}', value: 1}

  - name: a stopped backup node next to a healthy destination
    interval: 30s
    input_series:
      - {series: 'bizra_operator_backup_age_seconds{namespace="a",network="n",url="s3://east"}', values: 60x20 90+30x40}
      - {series: 'bizra_operator_backup_age_seconds{namespace="a",network="n",url="s3://west"}', values: 5x60}
      # A second writer of the healthy destination is catching up.
      - {series: 'bizra_backup_lag_seconds{namespace="a",network="n",pod="west-1"}', values: 900x60}
    promql_expr_test:
      - expr: count by (url) (ALERTS{alertname="BizraBackupBehind",alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{url="s3://east"}', value: 1}

  - name: gateways
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'envoy_http_downstream_rq_xx{job="bizra-gateway",namespace="a",network="n",envoy_http_conn_manager_prefix="edge",envoy_response_code_class="2"}', values: 0+90x100}
      - {series: 'envoy_http_downstream_rq_xx{job="bizra-gateway",namespace="a",network="n",envoy_http_conn_manager_prefix="edge",envoy_response_code_class="5"}', values: 0+1x40 50+10x60}
      - {series: 'envoy_http_jwt_authn_jwks_fetch_failed{job="bizra-gateway",pod="n-gateway"}', values: 0x10 1x29 2+1x60}
      - {series: 'envoy_cluster_ratelimit_failure_mode_allowed{job="bizra-gateway",pod="n-gateway"}', values: 0x10 1x29 2+1x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="BizraGatewayFailing"}', value: 1}
          - {labels: '{alertname="BizraGatewayKeysUnavailable"}', value: 1}
          - {labels: '{alertname="BizraGatewayLimitsUnshared"}', value: 1}

  - name: faults that the operator reports
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_operator_trouble{namespace="a",kind="Network",name="n",condition="QuorumSafe",reason="NoQuorum"}', values: 1x100}
      - {series: 'bizra_operator_trouble{namespace="a",kind="BizraNode",name="n-v0",condition="Degraded",reason="RepairExhausted"}', values: 1x100}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{labels: '{alertname="BizraQuorumLost"}', value: 1}]
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="BizraQuorumLost"}', value: 1}
          - {labels: '{alertname="BizraTrouble"}', value: 1}

  - name: a stall fires an alert although its reason alternates, until it clears
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra_operator_trouble{namespace="a",kind="NodePool",name="p",condition="Stalled",reason="ErrImagePull"}', values: 1x5 stale _x5 1x5 stale}
      - {series: 'bizra_operator_trouble{namespace="a",kind="NodePool",name="p",condition="Stalled",reason="ImagePullBackOff"}', values: _x6 1x5 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 7m
        exp_samples: [{labels: '{alertname="BizraStalled"}', value: 1}]
      - {expr: *firing, eval_time: 10m, exp_samples: []}

  - name: no operator replica is the leader
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader{pod="one"}', values: 1x10 0x90}
      - {series: 'bizra_operator_leader{pod="two"}', values: 0x100}
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 21m
        exp_samples: [{labels: '{alertname="BizraOperatorAbsent"}', value: 1}]

  - name: the cost of a transaction
    interval: 30s
    input_series:
      - {series: 'bizra_operator_leader', values: 1x100}
      - {series: 'bizra:price:cpu_hour', values: 0.036x100}
      - {series: 'bizra:price:memory_gib_hour', values: 0.0036x100}
      - {series: 'bizra:price:storage_gib_hour', values: 0x100}
      - {series: 'process_cpu_seconds_total{job="bizra-node",namespace="a",network="n",pod="n-v0"}', values: 0+30x100}
      - {series: 'process_resident_memory_bytes{job="bizra-node",namespace="a",network="n",pod="n-v0"}', values: 1073741824x100}
      - {series: 'bizra_volume_total_bytes{namespace="a",network="n",pod="n-v0"}', values: 1073741824x100}
      - {series: 'bizra_ledger_receipts_total{namespace="a",network="n",pod="n-v0",outcome="Applied"}', values: 0+300x100}
    promql_expr_test:
      # Ten transactions use one CPU-second and one GiB-second.
      - expr: 'round(bizra:transaction_cost:rate5m * 1e9)'
        eval_time: 20m
        exp_samples: [{labels: '{namespace="a",network="n"}', value: 1100}]

  - name: the delays that tests with real faults shorten
    interval: 30s
    input_series:
      - {series: 'bizra_volume_low{namespace="a",network="n",pod="n-v0"}', values: 1x40}
      - {series: 'bizra_volume_until_full_seconds{namespace="a",network="n",pod="n-v0"}', values: 60x40}
      - {series: 'bizra_power{namespace="a",network="n",pod="n-v0"}', values: 1x40}
      - {series: 'bizra_total_power{namespace="a",network="n",pod="n-v0"}', values: 4x40}
      - {series: 'bizra_peering_available_power{namespace="a",network="n",pod="n-v0"}', values: 3x40}
      - {series: 'bizra_operator_trouble{namespace="a",network="n",condition="QuorumSafe"}', values: 1x40}
      - {series: 'bizra_certificate_not_after_seconds{namespace="a",network="n",pod="n-v0"}', values: 86400x40}
      - {series: 'bizra_projection_lag_seconds{namespace="a",network="n",pod="n-postgres"}', values: 61x40}
    promql_expr_test:
      # The minute in which each alert first fired.
      - expr: 'min by (alertname) (min_over_time(timestamp(ALERTS{alertstate="firing"})[20m:1m])) / 60'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="BizraVolumeLow"}', value: 1}
          - {labels: '{alertname="BizraVolumeFilling"}', value: 2}
          - {labels: '{alertname="BizraChainNoMargin"}', value: 5}
          - {labels: '{alertname="BizraQuorumLost"}', value: 5}
          - {labels: '{alertname="BizraCertificateExpiring"}', value: 10}
          - {labels: '{alertname="BizraOperatorAbsent"}', value: 15}
          - {labels: '{alertname="BizraProjectionBehind"}', value: 15}
