//go:build integration

package broker

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
)

// misdirect gives a record on a node another value, in a batch that passes all its own checks.
func (s *backfillSite) misdirect(node, n int) {
	s.t.Helper()
	name, _ := findOnDisk(s.Disk(node), "replicas", valueOfRecord(n))
	file := testkit.Must(vfs.ReadFile(s.Disk(node), name, 1<<20))
	for at := 0; at < len(file); {
		h := testkit.Must(record.Header(file[at:]))
		batch := file[at : at+h.Size()]
		if i := bytes.Index(batch, valueOfRecord(n)); i >= 0 {
			copy(batch[i:], "secret")
			covered := len(batch) - h.Covered()
			binary.BigEndian.PutUint32(batch[covered-4:], crc.Sum(batch[covered:]))
			f := testkit.Must(s.Disk(node).OpenReadWrite(name))
			testkit.Must(f.WriteAt(batch, int64(at)))
			testkit.NoErr(s.t, f.Close())
		}
		at += h.Size()
	}
}

// The receiver of a snapshot cannot tell a foreign batch, so its sender must.
func TestSnapshotHasNoBatchOfAnotherPartition(t *testing.T) {
	noBackfill := func(c *trio) {
		c.Configure(func(cfg *config.Config) { inproc.SetClusterValue(cfg, "snapshot.backfill", false) })
	}
	withBackfillSite(t, 3, topicKind{}, noBackfill, func(s *backfillSite) {
		want := s.readAll()
		s.misdirect(1, 10)
		s.wipe(3)
		s.awaitEqual(1, 2, 3)
		time.Sleep(time.Minute)

		for node := 1; node <= 3; node++ {
			if name, _ := findOnDisk(s.Disk(node), "replicas", []byte("secret")); name != "" {
				s.t.Errorf("node %d has the foreign batch in %s", node, name)
			}
		}
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	})
}
