# Tests of ../alerts.yaml: promtool test rules alerts_test.yaml
rule_files: [../alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a node with a fixed address goes down, and the job has another name
    interval: 1m
    input_series:
      - {series: 'up{job="kafka",instance="a:9292"}', values: 1x10 0x20}
      - {series: 'up{job="kafka",instance="b:9292"}', values: 1x30}
      - {series: 'up{job="other",instance="c:80"}', values: 0x30}
      - {series: 'chronik_build_info{job="kafka",instance="a:9292",version="1"}', values: 1x10 stale}
      - {series: 'chronik_build_info{job="kafka",instance="b:9292",version="1"}', values: 1x30}
    alert_rule_test:
      - {eval_time: 9m, alertname: ChronikNodeDown}
      - eval_time: 13m
        alertname: ChronikNodeDown
        exp_alerts:
          - exp_labels: {severity: critical, job: kafka, instance: "a:9292"}
            exp_annotations:
              summary: "a:9292 does not answer"
              action: "Start the node again, see docs/operate/runbooks.md#common-failures. 'chronik status' shows the others."

  - name: a node of the job "chronik" that never answered
    interval: 1m
    input_series:
      - {series: 'up{job="chronik",instance="a:9292"}', values: 0x10}
    alert_rule_test:
      - eval_time: 5m
        alertname: ChronikNodeDown
        exp_alerts:
          - exp_labels: {severity: critical, job: chronik, instance: "a:9292"}
            exp_annotations:
              summary: "a:9292 does not answer"
              action: "Start the node again, see docs/operate/runbooks.md#common-failures. 'chronik status' shows the others."

  - name: a pod is lost, and is no target any more
    interval: 1m
    input_series:
      - {series: 'up{job="kubernetes-pods",namespace="east",instance="10.0.0.1:9292"}', values: 1x30}
      - {series: 'up{job="kubernetes-pods",namespace="east",instance="10.0.0.3:9292"}', values: 1x10 stale}
      - {series: 'chronik_build_info{job="kubernetes-pods",namespace="east",instance="10.0.0.3:9292"}', values: 1x10 stale}
      - {series: 'chronik_transport_peer_up{job="kubernetes-pods",namespace="east",instance="10.0.0.1:9292",peer="2"}', values: 1x30}
      - {series: 'chronik_transport_peer_up{job="kubernetes-pods",namespace="east",instance="10.0.0.1:9292",peer="3"}', values: 1x10 0x20}
      - {series: 'chronik_transport_peer_up{job="kubernetes-pods",namespace="east",instance="10.0.0.2:9292",peer="3"}', values: 1x10 0x20}
      # Another cluster, in which one node cannot reach another.
      - {series: 'chronik_transport_peer_up{job="kubernetes-pods",namespace="west",instance="10.0.1.1:9292",peer="3"}', values: 1x30}
      - {series: 'chronik_transport_peer_up{job="kubernetes-pods",namespace="west",instance="10.0.1.2:9292",peer="3"}', values: 0x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: ChronikNodeDown}
      - eval_time: 13m
        alertname: ChronikNodeDown
        exp_alerts:
          - exp_labels: {severity: critical, job: kubernetes-pods, namespace: east, peer: "3"}
            exp_annotations:
              summary: "Node 3 does not answer"
              action: "Start the node again, see docs/operate/runbooks.md#common-failures. 'chronik status' shows the others."

  - name: no node is scraped
    interval: 1m
    input_series:
      - {series: 'up{job="other",instance="c:80"}', values: 1x30}
      - {series: 'chronik_build_info{job="x",instance="a:9292"}', values: 1x10 stale}
    alert_rule_test:
      - {eval_time: 10m, alertname: ChronikNotMonitored}
      - eval_time: 20m
        alertname: ChronikNotMonitored
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Prometheus gets no metrics of Chronik: all nodes are down, or it does not scrape their admin addresses"
              action: "'chronik status' shows whether the nodes run, see docs/operate/monitoring.md#metrics-and-alerts"

  - name: corruption that was found at the start, before the first scrape, and corruption that is found later
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="x",instance="new:1"}', values: 600x200}
      - {series: 'chronik_broker_damage_total{job="x",instance="new:1",dir="/data",kind="log"}', values: _x10 1x190}
      - {series: 'process_start_time_seconds{job="x",instance="old:1"}', values: 0x200}
      - {series: 'chronik_broker_damage_total{job="x",instance="old:1",dir="/data",kind="scrub"}', values: 0x99 1x100}
      - {series: 'chronik_broker_damage_total{job="x",instance="old:1",dir="/data",kind="read"}', values: 0x200}
    alert_rule_test:
      - eval_time: 15m
        alertname: ChronikReplicaQuarantined
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "new:1", dir: /data, kind: log}
            exp_annotations:
              summary: "new:1 found corrupt data (log) in /data and replaces the replica"
              action: "Check that disk: 'chronik status' and the node's log name the error. 'chronik verify TOPIC' compares the replicas."
      - {eval_time: 80m, alertname: ChronikReplicaQuarantined}
      - {eval_time: 90m, alertname: ChronikRecordsDamaged}
      - eval_time: 110m
        alertname: ChronikRecordsDamaged
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "old:1", dir: /data, kind: scrub}
            exp_annotations:
              summary: "old:1 found corrupt records in /data and repairs them"
              action: "Check that disk: 'chronik status' and the node's log name the file. 'chronik verify TOPIC' compares the replicas."
      - {eval_time: 170m, alertname: ChronikRecordsDamaged}

  - name: certificates
    interval: 1m
    input_series:
      - {series: 'chronik_broker_certificate_expiry_timestamp_seconds{job="x",instance="a:1",setting="tls.cert"}', values: 2592600x90} # 30 days and 10 minutes
      - {series: 'chronik_broker_certificate_expiry_timestamp_seconds{job="x",instance="b:1",setting="tls.cert"}', values: 31536000x90}
      - {series: 'chronik_broker_certificate_problem{job="x",instance="a:1",setting="tls.ca"}', values: 0x19 1x70}
    alert_rule_test:
      - {eval_time: 65m, alertname: ChronikCertificateExpires}
      - eval_time: 75m
        alertname: ChronikCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "a:1", setting: tls.cert}
            exp_annotations:
              summary: "The certificate in tls.cert of a:1 expires in 29d 22h 55m 0s"
              action: "Replace it with 'chronik cert node' before that, see docs/operate/security.md#rotate-certificates"
      - {eval_time: 25m, alertname: ChronikCertificateProblem}
      - eval_time: 35m
        alertname: ChronikCertificateProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "a:1", setting: tls.ca}
            exp_annotations:
              summary: "The certificate or CA in tls.ca of a:1 cannot be used, or expires soon"
              action: "The node's log has the reason. 'chronik cert describe' shows the files, see docs/operate/security.md#rotate-certificates"

  - name: a program with a wrong password, and a person who types one
    interval: 1m
    input_series:
      - {series: 'chronik_auth_logins_total{job="x",instance="a:1",mechanism="PLAIN",result="failed"}', values: 0+6x60}
      - {series: 'chronik_auth_logins_total{job="x",instance="a:1",mechanism="PLAIN",result="ok"}', values: 0+100x60}
      - {series: 'chronik_auth_logins_total{job="x",instance="b:1",mechanism="PLAIN",result="failed"}', values: 0x20 5x40}
    alert_rule_test:
      - eval_time: 30m
        alertname: ChronikLoginsFail
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "a:1"}
            exp_annotations:
              summary: "60 authentications failed at a:1 in 10 minutes"
              action: "The node's log names the users and their addresses. 'chronik user password' sets a new password, see docs/operate/security.md#users-and-acls"

  - name: a group that stands still, one that catches up, and one that is busy
    interval: 1m
    input_series:
      - {series: 'chronik_group_consumer_lag_records{job="x",instance="a:1",group="stuck",topic="t",partition="0"}', values: 8000+10x60}
      - {series: 'chronik_group_consumer_lag_records{job="x",instance="b:1",group="stuck",topic="t",partition="1"}', values: 8000x60}
      - {series: 'chronik_group_consumer_lag_records{job="x",instance="a:1",group="back",topic="t",partition="0"}', values: 900000-1000x60}
      - {series: 'chronik_group_consumer_lag_records{job="x",instance="a:1",group="busy",topic="t",partition="0"}', values: 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000 200 50000}
    alert_rule_test:
      - eval_time: 25m
        alertname: ChronikConsumersLag
        exp_alerts:
          - exp_labels: {severity: warning, job: x, group: stuck, topic: t}
            exp_annotations:
              summary: "The consumer group stuck lacks 16.1k records of t and does not catch up"
              action: "'chronik group describe stuck' shows its members. Start more consumers, or delete a group that is not used."

  - name: a steady lag does not count twice after the coordinator has moved
    interval: 1m
    input_series:
      - {series: 'chronik_group_consumer_lag_records{job="x",instance="a:1",group="g",topic="t",partition="0"}', values: 6000x20 stale}
      - {series: 'chronik_group_consumer_lag_records{job="x",instance="b:1",group="g",topic="t",partition="0"}', values: _x20 6000x40}
    alert_rule_test:
      - {eval_time: 30m, alertname: ChronikConsumersLag, exp_alerts: []}

  - name: a group is late although its coordinator moves, and a short delay is no alert
    interval: 1m
    input_series:
      - {series: 'chronik_group_consumer_lag_seconds{job="x",instance="a:1",group="stuck",topic="t"}', values: 0+60x18 stale}
      - {series: 'chronik_group_consumer_lag_seconds{job="x",instance="b:1",group="stuck",topic="t"}', values: _x20 1200+60x10}
      - {series: 'chronik_group_consumer_lag_seconds{job="x",instance="a:1",group="steady",topic="t"}', values: 600x30}
      - {series: 'chronik_group_consumer_lag_seconds{job="x",instance="a:1",group="reset",topic="t"}', values: 0x19 90000x10}
    alert_rule_test:
      - eval_time: 22m
        alertname: ChronikConsumersAreLate
        exp_alerts:
          - exp_labels: {severity: warning, job: x, group: stuck, topic: t}
            exp_annotations:
              summary: "A record of t has waited 22m 0s for the group stuck"
              action: "'chronik group describe stuck' shows the partitions, see docs/operate/runbooks.md#a-group-falls-behind"

  - name: an alert about all nodes names its cluster
    interval: 1m
    input_series:
      - {series: 'chronik_txn_hanging{job="x",namespace="n",instance="a:1"}', values: 2x10}
    alert_rule_test:
      - eval_time: 5m
        alertname: ChronikTransactionHangs
        exp_alerts:
          - exp_labels: {severity: warning, job: x, namespace: "n"}
            exp_annotations:
              summary: "2 transactions should have ended: consumers with read_committed wait for them"
              action: "'chronik status' names them, see docs/operate/runbooks.md#a-transaction-hangs"

  - name: dead letters that are blocked for a moment, and then for long
    interval: 1m
    input_series:
      - {series: 'chronik_share_blocked_dead_letters{job="x",instance="a:1"}', values: 0 4 0x3 9x10}
    alert_rule_test:
      - eval_time: 1m
        alertname: ChronikDeadLettersBlocked
        exp_alerts: []
      - eval_time: 10m
        alertname: ChronikDeadLettersBlocked
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "a:1"}
            exp_annotations:
              summary: "a:1 cannot write the dead-letter records of a share group, and its queue will stop"
              action: "'chronik status' shows the group, the cause and the remedy."

  - name: a queue with an old job whose coordinator moves, and one that meets an old record for a moment
    interval: 1m
    input_series:
      - {series: 'chronik_share_oldest_job_seconds{job="x",instance="a:1",group="stuck",topic="t"}', values: 3600+60x7 stale}
      - {series: 'chronik_share_oldest_job_seconds{job="x",instance="b:1",group="stuck",topic="t"}', values: _x8 4080+60x5}
      - {series: 'chronik_share_oldest_job_seconds{job="x",instance="a:1",group="busy",topic="t"}', values: 900x8 90000x2}
    alert_rule_test:
      - eval_time: 10m
        alertname: ChronikJobsAreOld
        exp_alerts:
          - exp_labels: {severity: warning, job: x, group: stuck, topic: t}
            exp_annotations:
              summary: "The oldest record of the share group stuck in t is 1h 10m 0s old"
              action: "'chronik group describe stuck' shows who has it. Restart a worker that hangs, start more workers, or delete a group that is not used."

  - name: a mirror that lags for a moment, one that has stopped, and a forgotten producer
    interval: 1m
    input_series:
      - {series: 'chronik_mirror_lag_seconds{job="x",instance="a:1",mirror="old"}', values: 0x5 400 0x54}
      - {series: 'chronik_mirror_stopped_partitions{job="x",instance="a:1",mirror="old",reason="deleted"}', values: 0x10 3x50}
      - {series: 'chronik_mirror_stopped_partitions{job="x",instance="a:1",mirror="old",reason="damaged"}', values: 0x60}
      - {series: 'chronik_mirror_late_records_total{job="x",instance="a:1",mirror="old"}', values: 0x20 7x40}
      - {series: 'chronik_mirror_way_back_lag_seconds{job="x",instance="a:1",mirror="old"}', values: 0x10 90x50}
      - {series: 'chronik_mirror_offsets_stalled_seconds{job="x",instance="a:1",mirror="old",direction="to_source"}', values: 0x10 60+60x50}
      - {series: 'chronik_mirror_offsets_stalled_seconds{job="x",instance="a:1",mirror="old",direction="from_source"}', values: 5x60}
    alert_rule_test:
      - eval_time: 25m
        alertname: ChronikMirrorOffsetsStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: x, mirror: old, direction: to_source}
            exp_annotations:
              summary: "Offsets of consumer groups do not reach the other side of the mirror old"
              action: "'chronik mirror status' names the partition or the group. A failover would repeat many records."
      - eval_time: 25m
        alertname: ChronikWayBackBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: x, mirror: old}
            exp_annotations:
              summary: "The source of the mirror old lacks new records, so a revert would be slow or impossible"
              action: "'chronik mirror status' shows the reason."
      - eval_time: 25m
        alertname: ChronikMirrorBehind
        exp_alerts: []
      - eval_time: 25m
        alertname: ChronikMirrorStopped
        exp_alerts:
          - exp_labels: {severity: warning, job: x, mirror: old, reason: deleted}
            exp_annotations:
              summary: "The mirror old has stopped some partitions: deleted"
              action: "'chronik mirror status' shows the topics, and the next commands."
      - eval_time: 25m
        alertname: ChronikMirrorLateWrites
        exp_alerts:
          - exp_labels: {severity: warning, job: x, mirror: old}
            exp_annotations:
              summary: "The source of the mirror old gets writes after the cutover of their topics"
              action: "Move that producer. 'chronik mirror status' shows how to read its records."
      - eval_time: 45m
        alertname: ChronikMirrorLateWrites
        exp_alerts: []

  # A lasting overload or standstill fires, and a short one does not.
  - interval: 1m
    input_series:
      - series: 'chronik_raftgroup_leaderless_replicas{job="x", instance="a:1"}'
        values: 7x30
      - series: 'chronik_raftgroup_leaderless_replicas{job="x", instance="b:1"}'
        values: 0x22 7 7 7 0x5
      - series: 'chronik_broker_late_seconds{job="x", instance="a:1"}'
        values: 0.3x30
      - series: 'chronik_broker_late_seconds{job="x", instance="b:1"}'
        values: 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1
      - series: 'chronik_broker_return_stalled_seconds{job="x", instance="a:1"}'
        values: 0+60x30
      - series: 'chronik_broker_return_stalled_seconds{job="x", instance="b:1"}'
        values: 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60 0 60
    alert_rule_test:
      - eval_time: 25m
        alertname: ChronikNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: x, instance: "a:1"}
            exp_annotations:
              summary: "7 replicas of a:1 know no leader"
              action: "'chronik health' shows the reason. If elections wait, see docs/operate/runbooks.md#the-cluster-is-overloaded"
      - eval_time: 25m
        alertname: ChronikNodeOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "a:1"}
            exp_annotations:
              summary: "a:1 is short of CPU"
              action: "Give it more CPUs, or less work. Do not restart it, see docs/operate/runbooks.md#the-cluster-is-overloaded"
      - eval_time: 25m
        alertname: ChronikReturnStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "a:1"}
            exp_annotations:
              summary: "a:1 has replicas to catch up, and makes no progress"
              action: "'chronik status' and the node's log show the reason, see docs/operate/runbooks.md#watch-a-node-rejoin"

  - interval: 1m
    input_series:
      - series: 'chronik_broker_job_failing_seconds{job="x", instance="a:1", name="scrub"}'
        values: 0+60x12
      - series: 'chronik_broker_job_failing_seconds{job="x", instance="b:1", name="scrub"}'
        values: 0x6 0+60x5
    alert_rule_test:
      - eval_time: 12m
        alertname: ChronikBackgroundJobFails
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "a:1", name: scrub}
            exp_annotations:
              summary: "The background job scrub keeps failing on a:1"
              action: "'chronik health' shows the cause, see docs/operate/runbooks.md#a-background-job-fails"

  - name: a backfill, with a short and a long stop of another node, and a cluster of older nodes
    interval: 1m
    input_series:
      - series: 'chronik_broker_incomplete_replicas{job="x", instance="c:1"}'
        values: 96x40 0x5
      - series: 'chronik_broker_missing_bytes{job="x", instance="c:1"}'
        values: 8200000000x40 0x5
      - series: 'chronik_raftgroup_under_replicated{job="x", instance="a:1"}'
        values: 96x40 0x5
      - series: 'chronik_raftgroup_only_incomplete{job="x", instance="a:1"}'
        values: 96x12 0x2 96x4 0x19 0x5
      - series: 'chronik_raftgroup_last_copy{job="x", instance="a:1"}'
        values: 0x12 96x2 0x4 96x19 0x5
      - series: 'chronik_raftgroup_under_replicated{job="old", instance="a:1"}'
        values: 3x15 0x30
    alert_rule_test:
      - eval_time: 15m
        alertname: ChronikBackfilling
        exp_alerts:
          - exp_labels: {severity: warning, job: x, instance: "c:1"}
            exp_annotations:
              summary: "c:1 still backfills 8.2GB of old records, which lack a copy"
              action: "Replace no other disk until 'chronik cluster may-stop --destroy' agrees. 'chronik health' shows the time left, see docs/reference/node-recovery.md#incomplete-replicas"
      - {eval_time: 15m, alertname: ChronikLastCopy}
      - eval_time: 15m
        alertname: ChronikUnderReplicated
        exp_alerts:
          - exp_labels: {severity: warning, job: old}
            exp_annotations:
              summary: "3 partitions lack an up-to-date replica: another loss may stop them"
              action: "'chronik status' shows the replicas that are down, lag or receive a snapshot"
      - eval_time: 35m
        alertname: ChronikLastCopy
        exp_alerts:
          - exp_labels: {severity: critical, job: x}
            exp_annotations:
              summary: "96 partitions have at most one copy of their old records online"
              action: "Start the nodes that are down, and wipe no disk. 'chronik health' names the node with the last copy."
      - eval_time: 35m
        alertname: ChronikUnderReplicated
        exp_alerts:
          - exp_labels: {severity: warning, job: x}
            exp_annotations:
              summary: "96 partitions lack an up-to-date replica: another loss may stop them"
              action: "'chronik status' shows the replicas that are down, lag or receive a snapshot"
      - {eval_time: 43m, alertname: ChronikBackfilling}

  - name: a poll timeout every five minutes, and a rolling restart
    interval: 1m
    input_series:
      - {series: 'chronik_group_rebalances_total{group="slow"}', values: 0+0.4x60}
      - {series: 'chronik_group_rebalances_total{group="deployed"}', values: 0+10x10 100x50}
    promql_expr_test:
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 15m
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="ChronikGroupRebalances",group="slow"}', value: 1}

  - name: records are removed unread, and later again
    interval: 1m
    input_series:
      - {series: 'chronik_group_removed_unread_records_total{group="g"}', values: _x10 200x40 300x10}
    promql_expr_test:
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ChronikRecordsRemovedUnread",group="g"}', value: 1}
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 40m
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="ChronikRecordsRemovedUnread",group="g"}', value: 1}

  - name: a new queue gives up jobs, gets another coordinator, and gives up another one
    interval: 1m
    input_series:
      - {series: 'chronik_share_given_up_jobs{group="g",instance="a"}', values: 5x30 stale}
      - {series: 'chronik_share_given_up_jobs{group="g",instance="b"}', values: _x31 5x10 6x10}
    promql_expr_test:
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="ChronikJobsGivenUp",group="g"}', value: 1}
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 35m
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="ChronikJobsGivenUp",group="g"}', value: 1}

  - name: delayed jobs are not late
    interval: 1m
    input_series:
      - {series: 'chronik_group_consumer_lag_records{group="delayed"}', values: 50000x30}
      - {series: 'chronik_share_waiting_jobs{group="delayed"}', values: 0x30}
      - {series: 'chronik_share_delayed_jobs{group="delayed"}', values: 50000x30}
      - {series: 'chronik_group_consumer_lag_records{group="late"}', values: 50000x30}
      - {series: 'chronik_share_waiting_jobs{group="late"}', values: 40000x30}
      - {series: 'chronik_share_delayed_jobs{group="late"}', values: 10000x30}
    promql_expr_test:
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="ChronikConsumersLag",group="late"}', value: 1}

  - name: limits, refused records, removed jobs and a forgotten hold
    interval: 1m
    input_series:
      - {series: 'chronik_broker_client_state_used{kind="groups"}', values: 10x10 90x40}
      - {series: 'chronik_broker_client_state_limit{kind="groups"}', values: 100x50}
      - {series: 'chronik_broker_client_state_used{kind="producer_ids"}', values: 10x10 90x40}
      - {series: 'chronik_broker_client_state_limit{kind="producer_ids"}', values: 100x50}
      - {series: 'chronik_broker_client_flood{kind="groups"}', values: 0x10 1x40}
      - {series: 'chronik_broker_dropped_series{kind="lag"}', values: 0x10 7x40}
      - {series: 'chronik_validation_invalid_records_total{action="counted"}', values: 0+1x50}
      - {series: 'chronik_validation_invalid_records_total{action="refused"}', values: 0x40 1x10}
      - {series: 'chronik_share_removed_jobs_total', values: 0x40 1x10}
      - {series: 'chronik_broker_upgrade_hold_seconds', values: 603600+60x50}
    promql_expr_test:
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 9m
      - expr: count by (alertname, group, kind) (ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="ChronikClientLimitNear",kind="groups"}', value: 1}
          - {labels: '{alertname="ChronikClientFloods",kind="groups"}', value: 1}
          - {labels: '{alertname="ChronikSeriesDropped",kind="lag"}', value: 1}
          - {labels: '{alertname="ChronikRecordsRefused"}', value: 1}
          - {labels: '{alertname="ChronikJobsRemoved"}', value: 1}
          - {labels: '{alertname="ChronikUpgradeNotFinalized"}', value: 1}

  # The following tests count the minutes in which each alert has fired.
  - name: a dead node is one alert, and a node that only Prometheus does not reach is another
    interval: 1m
    input_series:
      - {series: 'up{instance="b"}', values: 1 0x20}
      - {series: 'up{instance="c"}', values: 1 0x20}
      - {series: 'chronik_build_info{instance="b"}', values: 1 stale}
      - {series: 'chronik_build_info{instance="c"}', values: 1 stale}
      - {series: 'chronik_broker_node_id{instance="b"}', values: 2 stale}
      - {series: 'chronik_broker_node_id{instance="c"}', values: 3 stale}
      - {series: 'chronik_build_info{instance="a"}', values: 1x20}
      - {series: 'chronik_transport_peer_up{instance="a",peer="2"}', values: 1 0x20}
      - {series: 'chronik_transport_peer_up{instance="a",peer="3"}', values: 1x20}
      - {series: 'chronik_raftgroup_under_replicated{instance="a"}', values: 0 9x20}
    promql_expr_test:
      - expr: sum by (alertname, instance, peer) (count_over_time(ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"}[2h]))
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ChronikNodeDown",peer="2"}', value: 14}
          - {labels: '{alertname="ChronikNodeDown",instance="c"}', value: 14}

  - name: an isolated node is one alert
    interval: 1m
    input_series:
      - {series: 'chronik_broker_node_id{instance="b"}', values: 2x20}
      - {series: 'chronik_transport_peer_up{instance="a",peer="2"}', values: 0x20}
      - {series: 'chronik_transport_peer_up{instance="b",peer="1"}', values: 0x20}
      - {series: 'chronik_transport_peer_up{instance="c",peer="1"}', values: 1x20}
      - {series: 'chronik_raftgroup_replicas{instance="a",role="leader"}', values: 9x20}
      - {series: 'chronik_broker_groups_without_quorum{instance="a"}', values: 0x20}
      - {series: 'chronik_broker_groups_without_quorum{instance="b"}', values: 9x20}
      - {series: 'chronik_raftgroup_leaderless_replicas{instance="b"}', values: 9x20}
    promql_expr_test:
      - expr: sum by (alertname, instance, peer) (count_over_time(ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"}[2h]))
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ChronikNodeDown",peer="2"}', value: 10}

  - name: a loss that all nodes have noted is one alert
    interval: 1m
    input_series:
      - {series: 'chronik_broker_loss_notes{instance="a"}', values: 0x4 1x10}
      - {series: 'chronik_broker_loss_notes{instance="b"}', values: 0x4 1x10}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing",alertname="ChronikWritesLost"}[2h]))
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ChronikWritesLost"}', value: 6}

  - name: a node with an empty disk does not hide a lost majority
    interval: 1m
    input_series:
      - {series: 'chronik_broker_groups_without_quorum{instance="a",lost="true"}', values: 9x20}
      - {series: 'chronik_broker_groups_without_quorum{instance="a",lost="false"}', values: 0x20}
      - {series: 'chronik_broker_groups_without_quorum{instance="b",lost="false"}', values: 0x20}
      - {series: 'chronik_raftgroup_leaderless_replicas{instance="a"}', values: 9x20}
    promql_expr_test:
      - expr: sum by (alertname, instance, peer) (count_over_time(ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"}[2h]))
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="ChronikNoMajority"}', value: 10}

  - name: a node that keeps crashing is never down for long, so it hides nothing
    interval: 1m
    input_series:
      - {series: 'chronik_transport_peer_up{peer="2"}', values: 0 1 0 1 0 1 0 1 0 1 0 1 0}
      - {series: 'chronik_raftgroup_under_replicated', values: 9x20}
    promql_expr_test:
      - expr: sum by (alertname, instance, peer) (count_over_time(ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"}[2h]))
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ChronikUnderReplicated"}', value: 3}

  - name: one cluster vanishes, and a node of another one is no target
    interval: 1m
    input_series:
      - {series: 'chronik_build_info{job="east"}', values: 1 stale}
      - {series: 'chronik_build_info{job="west"}', values: 1x20}
      - {series: 'chronik_transport_peer_up{job="west",peer="2"}', values: 1x20}
    promql_expr_test:
      - expr: sum by (alertname, job) (count_over_time(ALERTS{alertstate="firing"}[2h]))
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ChronikNotMonitored",job="east"}', value: 7}
          - {labels: '{alertname="ChronikNodeNotScraped",job="west"}', value: 3}

  - name: a gap between two coordinators ends no alert
    interval: 1m
    input_series:
      - {series: 'chronik_group_consumer_lag_records{instance="a"}', values: 20000x9 stale}
      - {series: 'chronik_group_consumer_lag_records{instance="b"}', values: _x12 20000x30}
      - {series: 'chronik_group_consumer_lag_seconds{instance="a"}', values: 5000x9 stale}
      - {series: 'chronik_group_consumer_lag_seconds{instance="b"}', values: _x12 5000x30}
      - {series: 'chronik_share_oldest_job_seconds{instance="a"}', values: 5000x9 stale}
      - {series: 'chronik_share_oldest_job_seconds{instance="b"}', values: _x12 5000x30}
      - {series: 'chronik_group_partitions{instance="a",state="beyond_end"}', values: 1x9 stale}
      - {series: 'chronik_group_partitions{instance="b",state="beyond_end"}', values: _x12 1x30}
      - {series: 'chronik_share_given_up_jobs{instance="a"}', values: 3x9 stale}
      - {series: 'chronik_share_given_up_jobs{instance="b"}', values: _x12 3x30}
      - {series: 'chronik_group_removed_unread_records_total{instance="a"}', values: 3x9 stale}
      - {series: 'chronik_group_removed_unread_records_total{instance="b"}', values: _x12 3x30}
    promql_expr_test:
      - expr: sum by (alertname, instance) (count_over_time(ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"}[2h]))
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="ChronikConsumersLag"}', value: 9}
          - {labels: '{alertname="ChronikConsumersAreLate"}', value: 10}
          - {labels: '{alertname="ChronikJobsAreOld"}', value: 10}
          - {labels: '{alertname="ChronikOffsetBeyondEnd"}', value: 10}
          - {labels: '{alertname="ChronikJobsGivenUp"}', value: 15}
          - {labels: '{alertname="ChronikRecordsRemovedUnread"}', value: 15}

  - name: new leaders of a mirror count from 0, and its alerts go on
    interval: 1m
    input_series:
      - {series: 'chronik_mirror_lag_seconds{instance="a"}', values: 900x19 stale}
      - {series: 'chronik_mirror_lag_seconds{instance="b"}', values: 0x20 0+60x10}
      - {series: 'chronik_mirror_way_back_lag_seconds{instance="a"}', values: 900x19 stale}
      - {series: 'chronik_mirror_way_back_lag_seconds{instance="b"}', values: 0x20 0+60x10}
      - {series: 'chronik_mirror_offsets_stalled_seconds{instance="a"}', values: 900x19 stale}
      - {series: 'chronik_mirror_offsets_stalled_seconds{instance="b"}', values: 0x20 0+60x10}
      - {series: 'chronik_mirror_stopped_partitions{instance="a",mirror="other"}', values: 1x19 stale}
      - {series: 'chronik_mirror_stopped_partitions{instance="b",mirror="other"}', values: 0x20 1x10}
    promql_expr_test:
      - expr: sum by (alertname, instance) (count_over_time(ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"}[2h]))
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ChronikMirrorBehind"}', value: 16}
          - {labels: '{alertname="ChronikWayBackBehind"}', value: 26}
          - {labels: '{alertname="ChronikMirrorOffsetsStalled"}', value: 26}
          - {labels: '{alertname="ChronikMirrorStopped"}', value: 30}

  - name: a restart brings no old loss back, and does not make the last backup old
    interval: 1m
    input_series:
      - {series: 'chronik_group_removed_unread_records_total{instance="a"}', values: 200x69 stale}
      - {series: 'chronik_group_removed_unread_records_total{instance="b"}', values: _x72 200x20}
      - {series: 'chronik_mirror_late_records_total{instance="a"}', values: 0 7x68 0x20}
      - {series: 'chronik_mirror_late_records_total{instance="b"}', values: 0x71 7x20}
      - {series: 'chronik_archive_groups_behind', values: 1x90}
      - {series: 'chronik_archive_last_success_timestamp_seconds', values: 0+60x60 0x30}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing",alertname!="ChronikNotMonitored"}[1h])
        eval_time: 80m
