package observe

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
)

// Collect writes the metrics of the replicas, the raftlog, and the connections with other nodes.
func (v *View) Collect(ch chan<- prometheus.Metric) {
	v.collectLog(ch)
	v.collectReplicas(ch)
	v.collectTimings(ch)
	v.collectTransfers(ch)
	v.collectSources(ch)
	short := map[bool]int{}
	for _, f := range v.missingQuorums() {
		short[f.Lost]++
	}
	for _, lost := range []bool{false, true} {
		metric.Gauge(ch, "chronik_broker_groups_without_quorum{lost}",
			"Groups without a reachable majority of voters, as this node sees them. lost is true if the disk of a "+
				"voter is lost.", short[lost], strconv.FormatBool(lost))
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
			"Bytes of snapshot transfers to this node, also failed ones, by source.", n, source)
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
	var resting, under, damaged int
	var installs, received, reused uint64
	for _, r := range v.opt.Host.Replicas() {
		st := r.Status()
		row := replicaRow(st)
		count[key{row.Role, row.State}]++
		if st.Idle {
			resting++
		}
		if slices.ContainsFunc(st.Followers, isBehind) {
			under++
		}
		if st.Reason != "" && !st.State.Ended() {
			damaged++
		}
		installs += st.SnapshotsInstalled
		received += st.SnapshotBytesReceived
		reused += st.SnapshotBytesReused
		if v.opt.Host.Replica(st.Group) != r {
			continue // replaced and not yet removed: the series belong to its successor
		}
		v.collectReplica(ch, r, st, row)
	}
	metric.Gauge(ch, "chronik_raftgroup_resting_replicas", "Replicas of idle Raft groups on this node.", resting)
	metric.Gauge(ch, "chronik_raftgroup_under_replicated",
		"Raft groups led here in which a replica is away, halted, receives a snapshot or lags.", under)
	metric.Gauge(ch, "chronik_raftgroup_damaged_replicas",
		"Replicas on this node that run with damaged records, which are not repaired yet.", damaged)
	for k, n := range count {
		metric.Gauge(ch, "chronik_raftgroup_replicas{role,state}", "Replicas on this node by role and state.", n,
			k.role, k.state)
	}
	metric.Counter(ch, "chronik_snapshot_installs_total", "Snapshots installed by live replicas.", installs)
	metric.Counter(ch, "chronik_snapshot_received_bytes_total", "Snapshot bytes received.", received)
	metric.Counter(ch, "chronik_snapshot_reused_bytes_total",
		"Bytes of received snapshots that this node already had.", reused)
}

// collectReplica writes the series of one replica.
func (v *View) collectReplica(
	ch chan<- prometheus.Metric, r *raftgroup.Replica, st raftgroup.Status, row api.Replica,
) {
	part := metric.Label(st.Partition)
	metric.Gauge(ch, "chronik_raftgroup_replica_info{topic,partition,role,state}",
		"1 for each replica on this node, by role and state.", 1, st.Topic, part, row.Role, row.State)
	metric.Gauge(ch, "chronik_raftgroup_first_index{topic,partition}", "First index of a replica's Raft log.",
		st.FirstIndex, st.Topic, part)
	metric.Gauge(ch, "chronik_raftgroup_last_index{topic,partition}", "Last index of a replica's Raft log.",
		st.LastIndex, st.Topic, part)
	metric.Gauge(ch, "chronik_raftgroup_snapshot_index{topic,partition}",
		"Index of a replica's latest checkpoint, 0 if it has none.", st.CheckpointIndex, st.Topic, part)
	for node, f := range newestByNode(st.Followers) {
		metric.Gauge(ch, "chronik_raftgroup_replication_lag_entries{topic,partition,node}",
			"Entries that a follower lacks, as its leader sees it.", f.Lag, st.Topic, part, node.String())
		metric.Gauge(ch, "chronik_raftgroup_replication_lag_bytes{topic,partition,node}",
			"Estimated size of the entries that a follower lacks.", f.LagBytes, st.Topic, part, node.String())
		metric.Gauge(ch, "chronik_raftgroup_match_index{topic,partition,node}",
			"Highest index known to be durable on a follower, as its leader sees it.", f.Match, st.Topic, part,
			node.String())
	}
	if p := v.opt.Partitions.OfReplica(st.Group, st.Replica); p != nil && v.opt.Host.Replica(st.Group) == r {
		of := p.Stats()
		metric.Gauge(ch, "chronik_partition_high_watermark_offset{topic,partition}",
			"Offset after the last readable record.", of.HighWatermark, st.Topic, part)
		metric.Gauge(ch, "chronik_partition_unstable_records{topic,partition}",
			"Records that consumers with read_committed do not get yet, because a transaction is open.",
			of.HighWatermark-of.LastStable, st.Topic, part)
		metric.Gauge(ch, "chronik_partition_log_start_offset{topic,partition}", "First readable offset.",
			of.LogStartOffset, st.Topic, part)
		metric.Gauge(ch, "chronik_partition_size_bytes{topic,partition}", "Bytes of a partition's segments.",
			of.Bytes, st.Topic, part)
	}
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
	receives := f.Alive && !f.Halted && f.State == "StateReplicate"
	return !f.Learner && (!receives || f.Lag > metadata.CatchUpEntries)
}

// newestByNode returns one follower for each node. While one replica replaces another, a group has both on the node.
func newestByNode(followers []raftgroup.Follower) map[ident.NodeID]raftgroup.Follower {
	newest := make(map[ident.NodeID]raftgroup.Follower, len(followers))
	for _, f := range followers {
		if n, ok := newest[f.Node]; !ok || f.Replica > n.Replica {
			newest[f.Node] = f
		}
	}
	return newest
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
