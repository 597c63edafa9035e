//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
)

func (s *shop) tryRestore(topic, query string) (got api.Cloned, err error) {
	return got, s.Post(s.Running()[0], "/v1/backup/topics/"+topic+"/restore?"+query, &got)
}

func (s *shop) restore(topic, query string) api.Cloned {
	s.t.Helper()
	got, err := s.tryRestore(topic, query)
	testkit.NoErr(s.t, err)
	return got
}

func (s *shop) refusesRestore(topic, query string) {
	s.t.Helper()
	_, err := s.tryRestore(topic, query)
	if err == nil {
		s.t.Fatalf("%s?%s is not refused", topic, query)
	}
	golden(s.t, topic+"?"+query, err.Error())
}

// read returns the records of partition 0, which may have gaps.
func (s *shop) read(topic string) (log inproc.Log) {
	s.t.Helper()
	s.r.Eventually(waitTimeout, "the records of "+topic, func() (err error) {
		log, err = s.Read(topic, 0)
		return err
	})
	return log
}

// awaitProblem waits until the health has a problem of this kind and level, and compares it with the golden file.
func (s *shop) awaitProblem(kind, level string) {
	s.t.Helper()
	var h api.Health
	wanted := func(p api.Problem) bool { return p.Kind == kind && p.Level == level }
	s.await(kind, func() bool {
		h = api.Health{}
		return s.Get(s.Running()[0], "/v1/health", &h) == nil && slices.ContainsFunc(h.Problems, wanted)
	})
	p := h.Problems[slices.IndexFunc(h.Problems, wanted)]
	golden(s.t, kind, p.Text+"\n"+p.Advice)
}

// The first restore gives the store an id. A restored cluster without remote segments does not inherit it.
func TestRestoredClusterRestoresTopics(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		s.write("orders", 0, 3)
		s.delete("orders")
		s.restore("orders", "")
		s.awaitCopied("orders")
		old := s.restoreCluster()
		s.recoveryPoint()
		s.restore("orders", "as=earlier&cluster="+old)
		if got := s.read("earlier"); len(got.Records) != 3 {
			s.t.Fatalf("the topic has %+v", got)
		}
	})
}

// TestExactRestore: a compacted topic with transactions comes back, while the store fails and its leaders die.
func TestExactRestore(t *testing.T) {
	withShop(t, 3, func(s *shop) {
		t, ctx := s.t, context.Background()
		s.create("prices", 1, "cleanup.policy=compact,delete", "retention.ms=600000")
		client := s.Client(kgo.TransactionalID("shop"), kgo.TransactionTimeout(10*time.Minute))
		write := func(keys string) {
			testkit.NoErr(t, client.BeginTransaction())
			for _, key := range keys {
				r := &kgo.Record{Topic: "prices", Key: []byte{byte(key)}, Value: []byte(keys)}
				testkit.NoErr(t, client.ProduceSync(ctx, r).FirstErr())
			}
		}
		compact := func() {
			for _, node := range s.Running() {
				testkit.NoErr(t, s.Post(node, "/v1/topics/prices/compact?wait=true", nil))
			}
		}
		for i, keys := range []string{"abca", "bx", "cd", "ay", "aab"} {
			write(keys)
			testkit.NoErr(t, client.EndTransaction(ctx, i%2 == 0))
			if i == 2 {
				time.Sleep(time.Second)
				compact()
			}
		}
		write("z")
		s.commit("billing", "prices", 4)
		want := s.read("prices")
		if int64(len(want.Records)) == want.End {
			t.Fatal("compaction has left no gap")
		}
		s.delete("prices")

		s.store.Fault(func(op buckettest.Op, name string) error {
			if op == buckettest.OpRead && strings.Contains(name, "/segments/00000000000000000000-") {
				return errors.New("held by the test")
			}
			return nil
		})
		got := s.restore("prices", "")
		if got.Compacted || len(got.Changes) > 0 || got.DiskBytes != got.Bytes || got.OpenTransactions != 1 {
			t.Fatalf("%+v", got)
		}
		s.awaitProblem(finding.Cloning.Name, api.LevelWarning)
		s.replaceLeader("prices", func() {})
		s.replaceLeader("prices", func() { s.store.Fault(nil) })
		s.awaitCopied("prices")
		s.awaitProblem(finding.Held.Name, api.LevelNote)
		s.lose(s.folder("prices", 0) + "segments/")
		time.Sleep(11 * time.Minute) // longer than the retention
		want.Stable, want.Records[len(want.Records)-1].Aborted = want.End, true
		for range 2 { // two replicas serve it
			log := s.read("prices")
			testkit.NoErr(t, inproc.Compare(log, want, inproc.Prefix))
			if log.Start != 0 || log.End != want.End+1 || log.Stable != log.End {
				t.Fatalf("%+v", log)
			}
			s.replaceLeader("prices", func() {})
		}
		testkit.NoErr(t, expectLocalStart(s.admin, "prices", 0, 0))
		s.expectOffsets("billing", "prices", 4)
		s.expectSettings("prices", "remote.storage.enable=false", "retention.ms=600000")
		compact()
		if n := len(s.read("prices").Records); n >= len(want.Records) {
			t.Errorf("%d of %d records are left after compaction", n, len(want.Records))
		}
		testkit.NoErr(t, s.Post(1, "/v1/cluster/release?topic=prices", nil))
		s.await("retention", func() bool { return s.read("prices").Start > 0 })
	})
}

// produce writes records to a topic, and creates it if it is missing. stop returns the acknowledged values.
func (s *shop) produce(topic string) (stop func() []string) {
	client := s.Client(kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ctx, cancel := context.WithCancel(context.Background())
	s.t.Cleanup(cancel)
	done := make(chan []string, 1)
	go func() {
		var acknowledged []string
		for i := 0; ctx.Err() == nil; i++ {
			r := &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "running %d", i)}
			if err := client.ProduceSync(ctx, r).FirstErr(); err == nil {
				acknowledged = append(acknowledged, string(r.Value))
			} else if errors.Is(err, kerr.UnknownTopicID) {
				client.PurgeTopicsFromClient(topic) // franz-go never takes over a new id by itself
			}
			time.Sleep(50 * time.Millisecond)
		}
		done <- acknowledged
	}()
	return func() []string {
		cancel()
		return <-done
	}
}

// TestRestoreBesideAProducer has rules K8 to K10. The first restore fails, and the node of the second one dies.
func TestRestoreBesideAProducer(t *testing.T) {
	withShop(t, 3, func(s *shop) {
		t, ctx := s.t, context.Background()
		s.create("orders", 2, "max.message.bytes=900000")
		s.write("orders", 0, 5)
		s.commit("billing", "orders", 3)
		want := s.log("orders", 0)
		s.delete("orders")
		s.create("orders", 1)
		s.refusesRestore("orders", "")
		s.delete("orders")

		stop := s.produce("orders")
		time.Sleep(time.Second)
		if got := s.restore("orders", "dry_run=true"); got.ID != "" || got.Replaced.KeptAs != "orders-recreated" {
			t.Fatalf("%+v", got)
		}
		goesOn := func() {
			end := s.read("orders").End
			s.await("more records", func() bool { return s.read("orders").End > end+2 })
		}
		open := s.transaction("open", "orders")
		s.refusesRestore("orders", "")
		goesOn()
		died := make(chan error)
		go func() { _, err := s.tryRestore("orders", ""); died <- err }()
		time.Sleep(2 * time.Second)
		s.Crash(1)
		if <-died == nil {
			t.Fatal("the restore has not waited for the transaction")
		}
		goesOn()
		s.Start(1)
		s.AwaitReady()
		testkit.NoErr(t, open.EndTransaction(ctx, kgo.TryCommit))

		s.store.Fault(func(buckettest.Op, string) error { time.Sleep(20 * time.Millisecond); return nil })
		got := s.restore("orders", "wait=true")
		goesOn()
		acknowledged := append(stop(), "open")
		restored, kept := s.read("orders"), s.read(got.Replaced.KeptAs)
		testkit.NoErr(t, inproc.Compare(restored, want, inproc.Prefix))
		for _, r := range slices.Concat(kept.Records, restored.Records) {
			acknowledged = slices.DeleteFunc(acknowledged, func(v string) bool { return v == string(r.Value) })
		}
		if len(acknowledged) > 0 || kept.End != got.Replaced.Records {
			t.Errorf("lost: %q; %+v", acknowledged, got.Replaced)
		}
		s.expectOffsets("billing", "orders", 3)
		s.expectSettings("orders", "max.message.bytes=900000")
	})
}

// TestExactRestoreOfATieredTopic: --as only renames, and a topic that exists is not replaced.
func TestExactRestoreOfATieredTopic(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1, tiered...)
		s.fill("orders", 0, 2)
		want, at := s.log("orders", 0), s.recoveryPoint()
		s.refusesRestore("orders", "at="+at)
		s.refusesRestore("orders", "as=x&at=1999-01-01T00:00:00Z")
		if got := s.restore("orders", "wait=true&as=earlier&at="+at); got.DiskBytes > 0 || len(got.Changes) > 0 {
			s.t.Errorf("%+v", got)
		}
		s.expectBeginning("earlier", 0, want, 0)
		testkit.NoErr(s.t, expectLocalStart(s.admin, "earlier", 0, 2))
	})
}

// TestRestoreNeedsRoom: a disk without room is named before anything changes, or by the status if it fills later.
func TestRestoreNeedsRoom(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		s.write("orders", 0, 5)
		want := s.log("orders", 0)
		s.delete("orders")
		setFree := func(bytes uint64) {
			s.Disk(1).TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: bytes, TotalBytes: 1 << 40})
		}
		short := uint64(1 << 40)
		for err := error(nil); err == nil; _, err = s.tryRestore("orders", "dry_run=true") {
			short = short / 4 * 3 // until the node is short of space, but not yet full
			setFree(short)
		}
		s.refusesRestore("orders", "")
		s.copy("orders/restore?at=last&dry_run=true") // a tiered topic needs no space
		setFree(1 << 40)
		failSegmentWrites(s.store)
		s.restore("orders", "")
		setFree(short)
		s.store.Fault(nil)
		s.awaitProblem(finding.Cloning.Name, api.LevelWarning)
		setFree(1 << 40)
		s.awaitCopied("orders")
		s.lose(s.folder("orders", 0) + "segments/")
		s.expectBeginning("orders", 0, want, 0)
	})
}
