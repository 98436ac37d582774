# promtool test rules packaging/monitoring/alerts-test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a healthy node alerts nobody
    interval: 1m
    input_series:
      - series: 'up{job="node", instance="a:3620"}'
        values: '1x120'
      - series: 'app_start_time_secs{job="node", instance="a:3620"}'
        values: '1700000000x120'
      - series: 'app_monitoring_readyz{cluster_peer="calm-fox"}'
        values: '1x120'
      - series: 'core_tracker_failed_duties_total{duty="attester"}'
        values: '3x120'
      - series: 'phalanx_ledger_behind_total'
        values: '0x120'
      - series: 'phalanx_runs_twice'
        values: '0x120'
    promql_expr_test:
      - expr: ALERTS
        eval_time: 90m
        exp_samples: []

  - name: a node that cannot perform its duties alerts after five minutes
    interval: 1m
    input_series:
      - series: 'app_monitoring_readyz{cluster_peer="calm-fox"}'
        values: '1x9 2x20'
    alert_rule_test:
      - eval_time: 14m
        alertname: PhalanxNotReady
        exp_alerts: []
      - eval_time: 16m
        alertname: PhalanxNotReady
        exp_alerts:
          - exp_labels: {severity: critical, cluster_peer: calm-fox}
            exp_annotations:
              summary: "calm-fox cannot perform its duties (readiness code 2)"
              description: "Run phalanx status, or check the node's /readyz endpoint for the reason."

  - name: a node that is gone alerts, another program does not
    interval: 1m
    input_series:
      - series: 'up{job="node", instance="a:3620"}'
        values: '1x10 0x30'
      - series: 'app_start_time_secs{job="node", instance="a:3620"}'
        values: '1700000000x10 stale'
      - series: 'up{job="other", instance="b:9100"}'
        values: '0x40'
    alert_rule_test:
      - eval_time: 30m
        alertname: PhalanxDown
        exp_alerts:
          - exp_labels: {severity: critical, job: node, instance: "a:3620"}
            exp_annotations:
              summary: "The node at a:3620 is not responding"
              description: "The validators keep working as long as fewer than a third of the nodes are down. Check the node's log."

  - name: the first missed duty of a kind alerts, although its counter begins with it
    interval: 1m
    input_series:
      - series: 'core_tracker_failed_duties_total{cluster_peer="calm-fox", duty="proposer"}'
        values: '_x30 1x200'
    alert_rule_test:
      - eval_time: 20m
        alertname: PhalanxDutyMissed
        exp_alerts: []
      - eval_time: 40m
        alertname: PhalanxDutyMissed
        exp_alerts:
          - exp_labels: {severity: warning, cluster_peer: calm-fox, duty: proposer}
            exp_annotations:
              summary: "calm-fox missed a duty (proposer)"
              description: "Check the node's log or dashboard for the reason and the fix."
      - eval_time: 120m
        alertname: PhalanxDutyMissed
        exp_alerts: []

  - name: a split alerts at once, the cluster's clients after a while, and a client that can only stop the cluster never
    interval: 1m
    input_series:
      - series: 'phalanx_beacon_nodes_split{cluster_peer="calm-fox"}'
        values: '0x9 1x20'
      - series: 'phalanx_client_exposure{cluster_peer="calm-fox"}'
        values: '2x30'
      - series: 'phalanx_client_exposure{cluster_peer="bold-owl"}'
        values: '1x30'
      - series: 'phalanx_second_client_missing{cluster_peer="calm-fox"}'
        values: '1x30'
    alert_rule_test:
      - eval_time: 10m
        alertname: PhalanxBeaconNodesSplit
        exp_alerts:
          - exp_labels: {severity: critical, cluster_peer: calm-fox}
            exp_annotations:
              summary: "calm-fox has detected a chain split"
              description: "Run phalanx status to see who is on which side. Read docs/operate/chain-splits.md before changing anything."
      - eval_time: 16m
        alertname: PhalanxWrongForkPossible
        exp_alerts:
          - exp_labels: {severity: warning, cluster_peer: calm-fox}
            exp_annotations:
              summary: "A single client bug could lock the cluster of calm-fox onto an invalid fork"
              description: "Run phalanx check to see which client, and which operator should switch."
      - eval_time: 6m
        alertname: PhalanxSecondClientMissing
        exp_alerts:
          - exp_labels: {severity: critical, cluster_peer: calm-fox}
            exp_annotations:
              summary: "The cluster of calm-fox does not have the client diversity that the two-client rule requires"
              description: "Nodes with that rule will not approve any attestation. Run phalanx status to see which."

  - name: a beacon node alerts after five minutes of any trouble, an idle spare does not
    interval: 1m
    input_series:
      - series: 'phalanx_beacon_node_condition{cluster_peer="calm-fox", position="0", role="main", condition="behind"}'
        values: '1x2 0x10'
      - series: 'phalanx_beacon_node_condition{cluster_peer="calm-fox", position="0", role="main", condition="down"}'
        values: '0x2 1x10'
      - series: 'phalanx_beacon_node_condition{cluster_peer="calm-fox", position="1", role="spare", condition="idle"}'
        values: '1x13'
    alert_rule_test:
      - eval_time: 4m
        alertname: PhalanxBeaconNodeUnhealthy
        exp_alerts: []
      - eval_time: 6m
        alertname: PhalanxBeaconNodeUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, cluster_peer: calm-fox, position: "0", role: main}
            exp_annotations:
              summary: "Beacon node 0 (main) of calm-fox is unhealthy"
              description: "Run phalanx status to see what is wrong and how to fix it."

  - name: a lasting loss and an orphaned block alert
    interval: 1m
    input_series:
      - series: 'phalanx_losing{cluster_peer="calm-fox", what="sync_messages"}'
        values: '0x4 1x5 0x5'
      - series: 'core_tracker_inclusion_missed_total{cluster_peer="calm-fox", duty="proposer"}'
        values: '0x4 1x10'
    alert_rule_test:
      - eval_time: 7m
        alertname: PhalanxLosing
        exp_alerts:
          - exp_labels: {severity: warning, cluster_peer: calm-fox, what: sync_messages}
            exp_annotations:
              summary: "calm-fox is losing sync_messages"
              description: "Run phalanx status to see the cause and the fix."
      - eval_time: 13m
        alertname: PhalanxLosing
        exp_alerts: []
      - eval_time: 7m
        alertname: PhalanxBlockOrphaned
        exp_alerts:
          - exp_labels: {severity: warning, cluster_peer: calm-fox, duty: proposer}
            exp_annotations:
              summary: "A block proposed by calm-fox was orphaned"
              description: "The dashboard's timing details show whether it was published late."

  - name: lost money and overdue tasks alert, and small losses do not
    interval: 1m
    input_series:
      - series: 'phalanx_attestations_due{cluster_name="pool", cluster_peer="calm-fox", period="24h"}'
        values: '225x200'
      - series: 'phalanx_attestations_included{cluster_name="pool", cluster_peer="calm-fox", period="24h"}'
        values: '220x100 200x99'
      - series: 'phalanx_attestations_due{cluster_name="pool", cluster_peer="calm-fox", period="7d"}'
        values: '1575x200'
      - series: 'phalanx_rewards_possible_gwei{cluster_name="pool", cluster_peer="calm-fox", period="7d"}'
        values: '1000x200'
      - series: 'phalanx_rewards_earned_gwei{cluster_name="pool", cluster_peer="calm-fox", period="7d"}'
        values: '970x100 800x99'
      - series: 'phalanx_fees_gwei{cluster_name="pool", cluster_peer="calm-fox", period="7d", kind="lost"}'
        values: '500x50 0x120 700x28'
      - series: 'phalanx_approvals_pending{cluster_name="pool", cluster_peer="calm-fox"}'
        values: '0x100 1x99'
      - series: 'phalanx_backup_due{cluster_name="pool", cluster_peer="calm-fox"}'
        values: '0x100 1x99'
      - series: 'phalanx_fork_readiness{cluster_name="pool", cluster_peer="calm-fox", fork="gloas", readiness="untested"}'
        values: '1x100 0x99'
      - series: 'phalanx_fork_readiness{cluster_name="pool", cluster_peer="calm-fox", fork="gloas", readiness="not_ready"}'
        values: '0x100 1x99'
    promql_expr_test:
      - expr: ALERTS
        eval_time: 90m
        exp_samples: []
      - expr: ALERTS
        eval_time: 190m
        exp_samples:
          - labels: 'ALERTS{alertname="PhalanxAttestationsNotIncluded", alertstate="firing", severity="warning", cluster_name="pool", cluster_peer="calm-fox", period="24h"}'
            value: 1
          - labels: 'ALERTS{alertname="PhalanxRewardsLow", alertstate="firing", severity="warning", cluster_name="pool", cluster_peer="calm-fox", period="7d"}'
            value: 1
          - labels: 'ALERTS{alertname="PhalanxFeesLost", alertstate="firing", severity="warning", cluster_name="pool", cluster_peer="calm-fox", period="7d", kind="lost"}'
            value: 1
          - labels: 'ALERTS{alertname="PhalanxApprovalPending", alertstate="firing", severity="info", cluster_name="pool", cluster_peer="calm-fox"}'
            value: 1
          - labels: 'ALERTS{alertname="PhalanxBackupDue", alertstate="firing", severity="warning", cluster_name="pool", cluster_peer="calm-fox"}'
            value: 1
          - labels: 'ALERTS{alertname="PhalanxNotReadyForFork", alertstate="firing", severity="warning", cluster_name="pool", cluster_peer="calm-fox", fork="gloas", readiness="not_ready"}'
            value: 1
