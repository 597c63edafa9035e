//go:build integration

package integration

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/catalog"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// catalogSite is a node with an object store, in virtual time. It has the topics orders and kept.
type catalogSite struct {
	*inproc.Cluster
	t     *testing.T
	ctx   context.Context
	store *buckettest.Mem
	// old is the id of the first cluster.
	old string
}

// withCatalogSite runs a test. With tiered, orders has remote segments.
func withCatalogSite(t *testing.T, tiered bool, test func(*catalogSite)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := &catalogSite{t: r.T, ctx: r.T.Context(), store: buckettest.NewMem()}
		s.Cluster = r.ClusterWithStore("site", 1, s.store, map[string]string{"raftlog.max_bytes": "8MiB"})
		s.old = s.running().ClusterID
		cl := s.Client(kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer cl.Close()
		configs := map[string]*string{"segment.bytes": new("8192")}
		if tiered {
			configs["remote.storage.enable"], configs["local.retention.bytes"] = new("true"), new("1")
		}
		testkit.Must(kadm.NewClient(cl).CreateTopic(s.ctx, 2, 1, configs, "orders"))
		testkit.Must(kadm.NewClient(cl).CreateTopic(s.ctx, 1, 1, nil, "kept"))
		time.Sleep(time.Second) // the settings reach the partitions
		records := []*kgo.Record{{Topic: "kept", Value: []byte("public")}}
		for i := range int32(6) {
			value := []byte(strings.Repeat("secret", 900))
			records = append(records, &kgo.Record{Topic: "orders", Partition: i % 2, Value: value})
		}
		for _, rec := range records {
			testkit.NoErr(s.t, cl.ProduceSync(s.ctx, rec).FirstErr())
		}
		time.Sleep(70 * time.Second)
		test(s)
	})
}

func (s *catalogSite) running() (cl *api.Cluster) {
	testkit.NoErr(s.t, s.Get(1, "/v1/cluster", &cl))
	return cl
}

// restore loses the disk, waits until the old cluster counts as stopped, and starts a restored one.
func (s *catalogSite) restore() {
	s.Crash(1)
	testkit.NoErr(s.t, s.Disk(1).RemoveAll(inproc.DataDir))
	time.Sleep(catalog.Quiet)
	testkit.NoErr(s.t, s.restoreFrom(s.store, s.Disk(1)))
	s.Start(1)
	s.AwaitReady()
	time.Sleep(15 * time.Second)
}

func (s *catalogSite) restoreFrom(b bucket.Bucket, disk vfs.FS) error {
	_, err := restore.Restore(s.ctx,
		restore.Options{FS: disk, Archive: layout.New(b), From: s.old, Dir: inproc.DataDir, Node: 1})
	return err
}

func (s *catalogSite) removal() catalog.Removal {
	return catalog.Removal{Store: layout.New(s.store), Cluster: s.old, Whole: true}
}

// refuses checks that neither the check nor the run accepts a removal, and that the folder has lost nothing.
func (s *catalogSite) refuses(r catalog.Removal) {
	s.t.Helper()
	before := s.store.Names(r.Cluster)
	_, checked := r.Check(s.ctx)
	_, ran := r.Run(s.ctx)
	if checked == nil || ran == nil {
		s.t.Fatalf("the check has the error %v, and the removal %v", checked, ran)
	}
	golden(s.t, "check", checked.Error())
	golden(s.t, "run", ran.Error())
	after := s.store.Names(r.Cluster)
	if slices.ContainsFunc(before, func(name string) bool { return !slices.Contains(after, name) }) {
		s.t.Fatalf("a refused removal has left %q of %q", after, before)
	}
}

func (s *catalogSite) removes(r catalog.Removal) {
	s.t.Helper()
	usage := testkit.Must(r.Check(s.ctx))
	freed, err := r.Run(s.ctx)
	if left := s.store.Names(r.Cluster); err != nil || freed != usage.Bytes || len(left) > 0 {
		s.t.Fatalf("freed %d of %d bytes, and left %q: %v", freed, usage.Bytes, left, err)
	}
}

// lateClock is a store whose clock is an hour behind that of this machine.
type lateClock struct{ *buckettest.Mem }

func (l lateClock) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return l.Mem.List(ctx, dir, func(o bucket.Object) error {
		o.Modified = o.Modified.Add(-time.Hour)
		return fn(o)
	})
}

// Rules F1, F2 and F4.
func TestOnlyAClusterThatHasEndedIsRemoved(t *testing.T) {
	withCatalogSite(t, false, func(s *catalogSite) {
		r := s.removal()
		r.LastBackup = true
		s.refuses(r)
		own, skewed, foreign := r, r, r
		own.Running = s.running()
		s.refuses(own)
		skewed.Store = layout.New(lateClock{s.store})
		_, err := skewed.Run(s.ctx)
		testkit.GoldenErr(s.t, "a clock that is ahead", err, testkit.MaskIDs, testkit.MaskTimes)
		foreign.Cluster = "photos"
		testkit.NoErr(s.t, s.store.Put(s.ctx, "photos/nodes/cat.jpg", []byte("cat")))

		s.Crash(1)
		time.Sleep(catalog.Quiet - 2*time.Minute)
		s.refuses(r)
		time.Sleep(2 * time.Minute)
		s.refuses(foreign)
		s.refuses(s.removal())
		s.refuses(catalog.Removal{Store: r.Store, Cluster: s.old, Topics: []string{"id"}})
		s.removes(r)
		if left := s.store.Names(""); len(left) != 1 {
			s.t.Errorf("the store has %q, want only the photo", left)
		}
	})
}

// Rules F3 and F4 for a restored cluster, also while it is stopped.
func TestARestoredClusterKeepsItsAncestor(t *testing.T) {
	withCatalogSite(t, true, func(s *catalogSite) {
		failSegmentWrites(s.store)
		s.restore()
		r := s.removal()
		s.refuses(r)
		s.Crash(1)
		time.Sleep(catalog.Quiet)
		r.LastBackup = true
		s.refuses(r)

		s.store.Fault(nil)
		s.Start(1)
		s.AwaitReady()
		time.Sleep(time.Minute)
		s.Crash(1)
		time.Sleep(catalog.Quiet)
		s.refuses(s.removal())
		s.Start(1)
		s.AwaitReady()
		time.Sleep(15 * time.Second)
		s.removes(s.removal())
		ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
		defer cancel()
		cl := s.Client(kgo.ConsumeTopics("orders"))
		for read := 0; read < 6; {
			fetches := cl.PollFetches(ctx)
			testkit.NoErr(s.t, fetches.Err())
			read += fetches.NumRecords()
		}
	})
}

// Rule F3 for the restore of one topic, also if the store does not know of it yet.
func TestARestoredTopicKeepsItsOrigin(t *testing.T) {
	withCatalogSite(t, false, func(s *catalogSite) {
		s.restore()
		s.store.Fault(func(op buckettest.Op, name string) error {
			if op != buckettest.OpRead && op != buckettest.OpList && strings.Contains(name, "/groups/") {
				return errors.New("no upload")
			}
			return nil
		})
		testkit.NoErr(s.t, s.Post(1, "/v1/topics/orders/restore?at=last&as=again&cluster="+s.old, &api.Cloned{}))
		r := s.removal()
		r.Running = s.running()
		s.refuses(r)
		failSegmentWrites(s.store)
		time.Sleep(2 * time.Minute)
		s.refuses(r)

		testkit.NoErr(s.t, s.store.Put(s.ctx, s.old+"/removing/cluster", nil))
		err := s.Post(1, "/v1/topics/kept/restore?at=last&as=half&cluster="+s.old, &api.Cloned{})
		testkit.GoldenErr(s.t, "a topic of a partly removed cluster", err, testkit.MaskIDs)
	})
}

// interrupt runs a removal on copies of the store, and lets each of its writes fail in turn. It checks rule F5, and
// calls done with the store after the removal was finished.
func (s *catalogSite) interrupt(r catalog.Removal, done func(*buckettest.Mem)) {
	s.Crash(1)
	names := s.store.Names("")
	for n, failed := int32(1), true; failed; n++ {
		store := buckettest.NewMem()
		for _, name := range names {
			testkit.NoErr(s.t, store.Put(s.ctx, name, s.store.Bytes(name)))
		}
		time.Sleep(catalog.Quiet)
		var writes atomic.Int32
		store.Fault(func(op buckettest.Op, _ string) error {
			if (op == buckettest.OpPut || op == buckettest.OpDelete) && writes.Add(1) >= n {
				return errors.New("interrupted")
			}
			return nil
		})
		r.Store, r.LastBackup = layout.New(store), true
		_, err := r.Run(s.ctx)
		store.Fault(nil)
		failed = err != nil
		if failed {
			left := store.Names("")
			if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(left, name) }) {
				err := s.restoreFrom(store, vfs.NewCrashableMem())
				testkit.GoldenErr(s.t, "a restore after a failed write", err, testkit.MaskIDs)
			}
			testkit.Must(r.Run(s.ctx))
		}
		done(store)
	}
}

func TestAnInterruptedRemovalOfAClusterLooksLikeNoBackup(t *testing.T) {
	withCatalogSite(t, true, func(s *catalogSite) {
		s.interrupt(s.removal(), func(store *buckettest.Mem) {
			if left := store.Names(s.old); len(left) > 0 {
				s.t.Fatalf("left are %q", left)
			}
		})
	})
}

func TestAnInterruptedRemovalOfATopicLooksLikeNoBackup(t *testing.T) {
	withCatalogSite(t, true, func(s *catalogSite) {
		r := s.removal()
		r.Whole = false
		for _, topic := range s.running().Topics {
			if topic.Topic == "orders" {
				r.Topics = []string{topic.ID}
			}
		}
		s.interrupt(r, func(store *buckettest.Mem) {
			var all strings.Builder
			for _, name := range store.Names("") {
				all.Write(store.Bytes(name))
			}
			folder := testkit.Must(layout.New(store).Cluster(s.old))
			testkit.NoErr(s.t, folder.CheckWhole(s.ctx))
			topics := testkit.Must(folder.Topics(s.ctx))
			if strings.Contains(all.String(), "secret") || !strings.Contains(all.String(), "public") ||
				len(topics) != 1 {
				s.t.Fatalf("left are %+v: %q", topics, store.Names(""))
			}
		})
	})
}
