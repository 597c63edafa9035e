//go:build linux

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestPollingIsCheapAndTrustsNoOldAnswer(t *testing.T) {
	var asked []int
	var bad int
	pass := inOnePass(3, func(i int) error {
		asked = append(asked, i)
		if i == bad {
			return errors.New("not yet")
		}
		return nil
	})
	for _, bad = range []int{2, 2, 0, -1} {
		if err := pass(); (err == nil) != (bad < 0) {
			t.Errorf("check %d fails, and the pass returns %v", bad, err)
		}
	}
	if want := []int{0, 1, 2, 2, 2, 0, 0, 1, 2}; !slices.Equal(asked, want) {
		t.Errorf("asked %v, want %v", asked, want)
	}
}

func TestFailedStepReplacesOnlyItsOwnValues(t *testing.T) {
	b := &bench{results: &results{}}
	run := func(p peer, size int) *trial {
		b.results.now = &session{}
		return &trial{bench: b, cluster: &cluster{peer: p}, size: size}
	}
	run(&chronikPeer{}, 18_000).note(wipedReturn, 30)
	run(&apacheKafka{}, 2000).note(wipedReturn, 20)
	run(&chronikPeer{}, 2000).note(wipedReturn, 10)
	run(&chronikPeer{}, 2000).noteFailure(stage{shows: []quantity{wipedReturn}}, "too late")
	text := recoveryTables(b.results)
	for _, want := range []string{"rejoins | **failed** | 20.0 s | 30.0 s |", "2,000 partitions, Chronik: too late."} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestCopyKeepsTheOtherTablesOfThePage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "docs")
	const others = "<!-- recovery -->\nold figures\n<!-- end of recovery -->\n"
	page := filepath.Join(dir, figuresPage)
	testkit.NoErr(t, os.MkdirAll(filepath.Dir(page), 0o755))
	testkit.NoErr(t, os.WriteFile(page, []byte(others+"<!-- copy -->\n<!-- end of copy -->\n"), 0o644))
	r := testkit.Must(openResults(dir, recoveryPart))
	r.now = &session{}
	(&trial{bench: &bench{results: r}, cluster: &cluster{peer: &chronikPeer{}}, bytes: 1e9}).note(slowVoteTime, 2)
	testkit.NoErr(t, r.save())

	testkit.NoErr(t, publishRecovery(dir, dir))
	got := string(testkit.Must(os.ReadFile(page)))
	if !strings.HasPrefix(got, others) || !strings.Contains(got, slowVoteTime.title+" | 2.00 s |") {
		t.Errorf("the page is\n%s", got)
	}
}

func TestVotesNeedNoHealthyCluster(t *testing.T) {
	backfilling, joining := &api.Redundancy{AllVote: true}, &api.Redundancy{}
	if !allVote(api.Health{Redundancy: backfilling}) || allVote(api.Health{Redundancy: joining}) {
		t.Error("the redundancy does not decide")
	}
	if !allVote(api.Health{Healthy: true}) || allVote(api.Health{}) {
		t.Error("the health of an older release does not decide")
	}
}

func TestKilledNodeStaysDownWhileWritesWait(t *testing.T) {
	for answered, want := range map[time.Duration]time.Duration{0: leastDown, time.Hour: mostDown} {
		synctest.Test(t, func(t *testing.T) {
			p := &probe{began: time.Now(), gap: time.Second}
			for n := range 10 {
				defer time.AfterFunc(time.Until(p.due(n))+answered, func() { p.answer(n, nil) }).Stop()
			}
			stopped, err := p.staysStopped(t.Context(), p.began)
			down := time.Since(p.began).Round(time.Second)
			if err != nil || down != want || stopped != (want == mostDown) {
				t.Errorf("with answers after %v, it is down for %v; stopped: %v, %v", answered, down, stopped, err)
			}
		})
	}
}

func TestLedgerIsReadFromItsFirstRecords(t *testing.T) {
	got := firstOffsets(map[position]uint32{{0, 9}: 0, {0, 7}: 0, {0, 8}: 0, {1, 20}: 0})
	if len(got) != 2 || got[0].EpochOffset().Offset != 7 || got[1].EpochOffset().Offset != 20 {
		t.Errorf("the consumer begins at %v", got)
	}
}

func TestRecordWithoutAnswerCountsInItsWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &probe{began: time.Now(), gap: probeGap, took: []time.Duration{time.Hour, 1, 0, time.Hour}}
		time.AfterFunc(time.Second, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.took[2] = time.Second
		})
		if got, err := p.p99(t.Context(), p.began.Add(probeGap), p.began.Add(2*probeGap)); err != nil || got != 1000 {
			t.Errorf("the p99 is %v ms, %v", got, err)
		}
	})
}

func TestLedgerFindsAReplacedRecord(t *testing.T) {
	var l ledger
	acked := l.record(probeTopic, 0, recordSize)
	other := l.record(probeTopic, 0, recordSize)
	if err := l.add(acked); err != nil {
		t.Fatal(err)
	}
	wanted := l.topics[probeTopic]
	if l.add(other) == nil || tickOff(wanted, []*kgo.Record{other}) == nil {
		t.Error("another record at the same offset was accepted")
	}
	if err := tickOff(wanted, []*kgo.Record{acked}); err != nil || len(wanted) > 0 {
		t.Errorf("%d records are left, %v", len(wanted), err)
	}
}

func TestRelapseBeginsTheWaitAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, awaited := time.Now(), 0
		check := func() error {
			if awaited == 1 && time.Since(began) >= time.Second {
				return errors.New("it is behind again")
			}
			return nil
		}
		testkit.NoErr(t, lasting(t.Context(), 10*time.Second, check, func() error { awaited++; return nil }))
		if took := time.Since(began); awaited != 2 || took != 11*time.Second {
			t.Errorf("it has waited %d times, for %v", awaited, took)
		}
	})
}

func TestRestartedNodeVotesWithTheNewestEntries(t *testing.T) {
	others := []api.Replica{{RaftGroup: "a", CommitIndex: 5}, {RaftGroup: "b", CommitIndex: 9}}
	for second, votes := range map[*api.Replica]bool{
		{RaftGroup: "b", Role: "follower", LastIndex: 9}: true,
		{RaftGroup: "b", Role: "follower", LastIndex: 8}: false,
		{RaftGroup: "b", Role: "learner", LastIndex: 9}:  false,
		{RaftGroup: "c", Role: "follower", LastIndex: 9}: false,
	} {
		own := []api.Replica{{RaftGroup: "a", Role: "follower", LastIndex: 6}, *second}
		if err := storesCommitted(own, others); (err == nil) != votes {
			t.Errorf("with %+v: %v", *second, err)
		}
	}
}
