//go:build long

package objstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness"
)

const (
	waitTimeout = 2 * time.Minute
	// A run has two topics, two shards for each kind of coordinator, and the metadata.
	partitions = 4
	groups     = 2*partitions + 2*2 + 1
)

// TestPast is the short form of TestFull_Past.
func TestPast(t *testing.T) {
	play(t, plan{tiered: true, rounds: 1, commits: 10, restores: 1})
}

// TestFull_Past restores random recovery points of a cluster with faults, and the moments at which the clients paused.
func TestFull_Past(t *testing.T) {
	testkit.Full(t)
	for run := range 4 {
		tiered := run%2 == 1
		t.Run(fmt.Sprintf("run %d, tiered %v", run+1, tiered), func(t *testing.T) {
			play(t, plan{tiered: tiered, rounds: 3, commits: 200, restores: 8})
		})
	}
}

// TestFull_AllDisksLost loses the cluster at the worst time: just before the uploads of a full minute.
func TestFull_AllDisksLost(t *testing.T) {
	testkit.Full(t)
	const partitions = 100
	s := startBackedUp(t)
	s.CreateTopic(source, partitions)
	l := write(t, s.Cluster, partitions, 50*time.Millisecond)
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(3 * time.Minute)))
	s.store.Down(true)
	s.lose(l)
	rep := testkit.Must(s.restore())
	var lost time.Duration
	for _, g := range rep.RaftGroups {
		if g.Topic != source {
			continue
		}
		if acked := l.acked[g.Partition]; g.NextOffset < int64(len(acked)) {
			lost = max(lost, acked[len(acked)-1].Sub(acked[g.NextOffset]))
		}
	}
	t.Logf("%d partitions with %d records each: at most %v of records are lost", partitions, len(l.acked[0]),
		lost.Round(time.Second/10))
	harness.AtMost(t, "the lost records", lost, 90*time.Second)
}

// plan describes a run. Each round has the death of a node, a failure of the store and a pause.
type plan struct {
	tiered bool
	// commits is the number of transactions between two events.
	rounds, commits int
	// restores is the number of random recovery points.
	restores int
}

func play(t *testing.T, p plan) {
	s := startBackedUp(t, "object_store.upload_interval=1s", "group.partitions=2", "txn.partitions=2")
	var configs []string
	if p.tiered {
		configs = []string{"remote.storage.enable=true", "segment.bytes=16384", "local.retention.bytes=16384"}
	}
	s.CreateTopic(source, partitions, configs...)
	s.CreateTopic(target, partitions, configs...)
	l := write(t, s.Cluster, partitions, 10*time.Millisecond)
	l.copy("first")
	l.copy("second")
	work := func() {
		since := time.Now()
		s.Eventually(waitTimeout, "the clients commit", func() error { return l.commitsAfter(since, p.commits) })
	}
	work()
	began := s.nextRecoveryPoint()
	var pauses []time.Time
	for range p.rounds {
		victim := 1 + rand.IntN(3)
		s.Kill(victim)
		s.store.Down(true)
		since := time.Now() // the copiers may need remote records, so only the writer shows progress
		s.Eventually(waitTimeout, "the writer goes on", func() error { return l.writesAfter(since, p.commits) })
		s.store.Mend()
		work()
		s.Restart(victim)
		s.nextRecoveryPoint()
		if p.tiered {
			s.Eventually(waitTimeout, "segments are remote", s.hasRemote)
		}
		pauses = append(pauses, s.pause(l))
	}
	s.lose(l)
	for _, at := range pauses {
		if halves := s.judge(l, at, p.tiered); halves != 0 {
			t.Errorf("%d half transactions in a pause", halves)
		}
	}
	s.judgeRandom(l, began, pauses, p.restores)
}

// backedUp is a cluster and its object store.
type backedUp struct {
	*harness.Cluster
	t     *testing.T
	store *harness.Store
	// old is the folder of the first cluster.
	old *layout.Cluster
}

func startBackedUp(t *testing.T, settings ...string) *backedUp {
	s := &backedUp{t: t, store: harness.NewStore(t)}
	s.Cluster = harness.Start(t, harness.Options{Set: append(settings, s.store.Setting())})
	all := layout.New(s.store.Mem)
	s.Eventually(waitTimeout, "the cluster has a folder", func() error {
		ids := testkit.Must(all.Clusters(t.Context()))
		if len(ids) == 0 {
			return errors.New("the store is empty")
		}
		s.old = testkit.Must(all.Cluster(ids[0]))
		return nil
	})
	return s
}

func (s *backedUp) hasRemote() error {
	if len(s.store.Matching("/index")) < 8 {
		return errors.New("too few are in the store")
	}
	return nil
}

// nextRecoveryPoint waits for a complete recovery point after now.
func (s *backedUp) nextRecoveryPoint() (at time.Time) {
	since := time.Now()
	s.Eventually(waitTimeout, "a complete recovery point", func() error {
		for _, m := range testkit.Must(s.old.RecoveryPoints(s.t.Context())) {
			if m.At.After(since) && s.complete(m) {
				at = m.At
				return nil
			}
		}
		return errors.New("there is none")
	})
	return at
}

// complete reports whether the notes name all groups of a run.
func (s *backedUp) complete(m layout.RecoveryPoint) bool {
	return len(testkit.Must(s.old.ReadRecoveryPoint(s.t.Context(), m)).RaftGroups) == groups
}

// pause returns a recovery point at which no transaction runs.
func (s *backedUp) pause(l *load) time.Time {
	l.pause.Lock()
	defer l.pause.Unlock()
	return s.nextRecoveryPoint()
}

// lose ends all nodes and the clients, and empties the disk of the node that will be restored.
func (s *backedUp) lose(l *load) {
	for id := 1; id <= 3; id++ {
		s.Kill(id)
	}
	l.stop()
	s.store.Mend()
	s.Wipe(1)
}

// restore fills the directory of node 1.
func (s *backedUp) restore(args ...string) (*restore.Report, error) {
	out, err := s.CLI(append([]string{
		"backup", "restore", "--from", s.store.URL, "--cluster", s.old.ID(), "--node-id", "1",
		"--data-dir", s.Node(1).Dir, "--json", "--accept-loss",
	}, args...)...)
	if err != nil {
		return nil, err
	}
	rep := &restore.Report{}
	return rep, json.Unmarshal([]byte(out), rep)
}

// judge restores a recovery point, checks it, and returns the number of half transactions.
func (s *backedUp) judge(l *load, at time.Time, remote bool) int {
	rep, err := s.restore("--at=" + layout.RecoveryPointText(at))
	testkit.NoErr(s.t, err)
	segments := 0
	for _, g := range rep.RaftGroups {
		if g.Outcome != restore.Kept || !g.At.Equal(at) || len(g.Notes) > 0 {
			s.t.Errorf("restore of %v: %+v", at, g)
		}
		segments += g.RemoteSegments
	}
	if remote && segments == 0 {
		s.t.Errorf("%v has no remote segments", at)
	}
	s.Restart(1)
	s.Eventually(waitTimeout, "the restored node serves", func() error { return s.Ready(1) })
	whole, halves := read(s.t, s.Cluster).check(s.t, l, at)
	s.t.Logf("%s: %d whole transactions, %d halves, %d remote segments", layout.RecoveryPointText(at),
		whole, halves, segments)
	s.Kill(1)
	s.Wipe(1)
	return halves
}

// judgeRandom restores n complete recovery points outside the pauses. One that lacks groups must be refused.
func (s *backedUp) judgeRandom(l *load, from time.Time, pauses []time.Time, n int) {
	all := testkit.Must(s.old.RecoveryPoints(s.t.Context()))
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	restored, refused, halves := 0, 0, 0
	for _, m := range all {
		switch {
		case m.At.Before(from) || slices.ContainsFunc(pauses, m.At.Equal):
		case !s.complete(m) && refused < n:
			refused++
			_, err := s.restore("--at=" + layout.RecoveryPointText(m.At))
			if err == nil || !strings.Contains(err.Error(), "the nearest complete recovery point") {
				s.t.Fatalf("restore of %v, which lacks groups: %v", m.At, err)
			}
		case s.complete(m) && restored < n:
			restored++
			halves += s.judge(l, m.At, false)
		}
	}
	s.t.Logf("of %d recovery points, %d are restored with %d half transactions; %d were refused", len(all), restored,
		halves,
		refused)
}

// restored is the content of a restored cluster.
type restored struct {
	// ends and offsets have the end and the committed offset of each partition of the source.
	ends, offsets map[int32]int64
	// copies counts the committed records in the target, by transaction.
	copies map[string]int
}

// read reads both topics from node 1, and the offsets of the copiers.
func read(t *testing.T, c *harness.Cluster) *restored {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(c.Node(1).Kafka), kgo.ConsumeTopics(source, target),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.MetadataMinAge(100*time.Millisecond)))
	defer cl.Close()
	adm := kadm.NewClient(cl)
	r := &restored{ends: map[int32]int64{}, offsets: map[int32]int64{}, copies: map[string]int{}}
	var ends kadm.ListedOffsets
	// The metadata also names the nodes that have not joined yet, and the client may ask one of them.
	c.Eventually(waitTimeout, "the offsets", func() (err error) {
		ends, err = adm.ListEndOffsets(ctx, source, target)
		offsets, fetchErr := adm.FetchOffsets(ctx, copiers)
		offsets.Each(func(o kadm.OffsetResponse) { r.offsets[o.Partition] = o.At })
		return cmp.Or(err, ends.Error(), fetchErr, offsets.Error())
	})
	unread := 0
	ends.Each(func(o kadm.ListedOffset) { unread += int(min(o.Offset, 1)) })
	for unread > 0 {
		fs := cl.PollFetches(ctx)
		testkit.NoErr(t, fs.Err())
		for _, rec := range fs.Records() {
			if rec.Offset+1 == ends[rec.Topic][rec.Partition].Offset {
				unread--
			}
			r.add(t, rec)
		}
	}
	return r
}

func (r *restored) add(t *testing.T, rec *kgo.Record) {
	switch {
	case rec.Topic == source:
		if string(rec.Value) != (recordPosition{rec.Partition, r.ends[rec.Partition]}).value() {
			t.Fatalf("%s-%d has %.20q at offset %d", source, rec.Partition, rec.Value, rec.Offset)
		}
		r.ends[rec.Partition]++
	case !rec.Attrs.IsControl():
		r.copies[string(rec.Key)]++
	}
}

// check compares the cluster of a recovery point with the history, and returns the numbers of whole and of half
// transactions.
func (r *restored) check(t *testing.T, l *load, at time.Time) (whole, halves int) {
	for p, acked := range l.acked {
		end, offset := r.ends[int32(p)], r.offsets[int32(p)]
		if end < int64(len(acked)) && acked[end].Before(at) {
			t.Errorf("%s-%d lacks offset %d, which was acknowledged %v earlier", source, p, end, at.Sub(acked[end]))
		}
		if offset > end {
			t.Errorf("the group skips records: %s-%d ends at %d, its offset is %d", source, p, end, offset)
		}
	}
	for _, txn := range l.transactions {
		copies, passed := r.copies[txn.name], 0
		for _, rec := range txn.records {
			if rec.offset < r.offsets[rec.partition] {
				passed++
			}
		}
		switch committed := !txn.committedAt.IsZero(); {
		case txn.aborted && copies > 0:
			t.Errorf("the aborted transaction %s has %d committed records", txn.name, copies)
		case copies == len(txn.records) && passed == copies:
			whole++
		case committed && txn.committedAt.Before(at):
			t.Errorf("transaction %s was committed %v earlier: of its %d records, %d are copied and %d are passed",
				txn.name, at.Sub(txn.committedAt), len(txn.records), copies, passed)
		case copies > 0 || (committed && passed > 0):
			halves++
		}
	}
	return whole, halves
}
