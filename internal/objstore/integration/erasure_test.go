//go:build integration

package integration

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
)

func TestEraseFromEachKindOfTopic(t *testing.T) {
	withPrivateShop(t, 3, nil, func(s *shop) {
		ctx, topics := s.t.Context(), []string{"plain", "compacted", "tiered", "transactional"}
		s.create("plain", 2)
		s.create("compacted", 1, "cleanup.policy=compact", "min.compaction.lag.ms=86400000")
		s.create("tiered", 1, tiered...)
		s.create("transactional", 1)
		records := s.plant("plain") + s.plant("compacted") + s.plant("tiered")
		s.fill("tiered", 0, 3)

		idempotent, txn := s.producer(), s.producer(kgo.TransactionalID("pay"), kgo.TransactionTimeout(10*time.Minute))
		s.batches(idempotent, "plain", "x")
		for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryAbort, kgo.TryCommit} {
			testkit.NoErr(s.t, txn.BeginTransaction())
			s.batches(txn, "transactional", "x", "ax", "xb")
			testkit.NoErr(s.t, txn.EndTransaction(ctx, end))
		}
		testkit.NoErr(s.t, txn.BeginTransaction())
		s.batches(txn, "transactional", "x", "c")
		records += 1 + 4*3 + 1

		want := map[string][]string{}
		for _, topic := range topics {
			want[topic] = s.others(topic)
		}
		plan := testkit.Must(s.askToErase("dry_run=true&topic="+strings.Join(topics, "&topic="), customer, "nobody"))
		if plan.Records != records || slices.Equal(s.content("plain"), want["plain"]) {
			s.t.Fatalf("the dry run counts %d records of %d, or has erased them", plan.Records, records)
		}

		id := s.erase(topics...).ID
		for _, topic := range topics {
			s.wantContent(topic, want[topic])
		}
		if e := s.awaitErased(id); e.Records != records || e.State != api.ErasureInBackups {
			s.t.Errorf("want %d records in backups: %+v", records, e)
		}
		s.Crash(1, 2, 3)
		s.Start(1, 2, 3)
		s.AwaitReady()
		for _, topic := range topics {
			s.wantContent(topic, want[topic])
			s.wantEqualReplicas(topic)
		}

		// The producers go on, and the customer may come back.
		s.batches(idempotent, "plain", "x")
		testkit.NoErr(s.t, txn.EndTransaction(ctx, kgo.TryAbort))
		time.Sleep(time.Minute)
		plain, aborted := s.content("plain"), s.content("transactional")
		if !strings.Contains(plain[len(plain)-2], customer) || !strings.HasSuffix(aborted[len(aborted)-2], "true") {
			s.t.Errorf("%q\n%q", plain, aborted)
		}
		if strings.Contains(s.r.Logs(), customer) {
			s.t.Error("a log has the key")
		}
	})
}

func TestEraseOneRecord(t *testing.T) {
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("orders", 2)
		s.create("prices", 1, "cleanup.policy=compact")
		s.batches(s.producer(), "orders", "axa")
		want := s.others("orders")
		for query, status := range map[string]int{
			"topic=orders&partition=0&offset=3":                http.StatusNotFound,
			"topic=orders&partition=2&offset=0":                http.StatusNotFound,
			"topic=other&partition=0&offset=0":                 http.StatusNotFound,
			"topic=orders&partition=0":                         http.StatusBadRequest,
			"topic=orders":                                     http.StatusBadRequest,
			"topic=prices&partition=0&offset=0":                http.StatusConflict,
			"topic=__consumer_offsets&partition=0&offset=0":    http.StatusConflict,
			"topic=orders&partition=0&offset=0&topic_id=other": http.StatusConflict,
		} {
			_, err := s.askToErase(query)
			if e, ok := errors.AsType[*inproc.StatusError](err); !ok || e.Status != status {
				s.t.Errorf("%s: %v, want status %d", query, err, status)
			}
		}
		s.awaitErased(testkit.Must(s.askToErase("topic=orders&partition=0&offset=1")).ID)
		s.wantContent("orders", want)

		s.awaitErased(testkit.Must(s.askToErase("topic=orders&partition=0&offset=2")).ID)
		s.wantContent("orders", slices.Delete(want, 1, 2)) // the other record of this key stays
	})
}

func TestForgetEndsAnErasureInTheStore(t *testing.T) {
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("orders", 1, tiered...)
		s.plant("orders")
		s.fill("orders", 0, 3)
		s.recoveryPoint()
		want, id := s.others("orders"), s.erase("orders").ID
		time.Sleep(10 * time.Minute)
		if e := s.awaitErased(id); e.State != api.ErasureInBackups || len(s.objectsWith(customer)) == 0 {
			s.t.Fatalf("before: %+v", e)
		}

		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots/forget?topic=orders", nil))
		s.r.Eventually(10*time.Minute, "the receipt", func() error {
			if e := testkit.Must(s.receipt(id)); e.State != api.ErasureDone {
				return fmt.Errorf("%+v, with the objects %q", e, s.objectsWith(customer))
			}
			return nil
		})
		if left := s.objectsWith(customer); len(left) > 0 {
			s.t.Errorf("the receipt says done, but these objects have the customer: %q", left)
		}
		if places := testkit.Must(s.receipt(id)).Places; !slices.ContainsFunc(places, func(p api.ErasurePlace) bool {
			return p.State == api.ErasureNotReached && strings.Contains(p.Place, "removed before release 0.11")
		}) {
			s.t.Errorf("the receipt does not name the objects that it cannot check: %+v", places)
		}
		s.wantContent("orders", want)
	})
}

// TestEraseAfterCompactionAcrossEpochs: the customer's batch begins with the offset of an earlier epoch.
func TestEraseAfterCompactionAcrossEpochs(t *testing.T) {
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("prices", 1, "cleanup.policy=compact")
		s.batches(s.producer(), "prices", "a", "b")
		s.Stop(1)
		s.Start(1)
		s.AwaitReady()
		time.Sleep(time.Minute)
		s.batches(s.producer(), "prices", "x")
		s.batches(s.producer(kgo.ProducerBatchCompression(kgo.GzipCompression())), "prices", "b")
		testkit.NoErr(s.t, s.Post(1, "/v1/topics/prices/compact?wait=true", nil))

		want := s.others("prices")
		s.awaitErased(s.erase("prices").ID)
		s.awaitErased(s.erase("prices").ID) // its search checks the epoch of each batch
		s.wantContent("prices", want)
	})
}

// TestErasureSurvivesACrash cuts the power of each node at each step, alone and with the others.
func TestErasureSurvivesACrash(t *testing.T) {
	defer invariant.SetPointHook(nil)
	withPrivateShop(t, 3, nil, func(s *shop) {
		s.create("orders", 1)
		for _, point := range []string{
			"partition.erase.written", "partition.erase.prepared", "segment.replace", "partition.erase.rewritten",
			"erasure.purged",
		} {
			for _, victims := range [][]int{{1}, {2}, {3}, {1, 2, 3}} {
				time.Sleep(time.Minute) // a node refuses erasures until it has checked the object store
				client := s.producer()
				s.batches(client, "orders", "xab", "cx")
				client.Close()
				want, reached := s.others("orders"), make(chan struct{})
				var first sync.Mutex
				invariant.SetPointHook(func(name string) {
					if name == point && first.TryLock() {
						close(reached)
						time.Sleep(time.Second)
					}
				})

				id := s.erase("orders").ID
				<-reached
				s.Crash(victims...)
				time.Sleep(10 * time.Second)
				s.Start(victims...)
				s.AwaitReady()
				s.wantContent("orders", want)
				if e := s.awaitErased(id); e.Records != 2 {
					s.t.Errorf("%s, nodes %v: the receipt has %d records", point, victims, e.Records)
				}
				s.wantContent("orders", want)
				s.wantEqualReplicas("orders")
			}
		}
	})
}

func (s *shop) copyOfDisk(id int) *vfs.MemFS {
	return s.Disk(id).CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
}

func (s *shop) awaitNoFiles() {
	s.t.Helper()
	s.r.Eventually(5*waitTimeout, "files without the customer", func() error {
		if files := s.FilesWith(customer); len(files) > 0 {
			return fmt.Errorf("%q", files)
		}
		return nil
	})
}

func TestNodesBringNothingBack(t *testing.T) {
	withPrivateShop(t, 3, shortBound, func(s *shop) {
		s.create("orders", 1)
		s.plant("orders")
		want := s.others("orders")
		s.Kill(3)
		old := s.copyOfDisk(3)

		time.Sleep(10 * time.Second)
		id := s.erase("orders").ID
		time.Sleep(time.Minute)
		e := testkit.Must(s.receipt(id))
		states := ""
		for _, p := range e.Places[:4] {
			states += p.State + " "
		}
		if e.State != api.ErasurePending || states != "done done done pending " ||
			!strings.Contains(e.Places[3].Detail, "does not answer") {
			s.t.Fatalf("without node 3: %+v", e)
		}
		s.Start(3)
		s.awaitErased(id)

		s.Kill(3)
		s.Node(3).Disk = old
		s.Start(3)
		s.AwaitReady()
		s.wantEqualReplicas("orders")
		s.wantContent("orders", want)
		s.awaitNoFiles()
	})
}

func TestCopiesBringNothingBack(t *testing.T) {
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("orders", 1)
		s.plant("orders")
		want, before := s.others("orders"), s.recoveryPoint()
		s.copy("orders/clone?as=earlier&wait=true")
		e := s.erase("orders")
		if !slices.Equal(e.Topics, []string{"orders", "earlier"}) {
			s.t.Errorf("the erasure has the topics %q", e.Topics)
		}
		s.wantContent("earlier", want)
		s.awaitErased(e.ID)

		s.copy("orders/restore?as=later&at=" + before)
		s.wantContent("later", want)
		s.delete("orders")
		s.copy("orders/restore?at=" + before)
		s.wantContent("orders", want)
		s.awaitCopied("orders")
		time.Sleep(time.Minute)
		for _, id := range regexp.MustCompile(`id (\S+)\)`).FindAllStringSubmatch(s.awaitErased(e.ID).Places[2].Detail, -1) {
			testkit.NoErr(s.t, s.Post(1, "/v1/snapshots/forget?topic="+id[1], nil))
		}
		if left := s.objectsWith(customer); len(left) > 0 || s.awaitErased(e.ID).State != api.ErasureDone {
			s.t.Errorf("after the steps of the receipt, these objects have the customer: %q", left)
		}

		// A new record of the customer has an offset that the erasure covers in a shorter copy.
		s.batches(s.producer(), "later", "x")
		time.Sleep(time.Minute)
		if got := s.content("later"); !strings.Contains(got[len(got)-2], customer) {
			s.t.Errorf("a later record is gone: %q", got)
		}
	})
}

func TestRestoredClusterBringsNothingBack(t *testing.T) {
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("orders", 1)
		s.plant("orders")
		want, before := s.others("orders"), s.recoveryPoint()
		s.batches(s.producer(), "orders", "abc")
		id := s.erase("orders").ID
		s.awaitErased(id)
		s.recoveryPoint()
		folder, _, _ := strings.Cut(s.folder("orders", 0), "/")
		s.Stop(1)

		restored := &shop{t: s.t, r: s.r, store: s.store, Cluster: s.r.NewCluster("restored", 1, fileStore)}
		restored.Store = s.store
		testkit.Must(restore.Restore(s.t.Context(), restore.Options{
			FS: restored.Disk(1), Archive: layout.New(s.store), From: folder, Dir: inproc.DataDir, Node: 1,
			At: testkit.Must(time.Parse(time.RFC3339, before)),
		}))
		restored.Start(1)
		restored.AwaitReady()
		restored.wantContent("orders", want)
		restored.awaitErased(id)

		// It has an offset that the erasure has covered in the old history (rule I3).
		restored.batches(restored.producer(), "orders", "x")
		time.Sleep(time.Minute)
		if got := restored.content("orders"); !strings.Contains(got[len(got)-2], customer) {
			s.t.Errorf("a later record is gone: %q", got)
		}
	})
}

func TestDisksOfAllNodesBringNothingBack(t *testing.T) {
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("orders", 1)
		s.plant("orders")
		want := s.others("orders")
		s.recoveryPoint()
		old := s.copyOfDisk(1)
		s.awaitErased(s.erase("orders").ID)
		s.recoveryPoint()
		s.Kill(1)
		s.Node(1).Disk = old
		time.Sleep(2 * time.Hour)
		s.Start(1)
		s.AwaitReady()

		time.Sleep(time.Minute)
		s.wantContent("orders", want)
		testkit.NoErr(s.t, s.Post(1, "/v1/cluster/confirm-restored", nil))
		s.awaitNoFiles()
		s.wantContent("orders", want)
	})
}

func TestMirrorFollowsAnErasure(t *testing.T) {
	withPrivateShop(t, 1, nil, func(s *shop) {
		s.create("orders", 1)
		s.plant("orders")
		all, want := s.content("orders"), s.others("orders")
		mirror := func(name string, want []string) *shop {
			m := &shop{t: s.t, r: s.r, Cluster: s.r.Cluster(name, 1, nil)}
			testkit.NoErr(s.t, m.Post(1, "/v1/mirrors/m?"+url.Values{"from": s.Addrs()}.Encode(), nil))
			time.Sleep(time.Minute)
			m.wantContent("orders", want)
			return m
		}
		earlier := mirror("earlier", all)
		s.awaitErased(s.erase("orders").ID)
		earlier.awaitNoFiles()
		earlier.wantContent("orders", want)

		later := mirror("later", want)
		s.batches(s.producer(), "orders", "xa")
		time.Sleep(time.Minute)
		for _, m := range []*shop{earlier, later} {
			m.wantContent("orders", s.content("orders"))
			var list api.Erasures
			testkit.NoErr(s.t, m.Get(1, "/v1/erasures", &list))
			if len(list.Erasures) != 1 || list.Erasures[0].State != api.ErasureDone {
				s.t.Errorf("%s: %+v", m.Host(1), list)
			}
		}
	})
}
