//go:build integration

package broker

import (
	"errors"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
)

// saveDisk returns a copy of a node's disk, for which it restarts the node.
func (s *backfillSite) saveDisk(node int) *vfs.MemFS {
	s.t.Helper()
	s.Stop(node)
	older := s.copyOfDisk(node)
	s.Start(node)
	s.AwaitReady()
	return older
}

// restoreDisk starts a node with an older disk, and waits until the node has noticed that.
func (s *backfillSite) restoreDisk(node int, older *vfs.MemFS) {
	s.t.Helper()
	old := s.parts(node).dataDir.ID()
	s.Stop(node)
	s.Node(node).Disk = older
	s.Start(node)
	s.await("the node has a new identity", func() error {
		if p := s.parts(node); !p.serving.Load() || p.dataDir.ID() == old {
			return errors.New("not yet")
		}
		return nil
	})
}

// wantAllCopies ends the backfills, and checks that all nodes have the same records, also the old ones.
func (s *backfillSite) wantAllCopies(want inproc.Log) {
	s.t.Helper()
	s.release()
	s.awaitVoters(ident.DirectoryID{})
	s.awaitComplete()
	s.awaitEqual(1, 2, 3)
	testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	s.wantNoCorruption()
}

// Rules V1 and V2: a restored disk gets a whole snapshot, whatever it has, and no other replica loses its mark.
func TestOlderDiskAndBackfill(t *testing.T) {
	for name, c := range map[string]struct {
		node, marks int
		disk        func(*backfillSite) *vfs.MemFS
	}{
		"its own, from before the wipe": {3, 0, func(s *backfillSite) *vfs.MemFS {
			older := s.saveDisk(3)
			s.wipeHeld(3)
			return older
		}},
		"its own, from the backfill, which has ended since": {3, 0, func(s *backfillSite) *vfs.MemFS {
			s.wipeHeld(3)
			s.stopBackfillAt(3)
			older := s.saveDisk(3)
			s.release()
			s.awaitComplete()
			return older
		}},
		"its own, from the same run": {3, 0, func(s *backfillSite) *vfs.MemFS {
			s.wipeHeld(3)
			s.stopBackfillAt(3)
			older := s.Disk(3).CrashClone(vfs.CrashCloneCfg{})
			s.release()
			s.awaitComplete()
			time.Sleep(time.Second) // the heartbeats carry the LSN
			return older
		}},
		"that of a source": {2, 1, func(s *backfillSite) *vfs.MemFS {
			older := s.saveDisk(2)
			s.writeRecords(30)
			s.wipeHeld(3)
			s.stopBackfillAt(3)
			return older
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
				older := c.disk(s)
				s.hold(allSegments)
				s.writeRecords(10)
				want := s.readAll()

				s.restoreDisk(c.node, older)
				s.awaitVoters(ident.DirectoryID{})
				if incomplete := s.state(c.node).IsIncomplete(); incomplete || len(s.marks()) != c.marks {
					s.t.Errorf("the restored node is incomplete: %v, the marks are %v", incomplete, s.marks())
				}
				s.wantAllCopies(want)
			})
		})
	}
}
