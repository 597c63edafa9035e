package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/segment"
)

// fileShares divides the limit of open files. The shares add up to the limit.
type fileShares struct {
	// clients is for Kafka connections: those that are open, and those that may come before the next division.
	clients int
	// writers and readers are for segments.
	writers, readers int
	// removed is for removed files whose space is freed in steps.
	removed int
	// reserve is for the raftlog, checkpoints, snapshots, other nodes, the admin address and the object store.
	reserve int
}

// shareFiles returns the shares of a node with so many Kafka connections. Segments get what the clients leave, which is
// at least an eighth: by default, kafka.max_connections is at most three quarters of the limit.
// Writers get three quarters of that, and at most half of the limit. Readers get a quarter, and close the least
// recently used file.
func shareFiles(limit, connections int) fileShares {
	s := fileShares{removed: limit / 64}
	s.reserve = limit/8 - s.removed

	segments := limit - limit/8 - min(connections, limit*3/4)
	s.readers = segments / 4
	s.writers = min(limit/2, segments-s.readers)

	s.clients = limit - s.reserve - s.removed - s.readers - s.writers
	return s
}

const (
	// shortageLasts is how long a node counts as short of open files after a call has failed for lack of them.
	shortageLasts = 10 * time.Second
	// mostEvictions bounds the attempts of a call that does not wait for a file descriptor.
	mostEvictions = 8
	// The backoff of a call that waits.
	firstFileRetry, longestFileRetry = time.Millisecond, 200 * time.Millisecond
)

// fileBudget keeps a node within its limit of open files, and turns a lack of them into backpressure.
type fileBudget struct {
	handles *segment.Handles
	log     *slog.Logger
	// limit returns how many files the node may have open, or 0 if that is unknown.
	limit func() int
	// mayWait: the node runs. Before that, nobody could end a wait.
	mayWait  atomic.Bool
	shortage atomic.Pointer[fileShortage] // the last one
}

// fileShortage is a call that has found no file descriptor.
type fileShortage struct {
	at  time.Time
	err error
}

func (f *fileShortage) lasts() bool { return f != nil && time.Since(f.at) < shortageLasts }

// divide applies the shares. During a shortage, something exceeds its share, so the segments get as little as possible.
func (b *fileBudget) divide(connections int) {
	limit := b.limit()
	if limit == 0 {
		return
	}
	if b.shortage.Load().lasts() {
		connections = limit
	}

	s := shareFiles(limit, connections)
	vfs.LimitRemoved(s.removed)
	b.handles.LimitReaders(s.readers)
	b.handles.LimitWriters(s.writers)
}

// evict closes cached files for a call that has failed. It is vfs.Guard.OnNoFiles for the parts that retry their work
// by themselves.
func (b *fileBudget) evict(err error, failures int) (retry bool) {
	if last := b.shortage.Swap(&fileShortage{time.Now(), err}); !last.lasts() {
		b.log.Error("out of open files: cached files are closed, and reads, writes and new connections may wait",
			"err", err, "files", b.limit(), "hint", "raise the limit of open files (ulimit -n)")
	}
	return b.handles.CloseIdle() && failures < mostEvictions
}

// await is evict for replicas and the raftlog, which an error would stop. Their calls wait until ctx ends.
func (b *fileBudget) await(ctx context.Context, err error, failures int) (retry bool) {
	return b.evict(err, failures) ||
		(b.mayWait.Load() && task.Sleep(ctx, task.BackoffAfter(failures, firstFileRetry, longestFileRetry)))
}

// problem describes a shortage for 'chronik health'. It is empty if there is none.
func (b *fileBudget) problem() string {
	last := b.shortage.Load()
	if !last.lasts() {
		return ""
	}
	return fmt.Sprintf("the process is out of open files, and its limit is %d: %v", b.limit(), last.err)
}
