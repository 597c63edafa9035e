package past

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/harness"
)

const (
	waitTimeout = 2 * time.Minute
	// A run has two topics, two shards for each kind of coordinator, and the metadata.
	partitions = 4
	groups     = 2*partitions + 2*2 + 1
)

// TestLongPast is the short form of TestNightlyPast.
func TestLongPast(t *testing.T) {
	harness.Long(t)
	play(t, plan{tiered: true, rounds: 1, commits: 10, restores: 1})
}

// TestNightlyPast restores random restore points of a cluster with faults, and the moments at which the clients paused.
func TestNightlyPast(t *testing.T) {
	harness.Nightly(t)
	for run := range 4 {
		tiered := run%2 == 1
		t.Run(fmt.Sprintf("run %d, tiered %v", run+1, tiered), func(t *testing.T) {
			play(t, plan{tiered: tiered, rounds: 3, commits: 200, restores: 8})
		})
	}
}

// TestNightlyAllDisksLost loses the cluster at the worst time: just before the uploads of a full minute.
func TestNightlyAllDisksLost(t *testing.T) {
	harness.Nightly(t)
	const partitions = 100
	s := start(t)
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
	// restores is the number of random restore points.
	restores int
}

func play(t *testing.T, p plan) {
	s := start(t, "object_store.upload_interval=1s", "group.partitions=2", "txn.partitions=2")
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
	began := s.nextRestorePoint()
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
		s.nextRestorePoint()
		if p.tiered {
			s.Eventually(waitTimeout, "segments are cold", s.hasRemote)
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

// site is a cluster and its object store.
type site struct {
	*harness.Cluster
	t     *testing.T
	store *harness.Store
	// old is the folder of the first cluster.
	old *layout.Cluster
}

func start(t *testing.T, settings ...string) *site {
	s := &site{t: t, store: harness.NewStore(t)}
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

func (s *site) hasRemote() error {
	if len(s.store.Matching("/index")) < 8 {
		return errors.New("too few are in the store")
	}
	return nil
}

// nextRestorePoint waits for a complete restore point after now.
func (s *site) nextRestorePoint() (at time.Time) {
	since := time.Now()
	s.Eventually(waitTimeout, "a complete moment", func() error {
		for _, m := range testkit.Must(s.old.RestorePoints(s.t.Context())) {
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
func (s *site) complete(m layout.RestorePoint) bool {
	return len(testkit.Must(s.old.ReadRestorePoint(s.t.Context(), m)).RaftGroups) == groups
}

// pause returns a restore point at which no transaction runs.
func (s *site) pause(l *load) time.Time {
	l.pause.Lock()
	defer l.pause.Unlock()
	return s.nextRestorePoint()
}

// lose ends all nodes and the clients, and empties the disk of the node that will be restored.
func (s *site) lose(l *load) {
	for id := 1; id <= 3; id++ {
		s.Kill(id)
	}
	l.stop()
	s.store.Mend()
	s.Wipe(1)
}

// restore fills the directory of node 1.
func (s *site) restore(args ...string) (*restore.Report, error) {
	out, err := s.CLI(append([]string{
		"restore", "--from", s.store.URL, "--cluster", s.old.ID(), "--node-id", "1", "--data-dir", s.Node(1).Dir,
		"--json",
	}, args...)...)
	if err != nil {
		return nil, err
	}
	rep := &restore.Report{}
	return rep, json.Unmarshal([]byte(out), rep)
}

// judge restores a restore point, checks it, and returns the number of half transactions.
func (s *site) judge(l *load, at time.Time, remote bool) int {
	rep, err := s.restore("--at=" + layout.RestorePointText(at))
	testkit.NoErr(s.t, err)
	segments := 0
	for _, g := range rep.RaftGroups {
		if g.Outcome != restore.Kept || !g.At.Equal(at) || len(g.Notes) > 0 {
			s.t.Errorf("restore of %v: %+v", at, g)
		}
		segments += g.RemoteSegments
	}
	if remote && segments == 0 {
		s.t.Errorf("%v has no cold segments", at)
	}
	s.Restart(1)
	s.Eventually(waitTimeout, "the restored node serves", func() error { return s.Ready(1) })
	whole, halves := read(s.t, s.Cluster).check(s.t, l, at)
	s.t.Logf("%s: %d whole transactions, %d halves, %d cold segments", layout.RestorePointText(at),
		whole, halves, segments)
	s.Kill(1)
	s.Wipe(1)
	return halves
}

// judgeRandom restores n complete restore points outside the pauses. One that lacks groups must be refused.
func (s *site) judgeRandom(l *load, from time.Time, pauses []time.Time, n int) {
	all := testkit.Must(s.old.RestorePoints(s.t.Context()))
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	restored, refused, halves := 0, 0, 0
	for _, m := range all {
		switch {
		case m.At.Before(from) || slices.ContainsFunc(pauses, m.At.Equal):
		case !s.complete(m) && refused < n:
			refused++
			_, err := s.restore("--at=" + layout.RestorePointText(m.At))
			if err == nil || !strings.Contains(err.Error(), "the nearest complete moment") {
				s.t.Fatalf("restore of %v, which lacks groups: %v", m.At, err)
			}
		case s.complete(m) && restored < n:
			restored++
			halves += s.judge(l, m.At, false)
		}
	}
	s.t.Logf("of %d moments, %d are restored with %d half transactions; %d were refused", len(all), restored, halves,
		refused)
}
