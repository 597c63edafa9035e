//go:build integration

package broker

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness/inproc"
)

// A wiped node votes without its old segments, so writes survive the stop of another node.
func TestWipedNodeVotesBeforeItsBackfill(t *testing.T) {
	for name, kind := range topicKinds {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, 3, kind, nil, func(s *backfillSite) {
				missing := s.wipeHeld(3)
				before := s.parts(3).receiver.Stats().BytesReceived
				if len(s.marks()) != 1 || before > missing/2 {
					s.t.Fatalf("the marks are %v, and %d bytes were fetched before the vote", s.marks(), before)
				}

				s.Stop(2)
				s.writeRecords(10)
				want := s.readAll()
				s.Start(2)
				s.AwaitReady()

				s.release()
				s.awaitComplete()
				// The new records make segments remote, whose backfill then ends.
				fetched := s.parts(3).receiver.Stats().BytesReceived - before
				if fetched > missing || (fetched < missing && !kind.isTiered()) {
					s.t.Errorf("%d bytes were fetched for %d missing ones", fetched, missing)
				}
				s.awaitEqual(1, 2, 3)
				s.leadOn(3)
				testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
				s.wantNoCorruption()
			})
		})
	}
}

// The follower is the first source. The backfill goes on at the leader, and tells the follower of its corrupt batch.
func TestBackfillFromACorruptSource(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		s.awaitEqual(1, 2, 3)
		value := valueOfRecord(5)
		name, at := findOnDisk(s.Disk(2), "replicas", value)
		f := testkit.Must(s.Disk(2).OpenReadWrite(name))
		_, err := f.WriteAt([]byte{value[0] ^ 1}, int64(at))
		testkit.NoErr(s.t, errors.Join(err, f.Sync(), f.Close()))

		s.wipe(3)
		s.awaitComplete()
		if n := s.logged("received corrupt bytes"); n != 1 {
			s.t.Errorf("the backfill has met the corrupt batch %d times", n)
		}
		s.await("node 2 has repaired the batch, which no client has read", func() error {
			if name, _ := findOnDisk(s.Disk(2), "replicas", value); name == "" {
				return errors.New("it is corrupt")
			}
			return nil
		})
		s.awaitEqual(1, 2, 3)
	})
}

// findOnDisk returns the first file below a part of the data directory that has a text, or "".
func findOnDisk(fs vfs.FS, part string, text []byte) (name string, at int) {
	for _, name := range filesBelow(fs, path.Join(inproc.DataDir, part)) {
		b, _ := vfs.ReadFile(fs, name, 1<<30) // a running node may just have removed it
		if at := bytes.Index(b, text); at >= 0 {
			return name, at
		}
	}
	return "", -1
}

// Only a lost disk is backfilled (rule V1), and only if the setting and the cluster version allow it.
func TestWhenNothingIsOmitted(t *testing.T) {
	empty := func(*backfillSite) *vfs.MemFS { return vfs.NewCrashableMem() }
	for name, c := range map[string]struct {
		off, omits bool
		disk       func(*backfillSite) *vfs.MemFS
	}{
		"the default, for comparison": {omits: true, disk: empty},
		"snapshot.backfill=false":     {off: true, disk: empty},
		"a hold at 0.7": {disk: func(s *backfillSite) *vfs.MemFS {
			s.holdAt(feature.V07)
			return empty(s)
		}},
		"a restored disk": {disk: func(s *backfillSite) *vfs.MemFS {
			s.Stop(3)
			older := s.copyOfDisk(3)
			s.Start(3)
			s.AwaitReady()
			s.writeRecords(30)
			return older
		}},
	} {
		t.Run(name, func(t *testing.T) {
			prepare := func(nodes *trio) {
				nodes.SetClusterValue("snapshot.backfill", !c.off)
			}
			withBackfillSite(t, 3, topicKind{}, prepare, func(s *backfillSite) {
				disk, old := c.disk(s), s.parts(3).dataDir.ID()
				s.Stop(3)
				s.Node(3).Disk = disk
				var listed atomic.Bool
				s.watchDisk(3, func(op testkit.Op) {
					if op.Writes() && strings.HasPrefix(path.Base(op.Path), checkpoint.MissingName) {
						listed.Store(true)
					}
				})
				s.Start(3)
				s.awaitVoters(old)
				s.awaitEqual(1, 2, 3)

				entry, _ := findOnDisk(s.Disk(1), "raftlog", []byte(new(metadata.MarkIncomplete).Kind()))
				if marked := entry != ""; marked != c.omits || listed.Load() != c.omits {
					s.t.Errorf("a mark was written: %v, a list of missing files: %v", marked, listed.Load())
				}
			})
		})
	}
}

// Rule V3: a complete replica stays until a majority of the remaining voters is complete.
func TestChangeOfVotersWaitsForTheBackfill(t *testing.T) {
	for name, c := range map[string]struct {
		wiped  []int
		to     []ident.NodeID
		leaves int
	}{
		"a lower replication factor": {[]int{3}, []ident.NodeID{1, 3}, 2},
		"a move":                     {[]int{2, 3}, []ident.NodeID{2, 3, 4}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, int(slices.Max(c.to)), topicKind{}, nil, func(s *backfillSite) {
				for _, node := range c.wiped {
					s.wipeHeld(node)
				}
				s.move(c.to...)
				time.Sleep(time.Minute)
				p := s.parts(1).meta.Image().Partition(s.g)
				if r := p.OnNode(ident.NodeID(c.leaves)); r == nil || !r.Flaws().IsCopy() || s.partition(c.leaves) == nil {
					s.t.Fatalf("node %d has lost its replica: %+v", c.leaves, p.Replicas)
				}
				s.writeRecords(1)

				s.release()
				s.awaitComplete()
				s.moved(c.to...)
				if log := s.readAll(); len(log.Records) != s.written {
					s.t.Errorf("%d of %d records are left", len(log.Records), s.written)
				}
			})
		})
	}
}
