package raftlog

import (
	"errors"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
)

// errNoRoom marks the error of a step that a full disk has refused before any sync. Such a step can be repeated.
var errNoRoom = errors.New("no free space on the disk")

// repeatable marks err with errNoRoom if it means a full disk. It is never given the error of a sync.
func repeatable(err error) error {
	if vfs.IsNoSpace(err) {
		return noRoomError{err}
	}
	return err
}

// noRoomError is an errNoRoom with the text of its cause.
type noRoomError struct{ error }

func (e noRoomError) Unwrap() []error { return []error{e.error, errNoRoom} }

// The backoff of a step that waits for room.
const (
	firstRoomRetry   = 10 * time.Millisecond
	longestRoomRetry = 500 * time.Millisecond
)

// awaitRoom repeats a step for as long as it returns errNoRoom, and returns its last error. Meanwhile all appends wait,
// as they do for a slow disk, so the memory budget of the node stops its producers and leaders (rule 31).
//
// Open does not wait, because nobody could end it. Close and Options.StopWaiting end the wait.
func (l *Log) awaitRoom(step func() error) error {
	err := step()
	if !errors.Is(err, errNoRoom) || !l.w.mayWait {
		return err
	}

	// Writing makes the node hand over its leaderships.
	began := time.Now()
	if l.writing.CompareAndSwap(0, int64(time.Since(processStart))) {
		defer l.writing.Store(0)
	}
	l.log.Error("raftlog waits for disk space: this node stores no entries", "err", err)

	for pause := time.Duration(0); errors.Is(err, errNoRoom); err = step() {
		pause = task.NextBackoff(pause, firstRoomRetry, longestRoomRetry)
		select {
		case <-time.After(pause):
		case <-l.opts.StopWaiting:
			return err
		}
		if l.isClosing() {
			return step()
		}
	}

	if err == nil {
		l.log.Info("raftlog has disk space again", "took", time.Since(began))
	}
	return err
}

func (l *Log) isClosing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closing
}

// rename renames a file of the log. A directory may need a block for the new name.
func (l *Log) rename(old, name string) error {
	return l.awaitRoom(func() error { return repeatable(l.fs.Rename(old, name)) })
}

// remove removes a file of the log. A copy-on-write file system needs room for that.
func (l *Log) remove(name string) error {
	return l.awaitRoom(func() error { return repeatable(vfs.RemoveIfExists(l.fs, name)) })
}
