package segment

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// logsWithLimit returns logs that share so many write handles. before sees the calls of their segment files.
func logsWithLimit(t *testing.T, count, limit int, before func(testkit.Op) error) (logs []*Log) {
	t.Helper()
	fs := testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
		if !strings.HasSuffix(op.Path, segSuffix) {
			return nil
		}
		return before(op)
	})
	handles := NewHandles(0)
	handles.LimitWriters(limit)
	for i := range count {
		logs = append(logs, mustOpen(t, Options{FS: fs, Dir: fmt.Sprint("/", i), Handles: handles}))
	}
	return logs
}

func TestWriteHandlesAreBoundedAndSyncedBeforeClose(t *testing.T) {
	open, unsynced, opened := 0, map[string]bool{}, map[string]int{}
	logs := logsWithLimit(t, 20, 4, func(op testkit.Op) error {
		switch op.Kind {
		case testkit.OpOpen:
			open++
			opened[op.Path]++
		case testkit.OpWriteAt, testkit.OpSyncData:
			unsynced[op.Path] = op.Kind == testkit.OpWriteAt
		case testkit.OpClose:
			open--
			if unsynced[op.Path] {
				t.Errorf("%s is closed without a sync", op.Path)
			}
		}
		if open > 4 {
			t.Fatalf("%d files are open", open)
		}
		return nil
	})
	busy := logs[0]
	for range 3 {
		for _, l := range logs[1:] {
			mustAppend(t, busy, build(t, 1, 10, 1), 1)
			mustAppend(t, l, build(t, 1, 10, 1), 1)
		}
	}
	if n := opened[busy.active().path]; n != 1 {
		t.Errorf("the busy file was opened %d times", n)
	}
	busy.handles.LimitWriters(1)
	if open != 1 {
		t.Errorf("%d files are open after the limit was lowered to 1", open)
	}
	for _, l := range logs {
		testkit.NoErr(t, l.Capture().Sync())
		if found := testkit.Must(offsets(l, 0)); len(found) != int(l.NextOffset()) {
			t.Errorf("%s has the offsets %v", l.dir, found)
		}
		testkit.NoErr(t, l.Close())
	}
}

func TestFailedSyncBeforeCloseFailsTheCheckpoint(t *testing.T) {
	syncs := 0
	logs := logsWithLimit(t, 2, 1, func(op testkit.Op) error {
		if op.Kind != testkit.OpSyncData {
			return nil
		}
		syncs++
		if syncs == 1 {
			return syscall.EIO
		}
		return nil
	})
	for _, i := range []int{0, 1, 0} {
		mustAppend(t, logs[i], build(t, 1, 10, 1), 1)
	}
	testkit.NoErr(t, logs[1].Capture().Sync())
	if err := logs[0].Capture().Sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("the checkpoint after a failed sync: %v", err)
	}
}

func TestFileThatGrowsDuringItsSyncStaysOpen(t *testing.T) {
	var logs []*Log
	logs = logsWithLimit(t, 1, 1, func(op testkit.Op) error {
		if op.Kind == testkit.OpSyncData {
			mustAppend(t, logs[0], build(t, 1, 10, 1), 1)
		}
		return nil
	})
	l := logs[0]
	mustAppend(t, l, build(t, 1, 10, 1), 1)
	if l.syncAndClose(l.active()) {
		t.Error("a file with unsynced bytes is closed")
	}
}

// A node that is out of open files closes those of readers first, because they need no sync.
func TestReadHandlesAreBoundedAndEvicted(t *testing.T) {
	open := 0
	logs := logsWithLimit(t, 10, 2, func(op testkit.Op) error {
		switch op.Kind {
		case testkit.OpOpen:
			open++
		case testkit.OpClose:
			open--
		}
		return nil
	})
	handles := logs[0].handles
	handles.LimitReaders(3)
	for _, l := range logs {
		mustAppend(t, l, build(t, 1, 10, 1), 1)
		testkit.Must(offsets(l, 0))
	}

	for _, want := range []int{3 + 2, 2, 1, 0} {
		if open != want {
			t.Fatalf("%d files are open, want %d", open, want)
		}
		if handles.CloseIdle() != (want > 0) {
			t.Errorf("wrong result with %d files", want)
		}
	}
}

// An import of old records begins a segment with each batch, in one Flush or in many.
func TestBurstOfSegmentsKeepsFewFilesOpen(t *testing.T) {
	for _, perFlush := range []int{1, 100} {
		const limit = 8
		open, unsynced := 0, map[string]bool{}
		l := logsWithLimit(t, 1, limit, func(op testkit.Op) error {
			switch op.Kind {
			case testkit.OpOpen:
				if open++; open > limit+mostOpenPieces {
					return syscall.EMFILE
				}
			case testkit.OpWriteAt, testkit.OpSyncData:
				unsynced[op.Path] = op.Kind == testkit.OpWriteAt
			case testkit.OpClose:
				open--
				if unsynced[op.Path] {
					t.Errorf("%s is closed without a sync", op.Path)
				}
			}
			return nil
		})[0]
		l.SetLimits(1, 0)

		for range 200 / perFlush {
			for range perFlush {
				l.Stage(build(t, 1, 10, 1), 1, 0)
			}
			testkit.NoErr(t, l.Flush())
		}
		if n := len(checkpoint(t, l, Options{}).Segments); n != 200 {
			t.Errorf("%d segments", n)
		}
		closeLog(t, l)
	}
}

// A checkpoint takes long, and needs a file descriptor at its end. Meanwhile the applier begins many segments.
func TestBurstDuringACheckpointKeepsFewFilesOpen(t *testing.T) {
	const limit = 8
	var l *Log
	begin := func(segments int) {
		for range segments {
			l.Stage(build(t, 1, 10, 1), 1, 0)
			testkit.NoErr(t, l.Flush())
		}
	}
	open, most, burst := 0, 0, false
	l = logsWithLimit(t, 1, limit, func(op testkit.Op) error {
		switch op.Kind {
		case testkit.OpOpen:
			open++
			most = max(most, open)
		case testkit.OpClose:
			open--
		case testkit.OpSyncData:
			if !burst {
				burst = true
				begin(100)
			}
		}
		return nil
	})[0]
	l.SetLimits(1, 0)
	begin(1)

	checkpoint(t, l, Options{})
	if n := len(checkpoint(t, l, Options{}).Segments); n != 101 || most > limit+1 {
		t.Errorf("%d of %d segments were open", most, n)
	}
	closeLog(t, l)
}
