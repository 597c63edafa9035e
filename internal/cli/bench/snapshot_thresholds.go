package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// thresholdSweep compares values of snapshot.threshold_entries.
type thresholdSweep struct {
	Seconds float64        `json:"seconds"`
	Away    float64        `json:"away_seconds"`
	Rows    []thresholdRow `json:"rows"`
	Advice  string         `json:"advice"`
}

// thresholdRow is the result for one threshold. The load is the same for all.
type thresholdRow struct {
	Threshold int `json:"threshold"`
	// Load was measured while all three nodes ran.
	Load latency `json:"load"`
	// Snapshots is how many snapshots all nodes took. SnapshotSeconds is the time that they spent on them
	// in a minute, added up.
	Snapshots       float64 `json:"snapshots"`
	SnapshotSeconds float64 `json:"snapshot_seconds_per_minute"`
	// RaftlogLive is the size of the live entries in the leader's raftlog, RaftlogBytes the size of the raftlog's
	// files, and DiskBytes the size of all files of that node.
	RaftlogLive  float64 `json:"raftlog_live_bytes"`
	RaftlogBytes float64 `json:"raftlog_bytes"`
	DiskBytes    float64 `json:"disk_bytes"`
	// Rejoin is the time that the stopped node needed to catch up, with its disk.
	Rejoin   float64 `json:"rejoin_seconds"`
	Received float64 `json:"received_bytes"`
	Replayed uint64  `json:"entries_replayed"`
}

// sweepClients is high, because one client has only a few outstanding requests to a broker.
const sweepClients = 16

func (f *snapshotFlags) sweep(ctx context.Context) (*thresholdSweep, error) {
	s := &thresholdSweep{Seconds: f.duration.Seconds(), Away: f.away.Seconds()}
	for _, t := range f.thresholds {
		row, err := f.sweepOne(ctx, t)
		if err != nil {
			return nil, fmt.Errorf("threshold %s: %w", thousands(int64(t)), err)
		}
		f.progress("threshold %s: %.0f records/s, p50 %.2f ms, p99 %.2f ms, %.0f snapshots, %.2f s a minute; raftlog "+
			"%.1f MB live; back after %.2f s (%.1f MB received, %d entries replayed)",
			thousands(int64(t)), row.Load.RecordsPerSec, row.Load.P50, row.Load.P99, row.Snapshots, row.SnapshotSeconds,
			row.RaftlogLive/1e6, row.Rejoin, row.Received/1e6, row.Replayed)
		s.Rows = append(s.Rows, row)
	}
	s.Advice = s.advise()
	return s, nil
}

// sweepOne loads a cluster with many small entries of one group, stops a node for a while, and starts
// it again.
func (f *snapshotFlags) sweepOne(ctx context.Context, threshold int) (row thresholdRow, err error) {
	row.Threshold = threshold
	// Only the number of entries triggers snapshots, not bytes, time or the size of the raftlog.
	b, err := f.start(ctx, "snapshot.threshold_entries="+strconv.Itoa(threshold),
		"snapshot.threshold_bytes=1TiB", "snapshot.hold_bytes=0", "raftlog.max_bytes=8GiB")
	if err != nil {
		return row, err
	}
	defer func() { err = errors.Join(err, b.Stop()) }()
	if err := b.topic(ctx, benchTopic, 1); err != nil {
		return row, err
	}
	leader, err := b.leader(ctx, benchTopic)
	if err != nil {
		return row, err
	}
	// Each batch has one record, because the threshold counts entries.
	l, err := startLoad(ctx, b,
		loadOptions{topic: benchTopic, bytes: 256, clients: sweepClients, outstanding: 8, batchBytes: 512})
	if err != nil {
		return row, err
	}
	err = f.sweepLoad(ctx, b, l, leader, &row)
	if err := errors.Join(err, l.end(ctx)); err != nil {
		return row, err
	}
	id := 1 + leader%3
	began := time.Now()
	if err := errors.Join(b.restart(id), b.awaitCaughtUp(ctx, id, 5*time.Minute)); err != nil {
		return row, err
	}
	row.Rejoin = time.Since(began).Seconds()
	r, err := b.replica(ctx, id, benchTopic)
	row.Received, row.Replayed = float64(r.SnapshotBytesReceived), r.EntriesReplayed
	return row, err
}

// sweepLoad measures the load with all nodes. Then it stops one node, and the load continues.
func (f *snapshotFlags) sweepLoad(ctx context.Context, b *cluster, l *load, leader int, row *thresholdRow) error {
	const count, seconds = "chronik_snapshot_create_seconds_count", "chronik_snapshot_create_seconds_sum"
	before, err1 := b.metrics(ctx, b.alive()...)
	w, err2 := l.quiet(ctx, f.duration)
	after, err3 := b.metrics(ctx, b.alive()...)
	m, err4 := b.metrics(ctx, leader)
	disk, err5 := b.diskBytes(leader)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return err
	}
	row.Load = l.between(w)
	row.Snapshots = after[count] - before[count]
	row.SnapshotSeconds = (after[seconds] - before[seconds]) * 60 / f.duration.Seconds()
	row.RaftlogLive, row.RaftlogBytes, row.DiskBytes = m["chronik_raftlog_live_bytes"], m["chronik_raftlog_size_bytes"],
		float64(disk)
	if err := b.node(1 + leader%3).Kill(); err != nil {
		return err
	}
	_, err := l.quiet(ctx, f.away)
	return err
}

// Limits within which the advice treats a threshold as equal to the best.
const (
	enoughThroughput = 0.90
	enoughLatency    = 1.50
	enoughRejoin     = 1.10
	// mostWork is how many seconds of each minute the three nodes may spend on snapshots. More would take
	// I/O from other groups of a real cluster.
	mostWork = 30
)

// choose returns the threshold with the shortest rejoin among those that cost producers little. If several
// are about equal, it returns the largest, which causes the least work. best is the highest throughput.
func (s *thresholdSweep) choose() (chosen thresholdRow, best float64) {
	p99 := s.Rows[0].Load.P99
	for _, r := range s.Rows {
		best, p99 = max(best, r.Load.RecordsPerSec), min(p99, r.Load.P99)
	}
	cheap := slices.DeleteFunc(slices.Clone(s.Rows), func(r thresholdRow) bool {
		return r.Load.RecordsPerSec < enoughThroughput*best || r.Load.P99 > enoughLatency*p99 ||
			r.SnapshotSeconds > mostWork
	})
	if len(cheap) == 0 { // no threshold has both good throughput and good latency
		cheap = slices.DeleteFunc(slices.Clone(s.Rows),
			func(r thresholdRow) bool { return r.Load.RecordsPerSec < best })
	}
	soonest := cheap[0].Rejoin
	for _, r := range cheap {
		soonest = min(soonest, r.Rejoin)
	}
	for _, r := range cheap {
		if r.Rejoin <= enoughRejoin*soonest && r.Threshold > chosen.Threshold {
			chosen = r
		}
	}
	return chosen, best
}

// advise recommends a threshold, and compares it with the smallest and the largest.
func (s *thresholdSweep) advise() string {
	if len(s.Rows) == 0 {
		return ""
	}
	chosen, best := s.choose()
	share := func(r thresholdRow) float64 { return 100 * r.Load.RecordsPerSec / best }
	text := fmt.Sprintf("Choose %s: it has %.0f %% of the best throughput at a p99 of %.1f ms, spends %.1f s per "+
		"minute on snapshots, and a node that was stopped for %.0f s has caught up after %.2f s.",
		thousands(int64(chosen.Threshold)), share(chosen), chosen.Load.P99, chosen.SnapshotSeconds, s.Away,
		chosen.Rejoin)
	for _, r := range []thresholdRow{
		slices.MinFunc(s.Rows, byThreshold), slices.MaxFunc(s.Rows, byThreshold),
	} {
		if r.Threshold != chosen.Threshold {
			text += fmt.Sprintf(" With %s the same figures are %.0f %%, %.1f ms, %.1f s and %.2f s.",
				thousands(int64(r.Threshold)), share(r), r.Load.P99, r.SnapshotSeconds, r.Rejoin)
		}
	}
	return text
}

func byThreshold(a, b thresholdRow) int { return a.Threshold - b.Threshold }
