package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// sizeRow is the result for a partition with a state of one size.
type sizeRow struct {
	Size string `json:"size"`
	// Bytes is the size of the partition's segments.
	Bytes int64 `json:"bytes"`
	// Create is the time of the first snapshot, which syncs all data written since the start. Again is the mean
	// time of the later ones, which are taken under load.
	Create  float64 `json:"create_seconds"`
	Again   float64 `json:"create_again_seconds"`
	Sent    int64   `json:"bytes_received"`
	Receive float64 `json:"receive_seconds"`
	Install float64 `json:"install_seconds"`
	// Stall comes from the leader's histogram.
	Stall quantiles `json:"apply_stall"`
}

const (
	benchTopic = "bench"
	// noThreshold is never reached, so that snapshots are only taken on request.
	noThreshold = "1000000000"
)

// manualSnapshots returns settings with which a node takes snapshots only on request. They have all records,
// also for a wiped node.
func manualSnapshots(set ...string) []string {
	return append(set, "snapshot.threshold_entries="+noThreshold, "snapshot.threshold_bytes=1TiB",
		"snapshot.keep_entries=0", "raftlog.max_bytes=4GiB", "snapshot.backfill=false")
}

func (f *snapshotFlags) measureSizes(ctx context.Context) ([]sizeRow, error) {
	var rows []sizeRow
	for _, s := range f.sizes {
		n, err := parseSize(s)
		if err != nil {
			return nil, err
		}
		row, err := f.measureSize(ctx, s, n)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s, err)
		}
		f.progress("sizes, %s: created in %.3f s, again in %.3f s, received in %.3f s, installed in %.3f s; stall "+
			"p50 %.3f ms, p99 %.3f, p99.9 %.3f, max %.3f of %d",
			s, row.Create, row.Again, row.Receive, row.Install, row.Stall.P50, row.Stall.P99, row.Stall.P999,
			row.Stall.Max, row.Stall.Count)
		rows = append(rows, row)
	}
	return rows, nil
}

func (f *snapshotFlags) measureSize(ctx context.Context, size string, n int64) (row sizeRow, err error) {
	row.Size = size
	b, err := f.start(ctx, manualSnapshots()...)
	if err != nil {
		return row, err
	}
	defer func() { err = errors.Join(err, b.Stop()) }()
	if err := b.topic(ctx, benchTopic, 1); err != nil {
		return row, err
	}
	if err := fill(ctx, b, benchTopic, n); err != nil {
		return row, err
	}
	leader, err := b.leader(ctx, benchTopic)
	if err != nil {
		return row, err
	}
	if err := b.snapshotDone(ctx, leader, benchTopic); err != nil {
		return row, err
	}
	const created = "Created snapshot for " + benchTopic + "-0"
	first, err := b.logged(leader, created)
	if err != nil {
		return row, err
	}
	if row.Stall, err = f.stallUnderLoad(ctx, b, leader); err != nil {
		return row, err
	}
	all, err := b.logged(leader, created)
	if err != nil {
		return row, err
	}
	row.Create, row.Again = first[0].Seconds(), meanSeconds(all[len(first):])
	return row, f.receiveWiped(ctx, b, leader, &row)
}

// stallUnderLoad takes snapshots one after the other for a few seconds under load, and returns the stalls
// that the leader measured.
func (f *snapshotFlags) stallUnderLoad(ctx context.Context, b *cluster, leader int) (quantiles, error) {
	l, err := startLoad(ctx, b, loadOptions{topic: benchTopic, bytes: 1 << 10, perSecond: f.rate})
	if err != nil {
		return quantiles{}, err
	}
	const series = "chronik_raftgroup_apply_stall_seconds"
	before, err := b.metrics(ctx, leader)
	for l.now() < 5*time.Second && err == nil {
		err = b.snapshotDone(ctx, leader, benchTopic)
	}
	after, merr := b.metrics(ctx, leader)
	if err := errors.Join(err, merr, l.end(ctx)); err != nil {
		return quantiles{}, err
	}
	return histogram(before, after, series), nil
}

// receiveWiped wipes a follower, starts it again and measures the transfer.
func (f *snapshotFlags) receiveWiped(ctx context.Context, b *cluster, leader int, row *sizeRow) error {
	id, err := b.wipeFollower(ctx, leader, benchTopic)
	if err == nil {
		err = b.awaitCaughtUp(ctx, id, 10*time.Minute)
	}
	if err != nil {
		return err
	}
	received, err1 := b.logged(id, "Received snapshot for "+benchTopic+"-0")
	installed, err2 := b.logged(id, "Successfully installed snapshot for "+benchTopic+"-0")
	r, err3 := b.replica(ctx, id, benchTopic)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if len(received) == 0 || len(installed) == 0 {
		return fmt.Errorf("node %d received %d snapshots and installed %d", id, len(received), len(installed))
	}
	row.Receive = received[len(received)-1].Seconds()
	row.Install = max(0, installed[len(installed)-1].Seconds()-row.Receive)
	row.Sent = int64(r.SnapshotBytesReceived)
	m, err := b.metrics(ctx, id)
	row.Bytes = int64(m[`chronik_partition_size_bytes{partition="0",topic="`+benchTopic+`"}`])
	return err
}

// wipeFollower starts the node after the leader again without its data, and returns its id. It then gets a snapshot
// with all records of the topic.
func (b *cluster) wipeFollower(ctx context.Context, leader int, topic string) (int, error) {
	id := 1 + leader%3
	if err := cmp.Or(b.node(id).Kill(), b.snapshotDone(ctx, leader, topic), b.node(id).Wipe()); err != nil {
		return 0, err
	}
	return id, b.restart(id)
}

// snapshotDone takes snapshots of a topic and waits until the leader of partition 0 has completed its own.
func (b *cluster) snapshotDone(ctx context.Context, leader int, topic string) error {
	before, err := b.replica(ctx, leader, topic)
	if err != nil || (before.CheckpointIndex >= before.AppliedIndex && before.CheckpointIndex > 0) {
		return err
	}
	if err := b.snapshot(ctx, topic); err != nil {
		return err
	}
	return wait(ctx, 5*time.Minute, "no snapshot of "+topic, func() (bool, error) {
		// No snapshot is created if the last one contains everything applied. The first look may have missed that one.
		now, err := b.replica(ctx, leader, topic)
		return now.CheckpointsCreated > before.CheckpointsCreated || now.CheckpointIndex >= before.AppliedIndex, err
	})
}

func meanSeconds(ds []time.Duration) float64 {
	sum := time.Duration(0)
	for _, d := range ds {
		sum += d
	}
	return (sum / time.Duration(max(1, len(ds)))).Seconds()
}

// addGrowth adds the growth of each series between two scrapes.
func (m metrics) addGrowth(before, after metrics) {
	for s, v := range after {
		m[s] += v - before[s]
	}
}

// histogram evaluates a histogram without labels between two scrapes. A quantile is the upper bound of its
// bucket, so it is never too small. If the node exports a maximum, that is the maximum since its start.
func histogram(before, after metrics, series string) quantiles {
	type bucket struct {
		le float64
		n  float64 // observations of at most le
	}
	var bs []bucket
	prefix := series + `_bucket{le="`
	for s, v := range after {
		text, ok := strings.CutPrefix(s, prefix)
		if !ok {
			continue
		}
		le, err := strconv.ParseFloat(strings.TrimSuffix(text, `"}`), 64) // +Inf too
		if err != nil {
			continue
		}
		bs = append(bs, bucket{le: le, n: v - before[s]})
	}
	slices.SortFunc(bs, func(a, b bucket) int { return cmp.Compare(a.le, b.le) })
	total := after[series+"_count"] - before[series+"_count"]
	at := func(q float64) float64 {
		for _, b := range bs {
			if total > 0 && b.n >= math.Ceil(q*total) {
				return 1e3 * b.le
			}
		}
		return 0
	}
	v := quantiles{Count: int(total), P50: at(0.5), P99: at(0.99), P999: at(0.999), Max: at(1)}
	if most, ok := after[strings.TrimSuffix(series, "_seconds")+"_max_seconds"]; ok {
		v.Max = 1e3 * most
	}
	return v
}
