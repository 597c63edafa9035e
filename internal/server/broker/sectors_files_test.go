//go:build integration

package broker

import (
	"errors"
	"fmt"
	"path"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/restore"
	"chronik/internal/storage/segment"
	"chronik/test/lib/harness/inproc"
)

// segmentPath returns the name of the only segment of t on a running node.
func (s *sectorSite) segmentPath(node int) string {
	return path.Join(s.parts(node).host.Replica(s.group()).Dir(), "g1", segment.FileName(0))
}

// The Raft log refers to blocks of the large batches, before the checkpoint and behind it.
func TestShortAndAbsentSegmentsAtTheStart(t *testing.T) {
	for _, size := range []int{smallValue, placedValue} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			withSectorSite(t, 3, size, func(s *sectorSite) {
				for node := 1; node <= 3; node++ {
					s.takeCheckpoint(node, s.group())
				}
				s.add(2, size)
				absent, short := s.segmentPath(1), s.segmentPath(2)
				s.Crash(1, 2, 3)

				testkit.NoErr(s.t, s.Disk(1).Remove(absent))
				whole := testkit.Must(vfs.ReadFile(s.Disk(2), short, 1<<30))
				testkit.NoErr(s.t, vfs.WriteFileSync(s.Disk(2), short, whole[:len(whole)/3]))
				s.Start(1, 2, 3)
				s.wantHealed(0)
			})
		})
	}
}

func TestAbsentSegmentWithTransactions(t *testing.T) {
	withTransactions(t, func(s *sectorSite, _ [][]byte) {
		first, second := s.segmentPath(1), s.segmentPath(2)
		s.Crash(1, 2, 3)
		testkit.NoErr(s.t, errors.Join(s.Disk(1).Remove(first), s.Disk(2).Remove(second)))
		s.Start(1, 2, 3)
		s.wantCommitted()
		s.wantReplaced(0)
	})
}

// Only the open handles have the records.
func TestScrubFindsSegmentsRemovedOnAllNodes(t *testing.T) {
	for _, size := range []int{smallValue, placedValue} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			withSectorSite(t, 3, size, func(s *sectorSite) {
				for node := 1; node <= 3; node++ {
					testkit.NoErr(s.t, s.Disk(node).Remove(s.segmentPath(node)))
				}
				s.add(2, size)
				time.Sleep(3 * time.Minute)
				s.add(2, size)

				s.Crash(1, 2, 3)
				s.Start(1, 2, 3)
				s.wantHealed(0)
			})
		})
	}
}

// Its markers are gone, so no batch can follow in that segment.
func TestRecoveryGoesOnBehindAnAbsentSegmentWithTransactions(t *testing.T) {
	withTransactions(t, func(s *sectorSite, _ [][]byte) {
		name, end := s.segmentPath(1), s.partition(1).HighWatermark()
		s.Crash(1, 2, 3)
		testkit.NoErr(s.t, s.Disk(1).Remove(name))

		rep := testkit.Must(restore.Recover(s.t.Context(), restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir}))
		for _, g := range rep.RaftGroups {
			if g.Topic == "t" && (g.Outcome != restore.Kept || g.NextOffset != end) {
				s.t.Errorf("want the end %d: %+v", end, g)
			}
		}
	})
}
