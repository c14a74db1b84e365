# Prometheus recording rules and alerts. The chart wraps them in a PrometheusRule. Without the Prometheus Operator, list
# this file under `rule_files`. Node series need the labels job="bizra-node", namespace, network and pod; see
# docs/monitoring.md.
groups:
  - name: bizra-availability
    rules:
      # Use only pods that still exist. A deleted pod would otherwise look healthy for the length of the window.
      - record: bizra:unavailable:ratio_rate5m
        expr: |
          max by (namespace, network) (
            label_replace(min by (namespace, network) (rate(bizra_consensus_stalled_seconds_total[5m]) and bizra_consensus_stalled_seconds_total), "cause", "stalled", "", "")
            or
            label_replace(1 - max by (namespace, network) (avg_over_time(up{job="bizra-node"}[5m]) and up), "cause", "down", "", "")
          )
      - record: bizra:unavailable:ratio_rate30m
        expr: |
          max by (namespace, network) (
            label_replace(min by (namespace, network) (rate(bizra_consensus_stalled_seconds_total[30m]) and bizra_consensus_stalled_seconds_total), "cause", "stalled", "", "")
            or
            label_replace(1 - max by (namespace, network) (avg_over_time(up{job="bizra-node"}[30m]) and up), "cause", "down", "", "")
          )
      - record: bizra:unavailable:ratio_rate1h
        expr: |
          max by (namespace, network) (
            label_replace(min by (namespace, network) (rate(bizra_consensus_stalled_seconds_total[1h]) and bizra_consensus_stalled_seconds_total), "cause", "stalled", "", "")
            or
            label_replace(1 - max by (namespace, network) (avg_over_time(up{job="bizra-node"}[1h]) and up), "cause", "down", "", "")
          )
      - record: bizra:unavailable:ratio_rate2h
        expr: |
          max by (namespace, network) (
            label_replace(min by (namespace, network) (rate(bizra_consensus_stalled_seconds_total[2h]) and bizra_consensus_stalled_seconds_total), "cause", "stalled", "", "")
            or
            label_replace(1 - max by (namespace, network) (avg_over_time(up{job="bizra-node"}[2h]) and up), "cause", "down", "", "")
          )
      - record: bizra:unavailable:ratio_rate6h
        expr: |
          max by (namespace, network) (
            label_replace(min by (namespace, network) (rate(bizra_consensus_stalled_seconds_total[6h]) and bizra_consensus_stalled_seconds_total), "cause", "stalled", "", "")
            or
            label_replace(1 - max by (namespace, network) (avg_over_time(up{job="bizra-node"}[6h]) and up), "cause", "down", "", "")
          )
      - record: bizra:unavailable:ratio_rate1d
        expr: avg_over_time(bizra:unavailable:ratio_rate5m[1d])
      - record: bizra:unavailable:ratio_rate3d
        expr: avg_over_time(bizra:unavailable:ratio_rate5m[3d])
      # Dropped transactions count as slow.
      - record: bizra:slow:ratio_rate5m
        expr: |
          1 - sum by (namespace, network) (rate(bizra_transaction_finality_seconds_bucket{le="0.5"}[5m]))
            / (sum by (namespace, network) (rate(bizra_transaction_finality_seconds_count[5m])) + sum by (namespace, network) (rate(bizra_transaction_released_total[5m])) > 0)
      - record: bizra:slow:ratio_rate1h
        expr: |
          1 - sum by (namespace, network) (rate(bizra_transaction_finality_seconds_bucket{le="0.5"}[1h]))
            / (sum by (namespace, network) (rate(bizra_transaction_finality_seconds_count[1h])) + sum by (namespace, network) (rate(bizra_transaction_released_total[1h])) > 0)
      # Use the median, because a node that is catching up executes old blocks at full speed.
      - record: bizra:transactions:rate5m
        expr: quantile by (namespace, network) (0.5, rate(bizra_ledger_receipts_total{outcome="Applied"}[5m]))
      # CPU, memory and volumes of all nodes, at the prices in the group bizra-prices. The result is absent when there
      # are no transactions.
      - record: bizra:transaction_cost:rate5m
        expr: |
          (
            sum by (namespace, network) (rate(process_cpu_seconds_total{job="bizra-node"}[5m])) * scalar(bizra:price:cpu_hour)
            + sum by (namespace, network) (process_resident_memory_bytes{job="bizra-node"}) / 2^30 * scalar(bizra:price:memory_gib_hour)
            + sum by (namespace, network) (bizra_volume_total_bytes) / 2^30 * scalar(bizra:price:storage_gib_hour)
          ) / 3600 / (bizra:transactions:rate5m > 0.01)
  - name: bizra-alerts
    rules:
      - alert: BizraChainUnavailable
        expr: |
          (bizra:unavailable:ratio_rate5m > 0.0072 and bizra:unavailable:ratio_rate1h > 0.0072)
          or
          (bizra:unavailable:ratio_rate30m > 0.003 and bizra:unavailable:ratio_rate6h > 0.003 and bizra:unavailable:ratio_rate5m > 0)
        labels:
          severity: critical
        annotations:
          summary: "Network {{ $labels.network }} is not finalizing blocks"
          description: "The chain was halted {{ $value | humanizePercentage }} of the time. At the rates that trigger this alert, the monthly error budget of 21.6 minutes lasts at most five days."
          runbook_url: docs/runbooks/chain-halted.md
      - alert: BizraChainErrorBudget
        expr: |
          (bizra:unavailable:ratio_rate2h > 0.0015 and bizra:unavailable:ratio_rate1d > 0.0015)
          or
          (bizra:unavailable:ratio_rate6h > 0.0005 and bizra:unavailable:ratio_rate3d > 0.0005)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Network {{ $labels.network }} halts too often"
          description: "The chain was halted {{ $value | humanizePercentage }} of the time. The availability objective of 99.95% allows 0.05%."
          runbook_url: docs/runbooks/chain-halted.md
      - alert: BizraChainNoMargin
        expr: |
          3 * (
            (max by (namespace, network) (bizra_peering_available_power > 0) or sum by (namespace, network) (bizra_power * bizra_ready))
            - max by (namespace, network) (bizra_power)
          )
          <= 2 * max by (namespace, network) (bizra_total_power)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Network {{ $labels.network }} will halt if one more validator fails"
          description: "More than two thirds of the voting power must be in sync. Without the largest validator, the network would have no quorum."
          runbook_url: docs/runbooks/chain-halted.md
      - alert: BizraSlowFinality
        expr: bizra:slow:ratio_rate5m > 0.1 and bizra:slow:ratio_rate1h > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Transactions on network {{ $labels.network }} are slow to finalize"
          description: "{{ $value | humanizePercentage }} of transactions are not finalized within 500 ms. The objective is at most 1%."
          runbook_url: docs/runbooks/slow-finality.md
      - alert: BizraEvidence
        expr: |
          increase(bizra_consensus_evidence_total[1h]) > 0
          or
          bizra_signing_state{state="Refused"} == 1
        labels:
          severity: critical
        annotations:
          summary: "A consensus key on network {{ $labels.network }} is signing in two places"
          description: "{{ $labels.pod }} has seen conflicting votes from one validator, or has detected that its own key is in use elsewhere."
          runbook_url: docs/runbooks/jailed-validator.md
      - alert: BizraNodeNotReady
        expr: bizra_ready == 0 unless on (namespace, pod) bizra_signing_state{state="Fenced"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.pod }} is not ready"
          description: "For 15 minutes, the node has been out of sync or, if it is a validator, unable to vote. The operator repairs faults that a restart can fix."
          runbook_url: docs/runbooks/stuck-node.md
      - alert: BizraMetricsAbsent
        expr: up{job=~"bizra-node|bizra-projection|bizra-gateway"} == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.pod }}"
          description: "Alerts that depend on this pod's metrics cannot fire."
          runbook_url: docs/runbooks/metrics-absent.md
      # Nodes of release 0.1.1 and earlier report only the sizes, which the last term uses.
      - alert: BizraVolumeFilling
        expr: |
          bizra_volume_until_full_seconds < 6 * 3600
          or
          max_over_time(bizra_volume_until_full_seconds[30m]) < 4 * 86400
          or
          (
            bizra_volume_free_bytes / bizra_volume_total_bytes < 0.05
            or
            (bizra_volume_free_bytes / bizra_volume_total_bytes < 0.15 and predict_linear(bizra_volume_free_bytes[6h], 4 * 86400) < 0)
          ) unless bizra_volume_bounded == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The volume of {{ $labels.pod }} is filling up"
          description: "The node will reject transactions when its volume is nearly full. The BizraNode's status.volume shows when. If spec.storage.autoGrow is set, the operator expands the volume up to its limit."
          runbook_url: docs/runbooks/volume-full.md
      - alert: BizraVolumeLow
        expr: bizra_volume_low == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.pod }} rejects transactions because its volume is nearly full"
          description: "The node keeps following the chain until its reserve is used up. Expand the volume or enable pruning."
          runbook_url: docs/runbooks/volume-full.md
      - alert: BizraPruningFailing
        expr: increase(bizra_pruning_failures_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.pod }} cannot prune old blocks"
          description: "The node keeps retrying, and its volume fills in the meantime. Its log has the error."
          runbook_url: docs/runbooks/volume-full.md
      - alert: BizraStorageReadsFailing
        expr: increase(bizra_storage_read_failures_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.pod }} cannot read its database"
          description: "Reads have failed in the last five minutes, and the node's log has the error. Its disk may be failing, or the node may lack memory or file descriptors."
          runbook_url: docs/runbooks/database-corrupt.md
      - alert: BizraCertificateExpiring
        expr: bizra_certificate_not_after_seconds - time() < 7 * 86400 and bizra_certificate_not_after_seconds > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of {{ $labels.pod }} expires within a week"
          description: "The certificate expires in {{ $value | humanizeDuration }}. The operator should have renewed it already, so it is not running or cannot write."
          runbook_url: docs/runbooks/replace-authorities.md
      - alert: BizraSnapshotFailing
        expr: increase(bizra_snapshot_failures_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.pod }} cannot create snapshots"
          description: "A validator without a snapshot does not vote for the end of the epoch. If a third of the voting power is affected, the chain halts at the epoch boundary."
          runbook_url: docs/runbooks/snapshot-failing.md
      - alert: BizraAccountLimitNear
        # Nodes without protocol version 6 report no limit.
        expr: quantile by (namespace, network) (0.5, bizra_ledger_accounts / (bizra_ledger_accounts_max > 0) or bizra_ledger_accounts / 1e7) > 0.8
        labels:
          severity: warning
        annotations:
          summary: "Network {{ $labels.network }} is running out of accounts"
          description: "The ledger is {{ $value | humanizePercentage }} full. At its limit, transfers to new addresses fail."
          runbook_url: docs/runbooks/account-limit.md
      - alert: BizraPeersLost
        expr: bizra_network_connected_peers < 2 / 3 * bizra_network_peers
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.pod }} is connected to too few peers"
          description: "The node is connected to {{ $value }} peers, which is fewer than two thirds of its configured peers."
          runbook_url: docs/runbooks/stuck-node.md
      # The state and the cause are labels, so a change of either restarts the ten minutes.
      - alert: BizraMemberUnavailable
        expr: max by (namespace, network, validator, key, state, cause) (bizra_peering_validator_power{state!="Available"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Validator {{ $labels.validator }} is unavailable to network {{ $labels.network }}"
          description: "Its state is {{ $labels.state }}{{ with $labels.cause }}, with the cause {{ . }}{{ end }}. The quorum cannot count on its voting power of {{ $value }}."
          runbook_url: docs/runbooks/member-unavailable.md
      - alert: BizraMemberLinkBroken
        expr: max by (namespace, network, validator, key, peer, peer_key) (bizra_peering_broken_link)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Validator {{ $labels.validator }} reports no connection to {{ $labels.peer }}"
          description: "Both are available to network {{ $labels.network }}, but maintenance can count on only one of them."
          runbook_url: docs/runbooks/maintenance-blocked.md
      - alert: BizraMaintenanceBlocked
        expr: max by (namespace, network, validator, key) (bizra_peering_blocks_shutdown)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Validator {{ $labels.validator }} blocks the maintenance of network {{ $labels.network }}"
          description: "For 15 minutes, a node has been refused a shutdown reservation because of this validator."
          runbook_url: docs/runbooks/maintenance-blocked.md
      - alert: BizraClockOffset
        expr: max by (namespace, network, validator, key) (abs(bizra_peering_clock_offset_seconds)) > 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The clocks of validator {{ $labels.validator }} and network {{ $labels.network }} differ"
          description: "They are {{ $value }} seconds apart. More than 5 seconds delay votes and can block maintenance."
          runbook_url: docs/runbooks/clock-offset.md
      # It does not wait, because the clock must be corrected before the validators believe it.
      - alert: BizraClockJumped
        expr: max by (namespace, network) (bizra_consensus_clock_jump_seconds) > 3600
        labels:
          severity: critical
        annotations:
          summary: "A clock of network {{ $labels.network }} has jumped ahead"
          description: "It has jumped by {{ $value | humanizeDuration }}. If blocks follow it, their time cannot go back."
          runbook_url: docs/runbooks/clock-offset.md#a-clock-has-jumped
      - alert: BizraBlockTimeAhead
        expr: max by (namespace, network) (bizra_consensus_time_ahead_seconds) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The blocks of network {{ $labels.network }} are dated in the future"
          description: "They are {{ $value | humanizeDuration }} ahead of a node's clock."
          runbook_url: docs/runbooks/clock-offset.md#blocks-are-dated-in-the-future
      - alert: BizraMemberDownloadHigh
        expr: max by (namespace, network, owner) (rate(bizra_member_served_bytes_total[10m])) > 4 * 2^20
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.owner }} keeps downloading from network {{ $labels.network }}"
          description: "One validator serves it {{ $value | humanize1024 }}B per second."
          runbook_url: docs/runbooks/member-traffic.md
      # The minimum ignores a node that is catching up, and the filter one that is stuck.
      - alert: BizraMemberStorageHigh
        expr: min by (namespace, network, owner) (rate(bizra_member_stored_bytes_total[10m]) > 0) > 4 * 2^20
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.owner }} is filling the volumes of network {{ $labels.network }}"
          description: "Every node stores {{ $value | humanize1024 }}B of its batches per second."
          runbook_url: docs/runbooks/member-traffic.md
      # An attacker overdraws again as soon as it can, so the alert covers the moments in between.
      - alert: BizraMemberOverdrawn
        expr: min by (namespace, network, owner) (min_over_time(bizra_member_allowance[10m])) < 0
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.owner }} of network {{ $labels.network }} orders transactions that pay no fee"
          description: "It has used up its allowance, and the other validators refuse its batches."
          runbook_url: docs/runbooks/member-traffic.md
      - alert: BizraUpgradeRequired
        expr: bizra_consensus_newer_protocol_power > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.pod }} runs an older version than other validators"
          description: "Once validators with more than two thirds of the power run the newer version, the next epoch uses a protocol version that this node does not support, and the node exits."
          runbook_url: docs/runbooks/stopped-rollout.md
      - alert: BizraProjectionBehind
        expr: bizra_projection_lag_seconds > 60
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The read model of {{ $labels.pod }} is behind the chain"
          description: "The read model is {{ $value | humanizeDuration }} behind, so queries return stale data."
          runbook_url: docs/runbooks/projection-behind.md
      - alert: BizraProjectionDiffers
        expr: increase(bizra_projection_differing_total[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "The read model of {{ $labels.pod }} differs from the chain"
          description: "Accounts in the read model differ from those that a node reports at the same height."
          runbook_url: docs/runbooks/projection-behind.md
      - alert: BizraBackupBehind
        # The nodes' own metric covers a network for which no operator reports.
        expr: |
          (
            min by (namespace, network, url) (bizra_operator_backup_age_seconds)
            or on (namespace, network) max by (namespace, network) (bizra_backup_lag_seconds)
          ) > 120
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The backup of {{ $labels.network }} is behind the chain"
          description: "A restore{{ with $labels.url }} from {{ . }}{{ end }} would lose the last {{ $value | humanizeDuration }} of blocks."
          runbook_url: docs/runbooks/backup-behind.md
      - alert: BizraGatewayFailing
        expr: |
          sum by (namespace, network) (rate(envoy_http_downstream_rq_xx{job="bizra-gateway",envoy_http_conn_manager_prefix="edge",envoy_response_code_class="5"}[5m]))
          > 0.05 * sum by (namespace, network) (rate(envoy_http_downstream_rq_xx{job="bizra-gateway",envoy_http_conn_manager_prefix="edge"}[5m]))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The gateway of {{ $labels.network }} fails more than 5% of requests"
          description: "Clients receive status 500 or above, because nodes are unavailable or do not respond in time."
          runbook_url: docs/runbooks/gateway.md
      - alert: BizraGatewayKeysUnavailable
        expr: increase(envoy_http_jwt_authn_jwks_fetch_failed{job="bizra-gateway"}[2m]) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Gateway {{ $labels.pod }} cannot fetch the keys of its token issuer"
          description: "The gateway rejects every token that needs these keys."
          runbook_url: docs/runbooks/gateway.md
      - alert: BizraGatewayLimitsUnshared
        expr: increase(envoy_cluster_ratelimit_failure_mode_allowed{job="bizra-gateway"}[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Gateway {{ $labels.pod }} cannot reach the shared rate-limit counters"
          description: "Each gateway pod enforces the limit separately, so clients can exceed it."
          runbook_url: docs/runbooks/gateway.md
      - alert: BizraQuorumLost
        expr: bizra_operator_trouble{condition="QuorumSafe"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Network {{ $labels.name }} has lost its quorum"
          description: "The operator reports that validators with a third of the voting power or more cannot vote."
          runbook_url: docs/runbooks/chain-halted.md
      - alert: BizraStalled
        # Without the reason, because each change of a label would restart the five minutes.
        expr: max by (namespace, kind, name) (bizra_operator_trouble{condition="Stalled"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }} is stalled"
          description: "The operator makes no progress toward the spec. The object's Stalled condition names the cause."
          runbook_url: docs/runbooks/stalled.md
      - alert: BizraTrouble
        expr: bizra_operator_trouble{condition!="QuorumSafe"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }} needs attention: {{ $labels.reason }}"
          description: "The message of the object's {{ $labels.condition }} condition explains what to do."
          runbook_url: docs/reference/conditions.md
      - alert: BizraOperatorAbsent
        expr: absent(bizra_operator_leader == 1)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "No BIZRA operator replica is the leader"
          description: "The chain continues to run, but repairs, spec changes and certificate renewals wait until a replica becomes the leader."
          runbook_url: docs/runbooks/metrics-absent.md
