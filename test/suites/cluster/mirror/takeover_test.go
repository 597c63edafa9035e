//go:build long

package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// scene is a source under load, and a Chronik with a mirror of it.
type scene struct {
	t      *testing.T
	source *site
	relay  *relay
	*mirror
	// The early writers move before the promotion, and the late ones during it.
	early, late []*writer
	// The scouts move before the promotion, and the settlers after it.
	scouts, settlers *team
	// firstOffsets are those of the settlers before the mirror existed.
	firstOffsets map[part]int64
}

// loaded are the topics of the writers.
var loaded = []string{"orders", "payments", "prices"}

// newScene starts the load, and then the mirror. The source may have further topics.
func newScene(t *testing.T, source *site) *scene {
	s := &scene{t: t, source: source, relay: startRelay(t, source.addrs)}
	source.create("orders", 3)
	source.create("payments", 2)
	source.create("prices", 2, "cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0.01")
	s.early = []*writer{
		startWriter(source, "early-plain", "orders", plain),
		startWriter(source, "early-idempotent", "orders", idempotent),
	}
	s.late = []*writer{
		startWriter(source, "late-plain", "orders", plain),
		startWriter(source, "late-idempotent", "orders", idempotent),
		startWriter(source, "keyed", "prices", keyed),
		startWriter(source, "transactional", "payments", transactional),
	}
	s.scouts = startTeam(source, "scouts", "orders", "payments")
	s.settlers = startTeam(source, "settlers", "orders", "payments")
	s.mirror = &mirror{startChronik(t, harness.Options{}), "old"}
	s.progress()
	s.scouts.works()
	s.settlers.works()
	eventually(t, "the source has compacted", func() error {
		for _, records := range source.read(kgo.ReadUncommitted(), "prices") {
			if last := records[len(records)-1]; last.Offset >= int64(len(records)) {
				return nil
			}
		}
		return errors.New("it has no gap")
	})
	s.firstOffsets = s.settlers.offsets()
	s.run("create", "--from", source.bootstrap(), throughRelay)
	s.await(api.MirrorStateMirroring)
	return s
}

func (s *scene) writers() []*writer { return slices.Concat(s.early, s.late) }

func (s *scene) progress() {
	s.t.Helper()
	progress(s.t, s.writers()...)
}

func (s *scene) judge(at *site) {
	s.t.Helper()
	judge(at, s.writers(), []*team{s.scouts, s.settlers})
}

// catchUp waits until the copies have the records that the source has now.
func (s *scene) catchUp(topics ...string) {
	s.t.Helper()
	_, ends := s.source.bounds(topics...)
	eventually(s.t, fmt.Sprint("caught up with ", topics), func() error {
		got, err := byPart(s.admin.ListEndOffsets(s.t.Context(), topics...))
		for p, end := range ends {
			if got[p] < end {
				status, _ := s.try("status", p.topic)
				return errors.Join(err, fmt.Errorf("%v ends at %d, want %d\n%s", p, got[p], end, status))
			}
		}
		return nil
	})
}

// moveFirst moves the scouts and the early writers, so that the faults also hit them.
func (s *scene) moveFirst() {
	s.t.Helper()
	if err := s.write("orders", "refused", 1); !errors.Is(err, kerr.PolicyViolation) {
		s.t.Fatalf("a write to a mirror: %v", err)
	}
	s.scouts.move(s.site)
	s.run("forward", "on")
	move(s.site, s.early...)
	s.progress()
}

// moveBackAndAgain lets the scouts work in the source for a moment.
func (s *scene) moveBackAndAgain() {
	s.t.Helper()
	s.scouts.stop()
	left := s.scouts.offsets()
	s.scouts.awaitOffsets(s.source, left)
	s.scouts.move(s.source)
	s.scouts.stop()
	s.scouts.floor = left // after so short a stay, the group goes on with its offsets in Chronik (rule M15)
	s.scouts.move(s.site)
}

// killCopier kills the node of Chronik that leads a partition with forwarded writes.
func (s *scene) killCopier() {
	s.t.Helper()
	var id int
	eventually(s.t, "found the leader", func() (err error) {
		id, _, err = s.Leader("orders-0")
		return err
	})
	s.Kill(id)
	s.progress()
	s.revive(id)
}

// cutConnections ends the mirror's connections some times, also between a forwarded write and its answer.
func (s *scene) cutConnections() {
	s.t.Helper()
	for range 3 {
		s.relay.cut()
		time.Sleep(100 * time.Millisecond)
		s.relay.mend()
		s.progress()
	}
}

// trim lets the source delete records that the copy has, and then some that it lacks.
func (s *scene) trim() {
	s.t.Helper()
	deleteBefore := func(offset int64) {
		deleted, err := s.source.admin.DeleteRecords(s.t.Context(), kadm.Offsets{"trimmed": {0: {At: offset}}})
		testkit.NoErr(s.t, errors.Join(err, deleted.Error()))
	}
	follows := func() {
		want, _ := s.source.bounds("trimmed")
		eventually(s.t, "the log start follows", func() error {
			got, err := byPart(s.admin.ListStartOffsets(s.t.Context(), "trimmed"))
			if !maps.Equal(got, want) {
				return errors.Join(err, fmt.Errorf("it is %v, want %v", got, want))
			}
			return nil
		})
		s.catchUp("trimmed")
		sameRecords(s.source, s.site, nil, "trimmed")
	}
	testkit.NoErr(s.t, s.source.write("trimmed", "first-", 50))
	s.catchUp("trimmed")
	deleteBefore(20)
	follows()
	s.run("pause", "trimmed")
	testkit.NoErr(s.t, s.source.write("trimmed", "second-", 50))
	testkit.NoErr(s.t, s.source.write("trimmed", "third-", 50))
	deleteBefore(120)
	s.run("resume", "trimmed")
	follows()
}

func (s *scene) addPartition() {
	s.t.Helper()
	added, err := s.source.admin.CreatePartitions(s.t.Context(), 1, "orders")
	testkit.NoErr(s.t, errors.Join(err, added.Error()))
}

// renew deletes a topic in the source, and creates it anew with fewer records.
func (s *scene) renew() {
	s.t.Helper()
	testkit.NoErr(s.t, s.source.write("renewed", "old-", 50))
	s.catchUp("renewed")
	_, err := s.source.admin.DeleteTopic(s.t.Context(), "renewed")
	testkit.NoErr(s.t, err)
	s.source.create("renewed", 1)
	testkit.NoErr(s.t, s.source.write("renewed", "new-", 10))
}

// repair expects that the copy of a topic stops with its old records, and copies it again.
func (s *scene) repair(topic string, records int) {
	s.t.Helper()
	s.await(api.MirrorStateStopped, topic)
	s.run("status")
	kept := s.read(kgo.ReadUncommitted(), topic)[part{topic, 0}]
	if len(kept) != records || string(kept[records-1].Value[:4]) != "old-" {
		s.t.Fatalf("the stopped copy of %s has %d records, want the %d old ones", topic, len(kept), records)
	}
	s.run("recopy", topic)
	s.await(api.MirrorStateMirroring, topic)
	s.catchUp(topic)
	sameRecords(s.source, s.site, nil, topic)
}

// takeOver promotes all topics, moves the other clients, and judges.
func (s *scene) takeOver() {
	s.t.Helper()
	s.await(api.MirrorStateMirroring)
	s.promote(func() { move(s.site, s.late...) }, "--accept-loss") // the settlers move afterwards
	s.progress()
	s.settlers.move(s.site)
	eventually(s.t, "the source refuses writes", func() error { // Kafka's brokers learn settings after the answer
		if err := s.source.write("trimmed", "forgotten", 1); !errors.Is(err, kerr.MessageTooLarge) {
			return errors.Join(errors.New("a write is not refused as too large"), err)
		}
		return nil
	})
	s.judge(s.site)
	_, ends := s.source.bounds("orders", "payments")
	sameRecords(s.source, s.site, ends, "orders", "payments")
	s.run("verify")
	s.run("status", "-o", "wide")
}

// failOver loses the source, with records that the copy lacks. All clients go on in Chronik. The result has the offsets
// at which the partitions have cut over.
func (s *scene) failOver(killSource func()) map[part]int64 {
	s.t.Helper()
	s.scouts.move(s.site)
	s.settlers.awaitOffsets(s.site, s.firstOffsets)
	s.relay.cut()
	s.progress()
	killSource()
	s.relay.mend()
	for _, w := range s.writers() {
		w.crash()
	}
	s.settlers.stop()
	var result struct{ Topics []api.MirrorTopic }
	out, err := s.try("failover", "--all", "--json")
	testkit.NoErr(s.t, errors.Join(err, json.Unmarshal([]byte(out), &result)))
	ends := map[part]int64{}
	for _, topic := range result.Topics {
		for _, p := range topic.Details {
			ends[part{topic.Topic, p.Partition}] = p.End
		}
	}
	for _, w := range s.writers() {
		if lost := w.lose(ends); lost == 0 || lost == w.count() {
			s.t.Fatalf("%s has lost %d of %d records, want some", w.name, lost, w.count())
		}
		w.start(s.site)
	}
	s.progress()
	s.settlers.floor = s.firstOffsets
	s.settlers.move(s.site)
	return ends
}

func startChronikSource(t *testing.T) *chronik {
	return startChronik(t, harness.Options{Set: []string{"log.cleaner.backoff.ms=200"}})
}

// TestTakeoverOfChronik takes over another Chronik under load, while nodes die on both sides.
func TestTakeoverOfChronik(t *testing.T) {
	t.Parallel()
	old := startChronikSource(t)
	old.create("trimmed", 1)
	old.create("renewed", 1)
	s := newScene(t, old.site)
	s.addPartition()
	s.renew()
	s.moveFirst()
	s.trim()
	old.Kill(1)
	s.killCopier()
	old.revive(1)
	s.cutConnections()
	s.moveBackAndAgain()
	s.repair("renewed", 50)
	s.takeOver()
}

// TestSecondSite loses the first site and fails over. When the site is back, it copies the second one and takes over.
func TestSecondSite(t *testing.T) {
	t.Parallel()
	first := startChronikSource(t)
	s := newScene(t, first.site)
	ends := s.failOver(func() {
		for id := 1; id <= 3; id++ {
			first.Kill(id)
		}
	})
	first.revive(1, 2, 3)
	first.awaitCoordinators("scouts", "settlers") // only one that serves deletes the offsets of replaced topics
	sameRecords(first.site, s.site, ends, "orders", "payments")
	s.run("delete")

	back := &mirror{first, "second"}
	eventually(t, "the sessions of the lost members have ended", func() error {
		_, err := back.try("create", "--from", s.bootstrap(), "--replace")
		return err
	})
	back.await(api.MirrorStateMirroring, loaded...)
	s.scouts.move(first.site)
	back.promote(func() { move(first.site, s.writers()...) }, "--accept-loss") // the settlers move afterwards
	s.progress()
	s.settlers.move(first.site)
	s.judge(first.site)
	back.run("verify")
}

// TestFull_PromoteOfManyPartitions measures how long 1,000 partitions take no writes: from the last write to the
// source to the first one in each partition here.
func TestFull_PromoteOfManyPartitions(t *testing.T) {
	testkit.Full(t)
	const partitions = 1000
	old, here := startChronik(t, harness.Options{}), &mirror{startChronik(t, harness.Options{}), "old"}
	old.create("wide", partitions)
	old.writeToEach("wide", partitions)
	here.run("create", "--from", old.bootstrap())
	here.await(api.MirrorStateMirroring)

	old.writeToEach("wide", partitions)
	last := time.Now()
	here.run("promote", "--all")
	promoted := time.Since(last)
	here.writeToEach("wide", partitions)
	took := time.Since(last)
	t.Logf("promote ended after %v, and all partitions had taken a write after %v", promoted, took)
	harness.AtMost(t, "promote of 1,000 partitions", promoted, 15*time.Second)

	_, ends := here.bounds("wide")
	maps.DeleteFunc(ends, func(_ part, end int64) bool { return end == 3 })
	if len(ends) > 0 {
		t.Errorf("these partitions do not end at 3: %v", ends)
	}
}

// writeToEach appends one record to each partition.
func (s *site) writeToEach(topic string, partitions int32) {
	s.t.Helper()
	cl := s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte("one")})
	}
	testkit.NoErr(s.t, cl.ProduceSync(ctx, records...).FirstErr())
}
