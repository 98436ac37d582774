# Alerts for Prometheus. They need no settings: each concerns every node that is scraped.
#
# A counter with labels appears with its first event, which `increase` does not see. Hence `unless … offset`.
groups:
  - name: phalanx
    rules:
      - alert: PhalanxNotReady
        expr: app_monitoring_readyz != 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster_peer }} cannot perform its duties (readiness code {{ $value }})"
          description: "Run phalanx status, or check the node's /readyz endpoint for the reason."

      - alert: PhalanxNoBeaconNode
        # It comes before its consequences, which alertmanager.yml then holds back.
        expr: app_monitoring_readyz == 2 or app_monitoring_readyz == 3 or app_monitoring_readyz == 7 or app_monitoring_readyz == 8
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster_peer }} has no working beacon node"
          description: "Run phalanx status to see what is wrong with the beacon nodes and how to fix it."

      - alert: PhalanxDown
        expr: up == 0 and on (job, instance) last_over_time(app_start_time_secs[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The node at {{ $labels.instance }} is not responding"
          description: "The validators keep working as long as fewer than a third of the nodes are down. Check the node's log."

      - alert: PhalanxValidatorSlashed
        expr: phalanx_validators_slashed > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} validators of {{ $labels.cluster_peer }} have been slashed"
          description: "The node has stopped signing for them."

      - alert: PhalanxRunsTwice
        expr: phalanx_runs_twice != 0
        labels: {severity: critical}
        annotations:
          summary: "A second node is running with the identity key of {{ $labels.cluster_peer }}"
          description: "Stop one of them."

      - alert: PhalanxPeerRunsTwice
        expr: phalanx_peer_runs_twice == 1
        labels: {severity: warning}
        annotations:
          summary: "Two nodes are running with the identity key of {{ $labels.peer }}"
          description: "Ask that operator to stop one of them."

      - alert: PhalanxSigningWithheld
        expr: phalanx_signing_withheld == 1
        # After a start among nodes of other software it may last an epoch.
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster_peer }} is not attesting"
          description: "Run phalanx status, or check the node's /readyz endpoint for the reason."

      - alert: PhalanxLedgerBehind
        expr: >-
          increase(phalanx_ledger_behind_total[1h]) > 0
          or (phalanx_ledger_behind_total > 0 unless phalanx_ledger_behind_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster_peer }} was started with an outdated slashing protection database"
          description: "Its peers had seen newer signatures, which the node has now recorded. Find out why the database was outdated."

      - alert: PhalanxDutyMissed
        expr: >-
          increase(core_tracker_failed_duties_total[1h]) > 0
          or (core_tracker_failed_duties_total > 0 unless core_tracker_failed_duties_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster_peer }} missed a duty ({{ $labels.duty }})"
          description: "Check the node's log or dashboard for the reason and the fix."

      - alert: PhalanxLosing
        expr: phalanx_losing == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster_peer }} is losing {{ $labels.what }}"
          description: "Run phalanx status to see the cause and the fix."

      - alert: PhalanxBlockOrphaned
        expr: increase(core_tracker_inclusion_missed_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A block proposed by {{ $labels.cluster_peer }} was orphaned"
          description: "The dashboard's timing details show whether it was published late."

      - alert: PhalanxPeerUnreachable
        expr: p2p_ping_success == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster_peer }} cannot reach {{ $labels.peer }}"
          description: "The cluster will miss duties once a third of its nodes are down. Contact that node's operator."

      - alert: PhalanxLedgerRefuses
        expr: increase(phalanx_ledger_refusals_total[30m]) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Slashing protection on {{ $labels.cluster_peer }} keeps blocking signatures ({{ $labels.reason }})"
          description: "This is harmless after a restart or a late message. If it continues, check the log (topic=ledger)."

      - alert: PhalanxFalseTestimony
        expr: >-
          increase(phalanx_false_testimonies_total[1h]) > 0
          or (phalanx_false_testimonies_total > 0 unless phalanx_false_testimonies_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} reports signatures that {{ $labels.cluster_peer }} cannot have made"
          description: "That peer is faulty, or its clock is ahead."

      - alert: PhalanxBeaconNodesSplit
        # The node has already waited two slots.
        expr: phalanx_beacon_nodes_split == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster_peer }} has detected a chain split"
          description: "Run phalanx status to see who is on which side. Read docs/operate/chain-splits.md before changing anything."

      - alert: PhalanxWrongForkPossible
        expr: phalanx_client_exposure == 2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A single client bug could lock the cluster of {{ $labels.cluster_peer }} onto an invalid fork"
          description: "Run phalanx check to see which client, and which operator should switch."

      - alert: PhalanxSecondClientMissing
        expr: phalanx_second_client_missing == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The cluster of {{ $labels.cluster_peer }} does not have the client diversity that the two-client rule requires"
          description: "Nodes with that rule will not approve any attestation. Run phalanx status to see which."

      - alert: PhalanxBeaconNodeUnhealthy
        # The sum keeps the alert going when one trouble replaces another.
        expr: sum without (condition) (phalanx_beacon_node_condition{condition!~"healthy|idle"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Beacon node {{ $labels.position }} ({{ $labels.role }}) of {{ $labels.cluster_peer }} is unhealthy"
          description: "Run phalanx status to see what is wrong and how to fix it."

      - alert: PhalanxAttestationsNotIncluded
        # With one validator, that is more than 11 of a day's 225. An hour of data is too little.
        expr: >-
          phalanx_attestations_included{period="24h"} / phalanx_attestations_due{period="24h"} < 0.95
          and phalanx_attestations_due{period="24h"} >= 100
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the last day's attestations of {{ $labels.cluster_name }} were included"
          description: "Run phalanx report to see the causes."

      - alert: PhalanxRewardsLow
        expr: >-
          phalanx_rewards_earned_gwei{period="7d"} / phalanx_rewards_possible_gwei{period="7d"} < 0.9
          and phalanx_attestations_due{period="7d"} >= 1000
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster_name }} earned {{ $value | humanizePercentage }} of its possible rewards in 7 days"
          description: "Run phalanx report to see the causes."

      - alert: PhalanxFeesLost
        # The sum also falls, when a day leaves the period.
        expr: delta(phalanx_fees_gwei{period="7d", kind="lost"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A block of {{ $labels.cluster_name }} underpaid the fee recipient"
          description: "Run phalanx report to see the block and its builder."

      - alert: PhalanxApprovalPending
        expr: phalanx_approvals_pending > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "A suggested change needs the approval of {{ $labels.cluster_peer }}"
          description: "Review it with phalanx approve."

      - alert: PhalanxBackupDue
        expr: phalanx_backup_due == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster_peer }} needs a new backup"
          description: "Run phalanx backup."

      - alert: PhalanxNotReadyForFork
        expr: phalanx_fork_readiness{readiness="not_ready"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.cluster_peer }} is not ready for the {{ $labels.fork }} fork"
          description: "Run phalanx check to see what is missing."
