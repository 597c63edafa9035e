package observe

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"

	"chronik/internal/raft/raftgroup"
)

// A node has about ten series for each replica. The library of Prometheus allocates, hashes and sorts each series,
// which takes seconds for a large node. So this file writes their text itself. No value of their labels needs escapes.

// replicaSeries has the values of one replica.
type replicaSeries struct {
	topic, role, state string
	partition          int32
	followers          []raftgroup.Follower
	// values has one for each of the first n replicaGauges.
	values [len(replicaGauges)]int64
	n      int
}

type gauge struct{ name, help string }

var infoGauge = gauge{"chronik_raftgroup_replica_info", "1 for each replica on this node, by role and state."}

var replicaGauges = [...]gauge{
	{"chronik_raftgroup_first_index", "First index of a replica's Raft log."},
	{"chronik_raftgroup_last_index", "Last index of a replica's Raft log."},
	{"chronik_raftgroup_snapshot_index", "Index of a replica's latest checkpoint, 0 if it has none."},
	{"chronik_partition_high_watermark_offset", "Offset after the last readable record."},
	{
		"chronik_partition_unstable_records",
		"Records that consumers with read_committed do not get yet, because a transaction is open.",
	},
	{"chronik_partition_log_start_offset", "First readable offset."},
	{"chronik_partition_size_bytes", "Bytes of a partition's segments."},
}

var followerGauges = [...]gauge{
	{"chronik_raftgroup_replication_lag_entries", "Entries that a follower lacks, as its leader sees it."},
	{"chronik_raftgroup_replication_lag_bytes", "Estimated size of the entries that a follower lacks."},
	{"chronik_raftgroup_match_index", "Highest index known to be durable on a follower, as its leader sees it."},
}

func (v *View) readSeries() []replicaSeries {
	img := v.opt.Metadata.Image()
	replicas := v.opt.Host.Replicas()
	all := make([]replicaSeries, 0, len(replicas))
	for i, r := range replicas {
		replaced := i+1 < len(replicas) && replicas[i+1].Group() == r.Group()
		deleted := img.Deleted(r.Group())
		if replaced || deleted {
			continue // the series belong to its successor, or to a new topic with the same name
		}
		st := r.Status()
		s := replicaSeries{
			topic: st.Topic, partition: st.Partition, role: st.Role.String(), state: shownState(st.State),
			followers: newestByNode(st.Followers),
		}
		s.n = copy(s.values[:], []int64{int64(st.FirstIndex), int64(st.LastIndex), int64(st.CheckpointIndex)})
		if p := v.opt.Partitions.OfReplica(st.Group, st.Replica); p != nil {
			of := p.Stats()
			onDisk := max(0, of.Bytes-missingBytes(r))
			s.n += copy(s.values[s.n:],
				[]int64{of.HighWatermark, of.HighWatermark - of.LastStable, of.LogStartOffset, onDisk})
		}
		all = append(all, s)
	}
	return all
}

// newestByNode returns one follower for each node. While one replica replaces another, a group has both on the node.
func newestByNode(followers []raftgroup.Follower) []raftgroup.Follower {
	replaced := func(f raftgroup.Follower) bool {
		return slices.ContainsFunc(followers, func(other raftgroup.Follower) bool {
			return other.Node == f.Node && other.Replica > f.Replica
		})
	}
	if !slices.ContainsFunc(followers, replaced) {
		return followers
	}
	return slices.DeleteFunc(slices.Clone(followers), replaced)
}

// WriteReplicaMetrics writes the series of single replicas in the text format of Prometheus.
func (v *View) WriteReplicaMetrics(w io.Writer) error {
	return writeSeries(w, v.series.paced(v.readSeries))
}

func writeSeries(to io.Writer, all []replicaSeries) error {
	w := seriesWriter{out: bufio.NewWriterSize(to, 64<<10)}
	for i := range all {
		s := &all[i]
		w.begin(infoGauge)
		w.number("partition", s.partition)
		w.text(`role="`, s.role, `",state="`, s.state, `",`)
		w.end(s.topic, 1)
	}
	for at, g := range replicaGauges {
		for i := range all {
			if s := &all[i]; at < s.n {
				w.begin(g)
				w.number("partition", s.partition)
				w.end(s.topic, s.values[at])
			}
		}
	}
	for at, g := range followerGauges {
		for i := range all {
			for _, f := range all[i].followers {
				values := [len(followerGauges)]int64{int64(f.Lag), f.LagBytes, int64(f.Match)}
				w.begin(g)
				w.number("node", int32(f.Node))
				w.number("partition", all[i].partition)
				w.end(all[i].topic, values[at])
			}
		}
	}
	return w.out.Flush()
}

// seriesWriter writes lines of gauges. The labels are in the order of the alphabet, so the topic is the last one.
type seriesWriter struct {
	out  *bufio.Writer
	name string // of the last line
	line []byte
}

func (w *seriesWriter) begin(g gauge) {
	w.line = w.line[:0]
	if w.name != g.name {
		w.name = g.name
		w.line = fmt.Appendf(w.line, "# HELP %s %s\n# TYPE %s gauge\n", g.name, g.help, g.name)
	}
	w.text(g.name, "{")
}

func (w *seriesWriter) text(parts ...string) {
	for _, s := range parts {
		w.line = append(w.line, s...)
	}
}

func (w *seriesWriter) number(label string, n int32) {
	w.text(label, `="`)
	w.line = append(strconv.AppendInt(w.line, int64(n), 10), `",`...)
}

func (w *seriesWriter) end(topic string, value int64) {
	w.text(`topic="`, topic, `"} `)
	w.line = append(strconv.AppendInt(w.line, value, 10), '\n')
	_, _ = w.out.Write(w.line) // Flush returns the error
}
