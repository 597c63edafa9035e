//go:build integration

package broker

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/restore"
	"chronik/internal/storage/segment"
	"chronik/test/lib/harness/inproc"
)

// stopBackfillAt lets node 3 backfill all but its oldest n segments, and returns these.
func (s *backfillSite) stopBackfillAt(n int) (missing []segment.Info) {
	s.t.Helper()
	missing, _ = s.state(3).Missing()
	var names []string
	for _, i := range missing[:n] {
		names = append(names, i.Name())
	}
	s.hold(names...)
	s.await("the newer segments are backfilled", func() error {
		if missing, _ = s.state(3).Missing(); len(missing) != n {
			return fmt.Errorf("%d are missing", len(missing))
		}
		return nil
	})
	return missing
}

// A recovery keeps the records after the last missing segment of the survivor, and names the others.
func TestRecoverFromAnIncompleteReplica(t *testing.T) {
	for name, kind := range topicKinds {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, 3, kind, nil, func(s *backfillSite) {
				s.wipeHeld(3)
				s.writeRecords(10)
				time.Sleep(10 * time.Second) // for segments that become remote
				want, missing := s.readAll(), s.stopBackfillAt(3)
				lacked := restore.Offsets{FromOffset: missing[0].BaseOffset, NextOffset: missing[2].NextOffset}
				want.Start = lacked.NextOffset
				old := s.parts(3).dataDir.ID()
				s.Crash(1, 2, 3)

				dry := s.recoverNode3(true, lacked, want)
				if done := s.recoverNode3(false, lacked, want); !reflect.DeepEqual(dry, done) {
					s.t.Errorf("the dry run has reported %v, and the real one %v", dry, done)
				}
				s.Start(3)
				s.AwaitReady()
				s.awaitComplete()
				testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))

				s.release()
				s.Node(1).Disk, s.Node(2).Disk = vfs.NewCrashableMem(), vfs.NewCrashableMem()
				s.Start(1, 2)
				s.awaitVoters(old)
				s.awaitComplete()
				s.writeRecords(10)
				s.awaitEqual(1, 2, 3)
				s.wantNoCorruption()
			})
		})
	}
}

// recoverNode3 checks the report of a recovery, and returns its losses.
func (s *backfillSite) recoverNode3(dryRun bool, lacked restore.Offsets, want inproc.Log) []restore.Loss {
	s.t.Helper()
	rep := testkit.Must(restore.Recover(s.t.Context(),
		restore.RecoverOptions{FS: s.Disk(3), Dir: inproc.DataDir, DryRun: dryRun}))
	row := rep.RaftGroups[slices.IndexFunc(rep.RaftGroups, func(g restore.RaftGroup) bool { return g.ID() == s.g })]
	if row.Outcome != restore.Kept || row.LogStart != want.Start || row.NextOffset != want.End ||
		row.RemoteSegments != 0 || !slices.Equal(row.NotBackfilled, []restore.Offsets{lacked}) {
		s.t.Fatalf("want [%d,%d) without %v: %+v", want.Start, want.End, lacked, row)
	}

	if len(rep.Losses) != 1 {
		s.t.Fatalf("the losses are %v", rep.Losses)
	}
	offsets := func(first, next int64, name string) testkit.Mask {
		return testkit.MaskPattern(fmt.Sprintf(`\b%d to %d\b`, first, next-1), name)
	}
	testkit.Golden(s.t, "loss", rep.Losses[0].String(), offsets(0, want.Start, "<all before the start>"),
		offsets(lacked.FromOffset, lacked.NextOffset, "<lacked>"), offsets(0, lacked.FromOffset, "<remote>"),
		testkit.MaskIDs, testkit.MaskPattern(fmt.Sprintf(`\b%d\b`, want.Start), "<start>"))
	return rep.Losses
}
