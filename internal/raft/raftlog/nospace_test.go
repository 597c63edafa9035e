package raftlog

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// refusing returns a file system whose calls fail with err while full is set, if they match.
func refusing(mem vfs.FS, full *atomic.Bool, err error, matches func(testkit.Op) bool) vfs.FS {
	return testkit.Watch(mem, func(op testkit.Op) error {
		if full.Load() && matches(op) {
			return err
		}
		return nil
	})
}

// openWaiting opens a log that waits for disk space.
func openWaiting(t *testing.T, fs vfs.FS) *Log {
	t.Helper()
	o := testOptions(fs)
	o.StopWaiting = make(chan struct{})
	return openWith(t, o)
}

func ofKind(kind string) func(testkit.Op) bool {
	return func(op testkit.Op) bool { return op.Kind == kind }
}

// Each step before a sync waits for room, and then the append is durable (rule 31).
func TestFullDiskMakesAppendsWait(t *testing.T) {
	const small, nextFile = 10, testFile - 20000
	isSeal := func(op testkit.Op) bool { return op.Kind == testkit.OpWriteAt && op.At == sealOffset }
	isHeader := func(op testkit.Op) bool {
		return op.Kind == testkit.OpWriteAt && strings.HasSuffix(op.Path, newSuffix)
	}
	for name, c := range map[string]struct {
		err     error
		matches func(testkit.Op) bool
		entry   int
	}{
		"a batch":     {syscall.ENOSPC, ofKind(testkit.OpWriteAt), small},
		"the seal":    {syscall.ENOSPC, isSeal, nextFile},
		"no inode":    {syscall.ENOSPC, ofKind(testkit.OpCreate), nextFile},
		"a quota":     {syscall.EDQUOT, ofKind(testkit.OpPreallocate), nextFile},
		"the header":  {syscall.ENOSPC, isHeader, nextFile},
		"a file name": {syscall.ENOSPC, ofKind(testkit.OpRename), nextFile},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewCrashableMem()
				var full atomic.Bool
				l := openWaiting(t, refusing(mem, &full, c.err, c.matches))
				check(t, l.Create([]Creation{voter(5)}))
				first, second := run(5, 2, 1, 2, 20000), run(5, 3, 1, 2, c.entry)
				check(t, add(l, 5, HardState{2, 0, 1}, first))

				full.Store(true)
				done := make(chan error, 1)
				go func() { done <- add(l, 5, HardState{2, 0, 1}, second) }()
				time.Sleep(time.Minute)
				if len(done) > 0 || l.Err() != nil || l.Writing() < time.Minute {
					t.Errorf("%d answers, error %v, and a wait of %s", len(done), l.Err(), l.Writing())
				}

				full.Store(false)
				check(t, <-done)
				wantEntries(t, open(t, crash(mem, 0, 1)), 5, append(first, second...))
			})
		})
	}
}

// A node can stop while its log waits. The append is not acknowledged.
func TestWaitForRoomEnds(t *testing.T) {
	for _, byClose := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var full atomic.Bool
			stop := make(chan struct{})
			o := testOptions(refusing(vfs.NewCrashableMem(), &full, syscall.ENOSPC, ofKind(testkit.OpWriteAt)))
			o.StopWaiting = stop
			l := openWith(t, o)
			check(t, l.Create([]Creation{voter(5)}))

			full.Store(true)
			done := make(chan error, 1)
			go func() { done <- add(l, 5, HardState{2, 0, 1}, run(5, 2, 1, 2, 10)) }()
			synctest.Wait()
			if byClose {
				testkit.WantErr(t, l.Close(), ErrNoSpace)
			} else {
				close(stop)
			}
			if err := <-done; !errors.Is(err, ErrNoSpace) || !errors.Is(err, ErrFailed) {
				t.Error(err)
			}
		})
	}
}

// The sync of a new file is not repeated either, although its error is that of a full disk.
func TestFullDiskAtTheSyncOfANewFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		l := openWaiting(t, refusing(vfs.NewCrashableMem(), &full, syscall.ENOSPC, ofKind(testkit.OpSync)))
		check(t, l.Create([]Creation{voter(5)}))
		check(t, add(l, 5, HardState{2, 0, 1}, run(5, 2, 1, 2, 20000)))

		full.Store(true)
		defer time.AfterFunc(time.Minute, func() { full.Store(false) }).Stop()
		testkit.WantErr(t, add(l, 5, HardState{2, 0, 1}, run(5, 3, 1, 2, testFile-20000)), ErrFailed)
	})
}
