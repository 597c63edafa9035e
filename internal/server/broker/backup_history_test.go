//go:build integration

package broker

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
)

const backupRefused = "a backup has records of another history, which are not used"

// undoneStore can give the backups the batches of another history, as under a token that two histories share.
type undoneStore struct {
	bucket.Bucket
	undone atomic.Bool
	// sent counts the bytes of objects.
	sent atomic.Int64
}

func (b *undoneStore) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	n, err := b.Bucket.ReadAt(ctx, name, p, off)
	if err != nil || !strings.Contains(name, layout.ObjectsDir) {
		return n, err
	}
	b.sent.Add(int64(n))
	if !b.undone.Load() {
		return n, nil
	}

	object := make([]byte, 2<<20)
	size, err := b.Bucket.ReadAt(ctx, name, object, 0)
	object = object[:size]
	for rest := object; ; { // each segment is smaller than a chunk, so its objects begin with a batch
		batch, _, err := record.ParseBatch(rest)
		if err != nil {
			break
		}
		raw := rest[:batch.Size()]
		copy(raw, bytes.Replace(raw, []byte("record "), []byte("undone "), 1))
		binary.BigEndian.PutUint32(raw[17:], crc.Sum(raw[21:]))
		rest = rest[batch.Size():]
	}
	return copy(p, object[off:]), err
}

// withLargeBackup runs a test whose partition is large enough that a replica asks the backup before the other nodes.
func withLargeBackup(t *testing.T, backfill bool, test func(*backfillSite, *undoneStore)) {
	store := &undoneStore{}
	prepare := func(c *trio) {
		store.Bucket, c.Store = c.Store, store
		c.Configure(func(cfg *config.Config) { inproc.SetClusterValue(cfg, "snapshot.backfill", backfill) })
	}
	kind := topicKind{store: true, configs: map[string]string{"segment.bytes": "700000"}}
	withBackfillSite(t, 3, kind, prepare, func(s *backfillSite) {
		cl := s.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		for i := range 15 {
			value := fmt.Appendf(nil, "record %d:%s", oldRecords+i, strings.Repeat("x", 100_000))
			testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), kgo.SliceRecord(value)).FirstErr())
		}
		cl.Close()
		s.awaitEqual(1, 2, 3)

		s.await("the backup is complete", func() error {
			var got api.CheckpointList
			err := s.Post(1, "/v1/snapshots?upload=true", &got)
			for _, row := range got.Checkpoints {
				if row.Error != "" {
					err = errors.New(row.Error)
				}
			}
			return err
		})
		store.sent.Store(0)
		test(s, store)
	})
}

// Rule J6.
func TestReplicasConfirmTheBackup(t *testing.T) {
	for _, c := range []struct{ backfill, undone bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			withLargeBackup(t, c.backfill, func(s *backfillSite, store *undoneStore) {
				sentByNodes := func() int64 {
					return s.parts(1).server.Stats().BytesSent + s.parts(2).server.Stats().BytesSent
				}
				uploaded := sentByNodes()
				store.undone.Store(c.undone)
				s.wipe(3)
				s.awaitComplete()
				s.awaitEqual(1, 2, 3)
				s.wantNoCorruption()

				refused := s.logged(backupRefused) > 0
				if refused != c.undone {
					s.t.Errorf("the backup was refused: %v", refused)
				}
				fromNodes := sentByNodes() - uploaded
				if !c.undone && (store.sent.Load() < 1_500_000 || fromNodes > 500_000) {
					s.t.Errorf("the store has sent %d bytes, and the nodes %d", store.sent.Load(), fromNodes)
				}
			})
		})
	}
}

// Rule J6: the backup has the only intact batch in that place.
func TestRepairTakesOnlyTheOwnHistory(t *testing.T) {
	withLargeBackup(t, true, func(s *backfillSite, store *undoneStore) {
		store.undone.Store(true)
		value := valueOfRecord(5)
		s.Stop(1, 2, 3)
		for node := 1; node <= 3; node++ {
			name, at := findOnDisk(s.Disk(node), "replicas", value)
			file := testkit.Must(vfs.ReadFile(s.Disk(node), name, 1<<30))
			testkit.NoErr(s.t, vfs.WriteFileSync(s.Disk(node), name, testkit.Flip(file, at)))
		}
		s.Start(1, 2, 3)

		s.await("the backup is refused", func() error {
			for node := 1; node <= 3; node++ {
				_ = s.Get(node, "/v1/digest?topic=t", nil) // it finds the corruption
				if name, _ := findOnDisk(s.Disk(node), "replicas", []byte("undone ")); name != "" {
					s.t.Fatalf("node %d has an undone record in %s", node, name)
				}
			}
			if s.logged(backupRefused) < 3 {
				return errors.New("not by all nodes")
			}
			return nil
		})

		store.undone.Store(false)
		s.awaitEqual(1, 2, 3)
		if name, _ := findOnDisk(s.Disk(3), "replicas", value); name == "" {
			s.t.Error("the record is not repaired")
		}
	})
}
