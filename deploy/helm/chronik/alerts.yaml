# Alert rules for Prometheus. In prometheus.yml: rule_files: [alerts.yaml]. Each alert says what to do in "action".
#
# The scrape job of the nodes' admin addresses can have any name. On Kubernetes, a lost pod is no target of Prometheus any more,
# so the other nodes report it. If one Prometheus watches several clusters, give each a job or a namespace of its own.
#
# Keep the rules in one group and in this order, because some use the results of earlier ones.
groups:
  - name: chronik
    rules:
      # A node that no other node reaches is named by its id. Otherwise, one that Prometheus does not reach is named by
      # its address.
      - alert: ChronikNodeDown
        expr: |
          max by (job, namespace, peer) (chronik_transport_peer_up) == 0
          or (up{job="chronik"} == 0 or up == 0 and on (job, instance) last_over_time(chronik_build_info[7d]))
            unless on (job, namespace, instance) (
              count_values("peer", last_over_time(chronik_broker_node_id[7d])) by (job, namespace, instance)
              and on (job, namespace, peer) max by (job, namespace, peer) (chronik_transport_peer_up) == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ if $labels.peer }}Node {{ $labels.peer }}{{ else }}{{ $labels.instance }}{{ end }} does not answer"
          action: "Start the node again, see docs/operate/runbooks.md#common-failures. 'chronik status' shows the others."

      # The nodes that are down for the others, but answer Prometheus. Their view is not that of the cluster.
      - record: chronik:isolated_node
        expr: |
          count_values("peer", chronik_broker_node_id) by (job, namespace, instance)
          and on (job, namespace, peer) ALERTS{alertname="ChronikNodeDown",alertstate="firing",peer!=""}

      # One of several clusters is missed for a day.
      - alert: ChronikNotMonitored
        expr: |
          absent(chronik_build_info)
          or (max by (job, namespace) (last_over_time(chronik_build_info[1d])) and on () chronik_build_info)
            unless on (job, namespace) chronik_build_info
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus gets no metrics of Chronik: all nodes are down, or it does not scrape their admin addresses"
          action: "'chronik status' shows whether the nodes run, see docs/operate/monitoring.md#metrics-and-alerts"

      - alert: ChronikNodeNotScraped
        expr: |
          max by (job, namespace) (sum without (peer) (chronik_transport_peer_up)) + 1
            - count by (job, namespace) (chronik_build_info) > 0
          unless on (job, namespace) ALERTS{alertname="ChronikNodeDown",alertstate="firing",peer=""}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus does not scrape {{ $value }} running nodes, so alerts about them and their groups cannot fire"
          action: "Add the admin addresses of 'chronik status' to the scrape job, see docs/operate/monitoring.md#metrics-and-alerts"

      # Each node counts all partitions whose majority it does not reach. An isolated node counts too many, and one with
      # an empty disk too few. So the best view of a node that leads something counts, or else the worst view.
      - record: chronik:partitions_without_majority
        expr: |
          min by (job, namespace) (sum without (lost) (chronik_broker_groups_without_quorum)
            and on (job, namespace, instance) chronik_raftgroup_replicas{role="leader"})
          or max by (job, namespace) (sum without (lost) (chronik_broker_groups_without_quorum))

      - alert: ChronikNoMajority
        expr: chronik:partitions_without_majority > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no majority, so they serve nobody"
          action: "'chronik status' names the missing nodes. Start them. If their disks are lost: docs/operate/runbooks.md#a-majority-of-the-disks-is-lost"

      - alert: ChronikWritesLost
        expr: max by (job, namespace) (chronik_broker_loss_notes) > 0
        labels: {severity: critical}
        annotations:
          summary: "Acknowledged writes may be lost, or replicas differ"
          action: "Wipe no node. 'chronik health' names the partitions: docs/operate/runbooks.md#acknowledged-writes-may-be-lost"

      - alert: ChronikNoLeader
        expr: |
          chronik_raftgroup_leaderless_replicas > 0
          unless on (job, namespace, instance) chronik:isolated_node
          unless chronik_raftgroup_leaderless_replicas <= on (job, namespace) group_left() (
            chronik:partitions_without_majority
            and on (job, namespace) ALERTS{alertname="ChronikNoMajority",alertstate="firing"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} know no leader"
          action: "'chronik health' shows the reason. If elections wait, see docs/operate/runbooks.md#the-cluster-is-overloaded"

      - alert: ChronikNodeOverloaded
        expr: quantile_over_time(0.5, chronik_broker_late_seconds[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is short of CPU"
          action: "Give it more CPUs, or less work. Do not restart it, see docs/operate/runbooks.md#the-cluster-is-overloaded"

      - alert: ChronikReturnStalled
        expr: chronik_broker_return_stalled_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has replicas to catch up, and makes no progress"
          action: "'chronik status' and the node's log show the reason, see docs/operate/runbooks.md#watch-a-node-rejoin"

      - alert: ChronikNodeDemoted
        expr: chronik_broker_demoted == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is degraded and has handed over its leaderships: {{ $labels.cause }}"
          action: "Run 'chronik health', and repair the node before a second one fails, see docs/operate/monitoring.md#degraded-nodes"

      - alert: ChronikNodeSick
        expr: chronik_broker_sick == 1 unless chronik_broker_demoted == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is degraded and still leads: {{ $labels.cause }}"
          action: "Run 'chronik health', which says why, see docs/reference/health.md#when-a-node-is-not-demoted"

      - alert: ChronikMaintenanceForgotten
        expr: chronik_broker_maintenance_seconds > 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been in maintenance for more than a day"
          action: "Run 'chronik cluster maintenance NODE --cancel', see docs/operate/maintenance.md#maintenance-mode"

      - alert: ChronikDiskFull
        expr: chronik_broker_disk_full == 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full: the node refuses records"
          action: "Free space or lower the retention, see docs/operate/runbooks.md#a-disk-is-full"

      - alert: ChronikDiskNearlyFull
        expr: |
          chronik_broker_disk_free_bytes / chronik_broker_disk_size_bytes < 0.1
          unless on (job, namespace, instance) ALERTS{alertname="ChronikDiskFull",alertstate="firing"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left"
          action: "Enlarge the disk or lower the retention before it is full, see docs/operate/runbooks.md#a-disk-is-full"

      - alert: ChronikRaftlogDiskNearlyFull
        expr: |
          chronik_raftlog_disk_free_bytes / chronik_raftlog_disk_size_bytes < 0.1
          and chronik_raftlog_disk_free_bytes != chronik_broker_disk_free_bytes
          unless on (job, namespace, instance) ALERTS{alertname="ChronikDiskFull",alertstate="firing"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the disk of its Raft log left"
          action: "Remove other files from that disk or enlarge it, see docs/operate/runbooks.md#a-disk-is-full"

      - alert: ChronikTransactionHangs
        expr: sum by (job, namespace) (chronik_txn_hanging) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} transactions should have ended: consumers with read_committed wait for them"
          action: "'chronik status' names them, see docs/operate/runbooks.md#a-transaction-hangs"

      - alert: ChronikCompactionFails
        expr: chronik_compaction_failing_partitions > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot compact {{ $value }} partitions: they grow"
          action: "'chronik status' shows the reason"

      - alert: ChronikBackgroundJobFails
        expr: chronik_broker_job_failing_seconds > 600
        labels: {severity: warning}
        annotations:
          summary: "The background job {{ $labels.name }} keeps failing on {{ $labels.instance }}"
          action: "'chronik health' shows the cause, see docs/operate/runbooks.md#a-background-job-fails"

      # An incomplete replica votes, so it has alerts of its own. Older nodes lack its metric.
      - alert: ChronikUnderReplicated
        expr: |
          sum by (job, namespace) (
            chronik_raftgroup_under_replicated - chronik_raftgroup_only_incomplete or chronik_raftgroup_under_replicated
          ) > 0
          unless on (job, namespace) ALERTS{alertname="ChronikNodeDown",alertstate="firing",peer!=""}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions lack an up-to-date replica: another loss may stop them"
          action: "'chronik status' shows the replicas that are down, lag or receive a snapshot"

      - alert: ChronikBackfilling
        expr: chronik_broker_missing_bytes and chronik_broker_incomplete_replicas > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} still backfills {{ $value | humanize }}B of old records, which lack a copy"
          action: "Replace no other disk until 'chronik cluster may-stop --destroy' agrees. 'chronik health' shows the time left, see docs/reference/node-recovery.md#incomplete-replicas"

      # A restart of another node ends sooner.
      - alert: ChronikLastCopy
        expr: sum by (job, namespace) (chronik_raftgroup_last_copy) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have at most one copy of their old records online"
          action: "Start the nodes that are down, and wipe no disk. 'chronik health' names the node with the last copy."

      - alert: ChronikReplicaBroken
        expr: |
          sum by (job, namespace, instance) (
            chronik_raftgroup_replicas{state=~"halted|quarantined"} or chronik_raftgroup_damaged_replicas
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} are corrupt and were not repaired or replaced"
          action: "Check the disk and the node's log. 'chronik status' shows the reason."

      - alert: ChronikReplicaQuarantined
        # Corruption that is found at the start is in the first value that Prometheus sees, so it is no increase.
        expr: |
          increase(chronik_broker_damage_total{kind=~"log|checkpoint|files"}[1h]) > 0
          or chronik_broker_damage_total{kind=~"log|checkpoint|files"} > 0
            and on (job, instance) time() - process_start_time_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found corrupt data ({{ $labels.kind }}) in {{ $labels.dir }} and replaces the replica"
          action: "Check that disk: 'chronik status' and the node's log name the error. 'chronik verify TOPIC' compares the replicas."

      - alert: ChronikRecordsDamaged
        expr: |
          increase(chronik_broker_damage_total{kind=~"scrub|read|transfer"}[1h]) > 0
          or chronik_broker_damage_total{kind=~"scrub|read|transfer"} > 0
            and on (job, instance) time() - process_start_time_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found corrupt records in {{ $labels.dir }} and repairs them"
          action: "Check that disk: 'chronik status' and the node's log name the file. 'chronik verify TOPIC' compares the replicas."

      - alert: ChronikCertificateExpires
        expr: chronik_broker_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate in {{ $labels.setting }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Replace it with 'chronik cert node' before that, see docs/operate/security.md#rotate-certificates"

      - alert: ChronikCertificateProblem
        expr: chronik_broker_certificate_problem == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate or CA in {{ $labels.setting }} of {{ $labels.instance }} cannot be used, or expires soon"
          action: "The node's log has the reason. 'chronik cert describe' shows the files, see docs/operate/security.md#rotate-certificates"

      # A person who mistypes a password fails a few times. An application with a wrong password keeps failing.
      - alert: ChronikLoginsFail
        expr: sum by (job, namespace, instance) (increase(chronik_auth_logins_total{result="failed"}[10m])) > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} authentications failed at {{ $labels.instance }} in 10 minutes"
          action: "The node's log names the users and their addresses. 'chronik user password' sets a new password, see docs/operate/security.md#users-and-acls"

      # The lag did not fall below 10,000 records in 15 minutes, and it does not shrink. Choose a limit that suits your topics.
      # The lag of a queue includes its delayed records, which are not late.
      - alert: ChronikConsumersLag
        expr: |
          sum by (job, namespace, group, topic) (min_over_time(
            max by (job, namespace, group, topic, partition) (chronik_group_consumer_lag_records)[15m:1m])) > 10000
          and sum by (job, namespace, group, topic) (delta(
            max by (job, namespace, group, topic, partition) (chronik_group_consumer_lag_records)[15m:1m])) >= 0
          unless max by (job, namespace, group, topic) (chronik_share_waiting_jobs <= 10000 and chronik_share_delayed_jobs > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The consumer group {{ $labels.group }} lacks {{ $value | humanize }} records of {{ $labels.topic }} and does not catch up"
          action: "'chronik group describe {{ $labels.group }}' shows its members. Start more consumers, or delete a group that is not used."

      # A record has waited for more than 15 minutes. Choose a limit that suits your groups. The value is missing for a moment
      # when the coordinator moves, which must not end the alert.
      - alert: ChronikConsumersAreLate
        expr: |
          (max by (job, namespace, group, topic) (chronik_group_consumer_lag_seconds)
            or max by (job, namespace, group, topic) (last_over_time(chronik_group_consumer_lag_seconds[4m]))) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A record of {{ $labels.topic }} has waited {{ $value | humanizeDuration }} for the group {{ $labels.group }}"
          action: "'chronik group describe {{ $labels.group }}' shows the partitions, see docs/operate/runbooks.md#a-group-falls-behind"

      - alert: ChronikOffsetBeyondEnd
        expr: max by (job, namespace, group, topic) (last_over_time(chronik_group_partitions{state="beyond_end"}[4m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.group }} has committed beyond the end of {{ $labels.topic }}, so it will skip records"
          action: "'chronik group describe {{ $labels.group }}' shows the partitions, see docs/operate/runbooks.md#a-group-has-committed-beyond-the-end"

      # The lag of each new group is unknown for a moment, so only a group counts that was already unknown before.
      - alert: ChronikLagUnknown
        expr: |
          sum by (job, namespace) (
            max by (job, namespace, group, topic) (last_over_time(chronik_group_partitions{state="unknown"}[2m]))
            and max by (job, namespace, group, topic) (last_over_time(chronik_group_partitions{state="unknown"}[2m] offset 5m)))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The lag is unknown in {{ $value }} partitions of groups, so their alerts cannot fire"
          action: "'chronik health' shows partitions without a leader, see docs/reference/health.md#partition-states-of-a-group"

      # A rolling restart ends sooner.
      - alert: ChronikGroupRebalances
        expr: sum by (job, namespace, group) (increase(chronik_group_rebalances_total[10m])) > 1.5
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The group {{ $labels.group }} rebalances again and again"
          action: "'chronik group describe {{ $labels.group }}' shows the reasons, see docs/reference/health.md#rebalance-reasons"

      # The number has appeared or risen within 15 minutes. increase() would miss the first records, and take those that
      # a new coordinator counts again for new ones.
      - alert: ChronikRecordsRemovedUnread
        expr: |
          max_over_time((
            max by (job, namespace, group, topic) (chronik_group_removed_unread_records_total)
            unless max by (job, namespace, group, topic) (chronik_group_removed_unread_records_total)
              <= max by (job, namespace, group, topic) (max_over_time(chronik_group_removed_unread_records_total[5m] offset 1m))
          )[15m:1m])
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} were removed before the group {{ $labels.group }} read them"
          action: "Raise the retention, or delete a group that is not used, see docs/reference/health.md#records-deleted-before-they-were-consumed"

      - alert: ChronikJobsRemoved
        expr: increase(chronik_share_removed_jobs_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has removed records that a share group had not finished"
          action: "'chronik health' names the group and the topic. Raise the retention, or start more workers."

      # The number moves with the group's coordinator, and falls at a reset. A new queue may begin above 0.
      - alert: ChronikJobsGivenUp
        expr: |
          max by (job, namespace, group, topic) (last_over_time(chronik_share_given_up_jobs[4m]))
            > max by (job, namespace, group, topic) (min_over_time(chronik_share_given_up_jobs[15m]))
          or max by (job, namespace, group, topic) (last_over_time(chronik_share_given_up_jobs[4m])) > 0
            unless max by (job, namespace, group, topic) (max_over_time(chronik_share_given_up_jobs[1h] offset 15m))
        labels: {severity: warning}
        annotations:
          summary: "Records of {{ $labels.topic }} have failed in the share group {{ $labels.group }}"
          action: "'chronik group describe {{ $labels.group }}' counts them. Repair the cause, and redrive the dead-letter records."

      - alert: ChronikSeriesDropped
        expr: chronik_broker_dropped_series > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} leaves out series of the kind {{ $labels.kind }}, so other alerts may not fire"
          action: "Delete groups or topics that are not used, see docs/reference/limits.md#metric-series"

      - alert: ChronikClientFloods
        expr: chronik_broker_client_flood > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A client piles up {{ $labels.kind }} on {{ $labels.instance }}"
          action: "'chronik health' names the client, see docs/reference/admission-control.md"

      # At the limit of producer ids, a node forgets old ones and refuses nothing.
      - alert: ChronikClientLimitNear
        expr: chronik_broker_client_state_used{kind!="producer_ids"} / (chronik_broker_client_state_limit > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is near its limit of {{ $labels.kind }}, at which it refuses new ones"
          action: "'chronik health' shows the limit, see docs/reference/admission-control.md"

      - alert: ChronikRecordsRefused
        expr: increase(chronik_validation_invalid_records_total{action="refused"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses records that do not fit their schema or have an invalid delivery time"
          action: "'chronik health' names the topic and the client, see docs/develop/schemas.md#schema-validation"

      - alert: ChronikUpgradeNotFinalized
        expr: max by (job, namespace) (chronik_broker_upgrade_hold_seconds) > 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The version of the cluster has been held for a week, so new features stay off"
          action: "'chronik cluster upgrade status' shows the next step, see docs/operate/upgrades.md#hold-the-upgrade"

      - alert: ChronikPeerUnreachable
        expr: |
          chronik_transport_peer_up == 0
          unless on (job, namespace, peer) ALERTS{alertname="ChronikNodeDown",alertstate="firing",peer!=""}
          unless on (job, namespace, instance) chronik:isolated_node
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not reach node {{ $labels.peer }}"
          action: "If that node runs, check the network and raft.listen. 'chronik status' shows both."

      - alert: ChronikClientsRefused
        expr: rate(chronik_wire_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections of clients"
          action: "'chronik health' names a client that has many. Otherwise raise kafka.max_connections and ulimit -n, see docs/operate/runbooks.md#common-failures"

      - alert: ChronikBackupAtRisk
        expr: chronik_archive_at_risk == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The uploads of {{ $labels.instance }} fail or fall behind, or its backup cannot be read"
          action: "'chronik status' has the response of the object store, and how far the backup reaches."

      # A node that was down has missed the result of a drill, so the newest result of all nodes counts.
      - alert: ChronikDrillFailed
        expr: >-
          max by (job, namespace) (chronik_archive_last_failed_drill_timestamp_seconds)
          > max by (job, namespace) (chronik_archive_last_good_drill_timestamp_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last drill of the backup has failed"
          action: "'chronik status --json' has the cause, see docs/operate/backups.md#run-a-restore-drill"

      - alert: ChronikDrillOld
        expr: time() - (max by (job, namespace) (chronik_archive_last_good_drill_timestamp_seconds) > 0) > 8 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The last good drill of the backup is older than 8 days"
          action: "Check the job that runs the drills, see docs/operate/backups.md#run-a-restore-drill"

      # A node forgets its last upload when it restarts.
      - alert: ChronikBackupOld
        expr: |
          chronik_archive_groups_behind > 0
          and time() - max_over_time(chronik_archive_last_success_timestamp_seconds[1h]) > 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has uploaded no backup for an hour"
          action: "The node's log has the reason. 'chronik backup verify' checks the object store."

      - alert: ChronikBackupNotShared
        expr: chronik_archive_shared == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uploads nothing: the nodes do not use the same object store"
          action: "Set the same object_store.url on all nodes, see docs/operate/backups.md#set-up-backups"

      - alert: ChronikTierBehind
        expr: min_over_time(chronik_tier_waiting_bytes[30m]) > 0 and delta(chronik_tier_waiting_bytes[30m]) >= 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not move old segments to the object store fast enough"
          action: "Its disk may fill up. 'chronik status' names the reason."

      - alert: ChronikColdSegmentLost
        expr: |
          increase(chronik_tier_errors_total{cause=~"lost|damaged"}[10m]) > 0
          or on (job, namespace, instance) chronik_tier_unreadable_partitions > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} misses old records in the object store"
          action: "'chronik status' names them, see docs/operate/object-stores.md#if-the-object-store-fails"

      - alert: ChronikDeadLettersBlocked
        expr: chronik_share_blocked_dead_letters > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write the dead-letter records of a share group, and its queue will stop"
          action: "'chronik status' shows the group, the cause and the remedy."

      # A record has waited or been in flight for more than an hour. Choose a limit that suits your queues.
      - alert: ChronikJobsAreOld
        expr: |
          (max by (job, namespace, group, topic) (chronik_share_oldest_job_seconds)
            or max by (job, namespace, group, topic) (last_over_time(chronik_share_oldest_job_seconds[4m]))) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The oldest record of the share group {{ $labels.group }} in {{ $labels.topic }} is {{ $value | humanizeDuration }} old"
          action: "'chronik group describe {{ $labels.group }}' shows who has it. Restart a worker that hangs, start more workers, or delete a group that is not used."

      # The partitions move with their leaders, which must not end the alert.
      - alert: ChronikMirrorStopped
        expr: |
          max by (job, namespace, mirror, reason) (chronik_mirror_stopped_partitions) > 0
          or max by (job, namespace, mirror, reason) (max_over_time(chronik_mirror_stopped_partitions[4m])) > 0
            and on (job, namespace, mirror, reason) ALERTS{alertname="ChronikMirrorStopped",alertstate="firing"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} has stopped some partitions: {{ $labels.reason }}"
          action: "'chronik mirror status' shows the topics, and the next commands."

      # A new leader counts from 0. So this alert and the next one end only after 5 minutes with at most 30 s.
      - alert: ChronikMirrorBehind
        expr: |
          max by (job, namespace, mirror) (chronik_mirror_lag_seconds) > 300
            unless on (job, namespace, mirror) ALERTS{alertname="ChronikMirrorStopped",alertstate="firing"}
          or max by (job, namespace, mirror) (max_over_time(chronik_mirror_lag_seconds[5m])) > 30
            and on (job, namespace, mirror) ALERTS{alertname="ChronikMirrorBehind",alertstate="firing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.mirror }} has partitions that have not caught up"
          action: "'chronik mirror status' shows the reason. A first copy and a pause cause this, too."

      - alert: ChronikWayBackBehind
        expr: |
          max by (job, namespace, mirror) (chronik_mirror_way_back_lag_seconds) > 60
          or max by (job, namespace, mirror) (max_over_time(chronik_mirror_way_back_lag_seconds[5m])) > 30
            and on (job, namespace, mirror) ALERTS{alertname="ChronikWayBackBehind",alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The source of the mirror {{ $labels.mirror }} lacks new records, so a revert would be slow or impossible"
          action: "'chronik mirror status' shows the reason."

      # A new coordinator counts from 0, and only from its next look at the source. So this alert ends after 15 minutes.
      - alert: ChronikMirrorOffsetsStalled
        expr: |
          max by (job, namespace, mirror, direction) (chronik_mirror_offsets_stalled_seconds) > 60
          or max by (job, namespace, mirror, direction) (max_over_time(chronik_mirror_offsets_stalled_seconds[15m])) > 30
            and on (job, namespace, mirror, direction) ALERTS{alertname="ChronikMirrorOffsetsStalled",alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Offsets of consumer groups do not reach the other side of the mirror {{ $labels.mirror }}"
          action: "'chronik mirror status' names the partition or the group. A failover would repeat many records."

      # The number moves with the leader of the metadata, which increase() would take for new records.
      - alert: ChronikMirrorLateWrites
        expr: |
          max_over_time((
            max by (job, namespace, mirror) (chronik_mirror_late_records_total)
            > max by (job, namespace, mirror) (max_over_time(chronik_mirror_late_records_total[5m] offset 1m))
          )[10m:1m])
        labels: {severity: warning}
        annotations:
          summary: "The source of the mirror {{ $labels.mirror }} gets writes after the cutover of their topics"
          action: "Move that producer. 'chronik mirror status' shows how to read its records."
