//go:build long

package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// TestRevert takes over Apache Kafka, works for a while, and goes back. Nodes die on both sides.
func TestRevert(t *testing.T) {
	eachVersion(t, func(t *testing.T, v apache.Version) {
		k := startKafka(t, apache.Options{Version: v, SeparateController: true})
		newScene(t, k.site).goBack(func() { k.Kill(2) }, func() {
			k.Start(2)
			k.awaitInSync("orders", 1, 2, 3)
		})
	})
}

func TestFull_RevertToChronik(t *testing.T) {
	testkit.Full(t)
	old := startChronikSource(t)
	newScene(t, old.site).goBack(func() { old.Kill(2) }, func() { old.revive(2) })
}

// goBack promotes with a rollback, and reverts. The judge looks for each acknowledged record in the source.
func (s *scene) goBack(killBroker, startBroker func()) {
	t := s.t
	s.scouts.move(s.site)
	s.settlers.move(s.site)
	s.promote(func() { move(s.site, s.writers()...) }, "--keep-source", "7d")
	s.progress()
	s.killCopier()
	s.cutConnections()
	killBroker()
	s.killCopier()
	s.run("status", "payments")
	startBroker()
	s.scouts.stop() // it stays behind, among markers and aborted records
	s.progress()
	s.settlers.stop()
	for _, w := range s.writers() {
		w.stop()
	}
	killBroker()
	s.Kill(2)
	eventually(t, "the revert is possible", func() error {
		out, err := s.try("revert", "--all", "--dry-run")
		return errors.Join(err, onlyIf(err != nil, out))
	})
	s.revertWhileANodeDies()
	startBroker()
	if err := s.write("orders", "refused", 1); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("a write after the revert: %v", err)
	}
	s.translate(s.read(kgo.ReadCommitted(), loaded...), s.source.read(kgo.ReadCommitted(), loaded...))
	for _, w := range s.writers() {
		w.start(s.source)
	}
	for _, m := range []*team{s.scouts, s.settlers} {
		m.start(s.source)
		m.works()
	}
	s.progress()
	s.judge(s.source)
	s.run("status")
}

func onlyIf(cond bool, text string) error {
	if !cond {
		return nil
	}
	return errors.New(text)
}

// revertWhileANodeDies brings node 2 back, and kills node 3 as soon as the revert has begun.
func (s *scene) revertWhileANodeDies() {
	s.revive(2)
	var out string
	var err error
	wait := background(s.t, func(context.Context) { out, err = s.try("revert", "--all", "--timeout", "2m") })
	eventually(s.t, "the revert has begun", func() error {
		return onlyIf(s.topics()[0].State == api.MirrorStatePromoted, "it has not")
	})
	s.Kill(3)
	wait()
	s.t.Logf("chronik mirror revert\n%s", out)
	testkit.NoErr(s.t, err)
	s.revive(3)
}

func (m *mirror) topics() []api.MirrorTopic {
	m.t.Helper()
	out, err := m.try("status", "-o", "json")
	var status api.Mirror
	testkit.NoErr(m.t, errors.Join(err, json.Unmarshal([]byte(out), &status)))
	return status.Topics
}

// translate gives the ledgers and the teams the source's offsets. It fails unless both sides have the same committed
// records in the same order, and the source has the exact offset of each team.
func (s *scene) translate(here, there logs) {
	t := s.t
	t.Helper()
	value := func(a, b *kgo.Record) bool {
		return string(a.Value) == string(b.Value) && a.Timestamp.Equal(b.Timestamp)
	}
	for p := range here {
		if p.topic != "prices" && !slices.EqualFunc(here[p], there[p], value) { // compaction differs
			t.Fatalf("%v has %d records here, and %d other ones in the source", p, len(here[p]), len(there[p]))
		}
	}
	_, ends := s.source.bounds(loaded...)
	translated := func(p part, offset int64) int64 {
		i := slices.IndexFunc(here[p], func(r *kgo.Record) bool { return r.Offset >= offset })
		switch {
		case p.topic == "prices": // it has no markers
			return offset
		case i < 0:
			return ends[p]
		}
		return there[p][i].Offset
	}
	for _, w := range s.writers() {
		for i, e := range w.ledger {
			if e.fate == stored {
				w.ledger[i].offset = translated(e.part, e.offset)
			}
		}
	}
	fresh := newSite(t, s.addrs, s.login...) // the old client may still have connections to killed nodes
	for _, m := range []*team{s.scouts, s.settlers} {
		ours, err := fresh.committed(m.group)
		testkit.NoErr(t, err)
		var theirs map[part]int64
		eventually(t, "the source names the offsets of "+m.group, func() (err error) {
			theirs, err = s.source.committed(m.group)
			return err
		})
		for p, offset := range ours {
			if m.floor[p] = translated(p, offset); theirs[p] != m.floor[p] {
				t.Errorf("%s has committed %d in %v, which is %d in the source. It has %d there", m.group, offset, p,
					m.floor[p], theirs[p])
			}
		}
		t.Logf("%s has the offsets %v here, and %v in the source", m.group, ours, theirs)
	}
}

// TestFull_SpeedOfTheRollbackCopy compares the speed of 'chronik bench produce' with that at which Apache Kafka gets the
// same records. The source is out of reach during the load, so each of the two has the machine to itself.
func TestFull_SpeedOfTheRollbackCopy(t *testing.T) {
	testkit.Full(t)
	needKafka(t)
	k := startKafka(t, apache.Options{Nodes: 1})
	k.create("bulk", 3)
	relay, here := startRelay(t, k.addrs), &mirror{startChronik(t, harness.Options{}), "old"}
	here.run("create", "--from", k.bootstrap(), throughRelay)
	here.await(api.MirrorStateMirroring)
	here.run("promote", "bulk", "--keep-source", "1d")
	sum := func(at *site) (n int64) {
		ends, err := byPart(at.admin.ListEndOffsets(t.Context(), "bulk"))
		testkit.NoErr(t, err)
		for _, end := range ends {
			n += end
		}
		return n
	}
	const seconds = 3
	for round := range 4 { // the first one warms Kafka up
		relay.cut()
		before := sum(here.site)
		out, err := here.CLI("bench", "produce", "bulk", "--seconds", fmt.Sprint(seconds))
		testkit.NoErr(t, errors.Join(err, onlyIf(err != nil, out)))
		end := sum(here.site)
		relay.mend()
		began, from := time.Now(), before
		for n, until := before, began.Add(waitTimeout); n < end; n = sum(k.site) {
			if from == before { // the copy has not ended its pause after the errors
				began, from = time.Now(), n
			}
			time.Sleep(20 * time.Millisecond)
			if time.Now().After(until) {
				t.Fatalf("the source has %d of %d records", n, end)
			}
		}
		produce, back := float64(end-before)/seconds, float64(end-from)/time.Since(began).Seconds()
		t.Logf("round %d: produce %.0f records/s, rollback %.0f records/s: %.2f times", round, produce, back,
			back/produce)
	}
}
