package observe

import (
	"cmp"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/partition"
)

// Collect writes the metrics of the replicas, the raftlog, and the connections with other nodes.
func (v *View) Collect(ch chan<- prometheus.Metric) {
	v.collectLog(ch)
	v.collectReplicas(ch)
	v.collectReturn(ch)
	v.collectBackfill(ch)
	v.collectMaintenance(ch)
	v.collectUpgradeHold(ch)
	v.collectBacklog(ch)
	v.collectScheduler(ch)
	v.collectTimings(ch)
	v.collectTransfers(ch)
	v.collectSources(ch)
	short := map[bool]int{}
	for _, f := range v.missingQuorums() {
		short[f.Lost]++
	}
	for _, lost := range []bool{false, true} {
		metric.Gauge(ch, "chronik_broker_groups_without_quorum{lost}",
			"Raft groups without a majority of voters that this node reaches and that have not stalled. lost is true "+
				"if the disk of a voter is lost.", short[lost], strconv.FormatBool(lost))
	}
}

// sourceObjectStore is the name of the archive as a source of bytes.
const sourceObjectStore = "object store"

// collectSources emits the received snapshot bytes by source. Peers that sent nothing are included.
func (v *View) collectSources(ch chan<- prometheus.Metric) {
	from := map[string]int64{sourceObjectStore: 0}
	for _, p := range v.opt.Transport.Peers() {
		from["node "+p.Node.String()] = 0
	}
	for _, b := range v.opt.Receiver.Stats().From {
		from[b.Source] = b.Bytes
	}
	for source, n := range from {
		metric.Counter(ch, "chronik_snapshot_received_from_bytes_total{source}",
			"Bytes of snapshots and backfills to this node, also failed ones, by source.", n, source)
	}
}

func (v *View) collectLog(ch chan<- prometheus.Metric) {
	st := v.opt.Raftlog.Stats()
	metric.Gauge(ch, "chronik_raftlog_size_bytes", "Disk space that the files of the raftlog occupy.", st.TotalBytes)
	metric.Gauge(ch, "chronik_raftlog_live_bytes", "Size of the live entries in the raftlog.", st.LiveBytes)
	metric.Counter(ch, "chronik_raftlog_fsyncs_total", "Successful fdatasyncs of the raftlog.", st.Batches)
	metric.Counter(ch, "chronik_raftlog_frames_total", "Frames appended to the raftlog.", st.Frames)
	metric.Counter(ch, "chronik_raftlog_entries_total", "Entries appended to the raftlog.", st.Entries)
	metric.Counter(ch, "chronik_raftlog_placed_bytes_total",
		"Bytes of batches that were written to their segments instead of the raftlog.", st.PlacedBytes)
	metric.Counter(ch, "chronik_raftlog_placed_fsyncs_total", "Successful fdatasyncs of segments for these bytes.",
		st.PlacedSyncs)
	metric.Counter(ch, "chronik_raftlog_misplaced_bytes_total",
		"Placed bytes that were written again, because a batch before them was refused.", st.MisplacedBytes)
	t := metric.Times{Sum: st.FsyncTotal.Seconds(), Buckets: map[float64]uint64{}}
	for i, n := range st.FsyncBuckets {
		t.Count += n
		if bound := raftlog.FsyncBucketBound(i); bound > 0 {
			t.Buckets[bound.Seconds()] = t.Count
		}
	}
	metric.Histogram(ch, "chronik_raftlog_fsync_seconds", "Duration of the raftlog's fdatasyncs.", t)
}

func (v *View) collectReplicas(ch chan<- prometheus.Metric) {
	type key struct{ role, state string }
	count := map[key]int{}
	total := sums{lag: map[ident.NodeID]api.Progress{}}
	var copies copyCounts
	var resting, corrupt int
	var installs, received, reused uint64
	for _, r := range v.opt.Host.Replicas() {
		st := r.Status()
		count[key{st.Role.String(), shownState(st.State)}]++
		if st.Idle {
			resting++
		}
		if st.Role == raftgroup.RoleLeader {
			copies.add(st.Followers, st.Flaws)
		}
		if st.Reason != "" && !st.State.Ended() {
			corrupt++
		}
		installs += st.SnapshotsInstalled
		received += st.SnapshotBytesReceived
		reused += st.SnapshotBytesReused
		total.add(&st, v.opt.Partitions.OfReplica(st.Group, st.Replica), missingBytes(r))
	}
	total.collect(ch)
	copies.collect(ch)
	metric.Gauge(ch, "chronik_raftgroup_resting_replicas", "Replicas of idle Raft groups on this node.", resting)
	metric.Gauge(ch, "chronik_raftgroup_damaged_replicas",
		"Replicas on this node that run with corrupt records, which are not repaired yet.", corrupt)
	metric.Gauge(ch, "chronik_raftgroup_unsure_replicas",
		"Replicas on this node that may have lost the end of their Raft log, and that no leader has caught up yet.",
		len(v.unsureReplicas()))
	for k, n := range count {
		metric.Gauge(ch, "chronik_raftgroup_replicas{role,state}", "Replicas on this node by role and state.", n,
			k.role, k.state)
	}
	metric.Counter(ch, "chronik_snapshot_installs_total", "Snapshots installed by live replicas.", installs)
	metric.Counter(ch, "chronik_snapshot_received_bytes_total", "Snapshot bytes received, without backfills.", received)
	metric.Counter(ch, "chronik_snapshot_reused_bytes_total",
		"Bytes of received snapshots that this node already had.", reused)
}

// sums has the sums of the series of single replicas, for a scrape that leaves these out.
type sums struct {
	bytes, unstable int64
	leaderless      int
	lag             map[ident.NodeID]api.Progress
}

func (s *sums) add(st *raftgroup.Status, p *partition.Partition, missing int64) {
	if p != nil {
		of := p.Stats()
		s.bytes += max(0, of.Bytes-missing)
		s.unstable += of.HighWatermark - of.LastStable
	}
	if st.LeaderNode == 0 && !st.State.Ended() && st.Role != raftgroup.RoleLearner {
		s.leaderless++
	}
	for _, f := range newestByNode(st.Followers) {
		lag := s.lag[f.Node]
		lag.LagEntries += f.Lag
		lag.LagBytes += f.LagBytes
		s.lag[f.Node] = lag
	}
}

func (s *sums) collect(ch chan<- prometheus.Metric) {
	metric.Gauge(ch, "chronik_broker_segment_bytes", "Bytes of the segments of all partitions on this node.", s.bytes)
	metric.Gauge(ch, "chronik_broker_unstable_records", "The sum of chronik_partition_unstable_records.", s.unstable)
	metric.Gauge(ch, "chronik_raftgroup_leaderless_replicas", "Voters on this node that know no leader.", s.leaderless)
	for node, lag := range s.lag {
		metric.Gauge(ch, "chronik_raftgroup_node_lag_entries{node}",
			"Entries that the followers on a node lack, in all Raft groups led here.", lag.LagEntries, node.String())
		metric.Gauge(ch, "chronik_raftgroup_node_lag_bytes{node}",
			"Estimated size of the entries that the followers on a node lack.", lag.LagBytes, node.String())
	}
}

// collectBacklog writes the work that waits for the node's budget, and how late the node is.
func (v *View) collectBacklog(ch chan<- prometheus.Metric) {
	r := v.opt.Host.Recovery()
	metric.Gauge(ch, "chronik_raftgroup_recovery_waiting",
		"Elections, wake-ups and hand-overs that are queued on this node.", r.Waiting)
	metric.Gauge(ch, "chronik_raftgroup_recovery_running",
		"Elections, wake-ups and hand-overs that this node has begun.", r.Running)
	metric.Gauge(ch, "chronik_raftgroup_awake_replicas", "Replicas on this node whose Raft timers run.", r.Awake)
	metric.Gauge(ch, "chronik_broker_late_seconds",
		"How late this node's timers were in the last seconds. It is 0 with enough CPU.", r.Late.Seconds())
}

// collectReturn writes the progress of this node's return. All values are 0 if there is none.
func (v *View) collectReturn(ch chan<- prometheus.Metric) {
	r := cmp.Or(v.returning.Load(), &api.Return{})
	metric.Gauge(ch, "chronik_broker_return_replicas",
		"Replicas of this node while it catches up after an outage, and otherwise 0.", r.ReplicasTotal)
	metric.Gauge(ch, "chronik_broker_return_done_replicas", "Replicas that are up to date, while this node catches up.",
		r.ReplicasDone)
	metric.Gauge(ch, "chronik_broker_return_size_bytes",
		"Size of the replicas that had to catch up, while this node catches up.", r.BytesTotal)
	metric.Gauge(ch, "chronik_broker_return_done_bytes",
		"The part of chronik_broker_return_size_bytes that this node has.", r.BytesDone)
	metric.Gauge(ch, "chronik_broker_return_left_seconds",
		"Estimated time until this node has caught up, 0 if it is unknown.", r.SecondsLeft)
	metric.Gauge(ch, "chronik_broker_return_stalled_seconds",
		"Time for which this node has made no progress in catching up, 0 below 30 seconds.", r.StalledSeconds)
}

// collectTimings writes how long the work of all replicas takes.
func (v *View) collectTimings(ch chan<- prometheus.Metric) {
	t := v.opt.Host.Timings()
	metric.Histogram(ch, "chronik_raftgroup_apply_stall_seconds",
		"Time for which the capture of a checkpoint stops the apply worker.", times(t.Stall))
	metric.Gauge(ch, "chronik_raftgroup_apply_stall_max_seconds",
		"The longest chronik_raftgroup_apply_stall_seconds.", t.Stall.Max.Seconds())
	for writing, apply := range map[string]raftgroup.Timing{"false": t.ApplyQuiet, "true": t.ApplyWriting} {
		metric.Histogram(ch, "chronik_raftgroup_apply_seconds{writing}",
			"Duration of calls that apply entries to a state machine. writing is true while this node writes a "+
				"checkpoint.", times(apply), writing)
	}
	metric.Histogram(ch, "chronik_snapshot_create_seconds",
		"Time to write a checkpoint, including the sync of its segments.",
		times(t.Created))
	metric.Counter(ch, "chronik_snapshot_created_bytes_total", "Size of the checkpoint files written.", t.CreatedBytes)
	metric.Histogram(ch, "chronik_snapshot_receive_seconds",
		"Time from the offer of a snapshot until this node has all of it on disk.", times(t.Received))
	metric.Histogram(ch, "chronik_snapshot_install_seconds",
		"Time from a fully received snapshot until the replica uses it.",
		times(t.Installed))
}

// isBehind reports whether a voter could not take over the leadership soon.
func isBehind(f raftgroup.Follower) bool {
	return !f.Learner && (!f.Flaws().TakesNewRecords() || f.Lag > metadata.CatchUpEntries)
}

// collectTransfers emits the state of each peer, and of the transfers from and to it.
func (v *View) collectTransfers(ch chan<- prometheus.Metric) {
	in, out := v.opt.Receiver.Transfers(), v.opt.Server.Transfers()
	for dir, n := range map[snapshot.Direction]int{snapshot.Incoming: len(in), snapshot.Outgoing: len(out)} {
		metric.Gauge(ch, "chronik_snapshot_transfers{direction}", "Running snapshot transfers.", n, string(dir))
	}
	metric.Counter(ch, "chronik_snapshot_sent_bytes_total", "Snapshot bytes sent.", v.opt.Server.Stats().BytesSent)
	all := append(in, out...)
	for _, p := range v.opt.Transport.Peers() {
		metric.Gauge(ch, "chronik_transport_peer_up{peer}", "1 while a peer is connected.", metric.Bool(p.Up),
			p.Node.String())
		metric.Counter(ch, "chronik_transport_sent_bytes_total{peer}",
			"Bytes of heartbeats and entries sent to a peer.", p.BytesSent, p.Node.String())
		metric.Counter(ch, "chronik_transport_received_bytes_total{peer}",
			"Bytes of heartbeats and entries received from a peer.", p.BytesReceived, p.Node.String())
		metric.Counter(ch, "chronik_transport_sent_messages_total{peer}",
			"Network messages with heartbeats and entries sent to a peer.", p.MessagesSent, p.Node.String())
		for _, dir := range []snapshot.Direction{snapshot.Incoming, snapshot.Outgoing} {
			var done, total int64
			var rate, left float64
			tries := 0
			for _, t := range all {
				if t.Peer == p.Node && t.Direction == dir {
					done, total, rate = done+t.BytesDone, total+t.BytesTotal, rate+t.Rate
					left, tries = max(left, t.Left().Seconds()), max(tries, t.Attempts)
				}
			}
			labels := []string{string(dir), p.Node.String()}
			metric.Gauge(ch, "chronik_snapshot_transfer_done_bytes{direction,peer}",
				"Finished bytes of the running snapshot transfers with a peer.", done, labels...)
			metric.Gauge(ch, "chronik_snapshot_transfer_size_bytes{direction,peer}",
				"Total size of the running snapshot transfers with a peer.", total, labels...)
			metric.Gauge(ch, "chronik_snapshot_transfer_bytes_per_second{direction,peer}",
				"Rate of the running snapshot transfers with a peer.", rate, labels...)
			metric.Gauge(ch, "chronik_snapshot_transfer_left_seconds{direction,peer}",
				"Longest estimated time left of the running snapshot transfers with a peer.", left, labels...)
			metric.Gauge(ch, "chronik_snapshot_transfer_attempts{direction,peer}",
				"Most attempts of a running snapshot transfer with a peer.", tries, labels...)
		}
	}
}

// times converts a histogram of the host.
func times(t raftgroup.Timing) metric.Times {
	out := metric.Times{Sum: t.Sum.Seconds(), Buckets: make(map[float64]uint64, raftgroup.TimingBuckets)}
	for i, n := range t.Buckets {
		out.Count += n
		if bound := raftgroup.TimingBound(i); bound > 0 {
			out.Buckets[bound.Seconds()] = out.Count
		}
	}
	return out
}
