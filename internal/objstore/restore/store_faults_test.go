//go:build integration

package restore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/raft/checkpoint"
)

// objectsOf returns the folder with the objects of a group.
func (s *site) objectsOf(name string) string {
	refs, _ := s.backups(name)
	return fmt.Sprintf("%s/groups/%d/objects/", s.old.ID(), refs[0].RaftGroup)
}

func TestRestoreOutlastsTheStoreAndKeepsItsDownloads(t *testing.T) {
	withSite(t, func(s *site) {
		for _, topic := range []string{"first", "last"} {
			s.create(topic)
			s.produce(s.cl, topic, strings.Repeat("x", 50_000))
		}
		s.minute()
		s.lose()
		first, last := s.objectsOf("first-0"), s.objectsOf("last-0")
		failFor := func(d time.Duration) {
			end := time.Now().Add(d)
			s.store.Fault(func(_ buckettest.Op, name string) error {
				if name != last && strings.HasPrefix(name, last) && time.Now().Before(end) {
					return bucket.ErrStalled
				}
				return nil
			})
		}
		failFor(3 * time.Minute)
		if rep, err := s.try(restore.Options{}); err != nil || len(rowOf(s.t, rep, "last-0").Notes) > 0 {
			s.t.Errorf("after a short failure: %v, %+v", err, rep)
		}
		failFor(time.Hour)
		if _, err := s.try(restore.Options{FS: s.Disk(1)}); !errors.Is(err, bucket.ErrStalled) {
			s.t.Fatalf("after a long failure: %v", err)
		}
		failFor(0)
		var again atomic.Int64
		s.store.Garble(func(name string, _ int64, p []byte) {
			if strings.HasPrefix(name, first) {
				again.Add(int64(len(p)))
			}
		})
		testkit.Must(s.try(restore.Options{FS: s.Disk(1)}))
		if again.Load() > 10_000 {
			s.t.Errorf("the second run has read %d bytes of the finished partition", again.Load())
		}
		s.Start(1)
		s.AwaitReady()
		s.connect()
		s.reads("first", strings.Repeat("x", 50_000))
		s.reads("last", strings.Repeat("x", 50_000))
	})
}

// files implements layout.Pinned.
type files map[string][]byte

func (f files) ReadPinned(_ context.Context, name string, p []byte, off int64) error {
	copy(p, f[name][off:])
	return nil
}

// spoilBatch replaces the newest backups of a partition by such with a wrong bit in a batch, and with right hashes.
func (s *site) spoilBatch(name string, backups int) {
	refs, ms := s.backups(name)
	for i, m := range ms[:backups] {
		content := files{}
		var sizes []checkpoint.DataFile
		for _, f := range m.Files {
			content[f.Name] = testkit.Must(io.ReadAll(testkit.Must(s.old.Open(s.ctx, m, f.Name))))
			sizes = append(sizes, checkpoint.DataFile{Name: f.Name, Size: f.Size})
		}
		content[m.Files[1].Name][67] ^= 1
		other := buckettest.NewMem()
		folder := testkit.Must(layout.New(other).Cluster(s.old.ID()))
		claim := testkit.Must(folder.Claim(s.ctx, m.RaftGroup, m.LeaderTerm, 1, layout.WriteOptions{}))
		testkit.Must(claim.Upload(s.ctx, m.Info, sizes, content))
		s.store.Lose(refs[i].Object)
		for _, object := range other.Names("") {
			testkit.NoErr(s.t, s.store.Put(s.ctx, object, other.Bytes(object)))
		}
	}
}

func TestIntactBackupIsPreferredToCorruptBatches(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.create("broken")
		s.produce(s.cl, "broken", "0", "1")
		// The corrupt batch has as many records as the intact backup lacks.
		first := []string{"0", "0", "0", "0"}
		batcher := s.Client(kgo.ManualFlushing())
		for _, value := range first {
			batcher.Produce(s.ctx, &kgo.Record{Topic: "orders", Value: []byte(value)}, nil)
		}
		testkit.NoErr(s.t, batcher.Flush(s.ctx))
		for i := range 6 {
			s.produce(s.cl, "orders", fmt.Sprint(i))
			s.minute()
		}
		s.lose()
		s.spoilBatch("orders-0", 4)
		s.spoilBatch("broken-0", 1)
		for _, dry := range []bool{true, false} {
			s.mentions(asJSON(testkit.Must(s.try(restore.Options{DryRun: dry}))),
				`"group":"orders-0","from_offset":6,"next_offset":10`,
				`"group":"broken-0","from_offset":0,"next_offset":1`)
		}
		if !s.t.Failed() {
			s.replace(restore.Options{})
			s.reads("orders", append(first, "0", "1")...)
		}
	})
}

// The restore of a topic cannot go back to an earlier backup, because the topic is in use by then.
func TestTopicRestoreNamesCorruptBatches(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "0")
		at := layout.RecoveryPointText(s.minute())
		s.spoilBatch("orders-0", 1)
		testkit.NoErr(s.t, s.Post(1, "/v1/backup/topics/orders/restore?as=copy&at="+at, nil))
		time.Sleep(10 * time.Second)
		var storage string
		testkit.NoErr(s.t, s.Get(1, "/v1/topics/copy/storage", &storage))
		s.mentions(storage, `"lost"`)
		// The same request joins the unfinished restore.
		testkit.NoErr(s.t, s.Post(1, "/v1/backup/topics/orders/restore?as=copy&at="+at, nil))
		s.produce(s.cl, "orders", "1") // the next backup is intact
		time.Sleep(5 * time.Minute)
		s.reads("copy", "0")
	})
}

func TestTopicRestoreOfARunningTopic(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "0")
		s.minute()
		s.produce(s.cl, "orders", "1")
		var answer struct{ Gaps []string }
		testkit.NoErr(s.t, s.Post(1, "/v1/backup/topics/orders/restore?as=copy&at=last", &answer))
		if len(answer.Gaps) > 0 {
			s.t.Error(answer.Gaps)
		}
		s.reads("copy", "0", "1")
	})
}

// Rule P12.
func TestTopicRestoreNamesTheGroupsThatMayHaveWritten(t *testing.T) {
	withSite(t, func(s *site) {
		step := s.pipeline()
		step("a")
		s.commit("idle", "in", 1)
		at := layout.RecoveryPointText(s.minute())
		step("b")
		testkit.Must(s.adm.DeleteTopic(s.ctx, "out"))
		var answer struct{ Gaps []string }
		testkit.NoErr(s.t, s.Post(1, "/v1/backup/topics/out/restore?at="+at, &answer))
		s.says("gaps", answer.Gaps)
	})
}
