package broker

import (
	"context"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/server/wire"
	"chronik/internal/storage/diskguard"
	"chronik/internal/storage/segment"
)

// hostLimits turns the limits of the node's host into backpressure (correctness rule 31).
type hostLimits struct {
	// fs and waitingFS are the file system of the node's own disks. If the process is out of open files, a call of fs
	// may fail, and a call of waitingFS waits. A part that keeps many files open must not wait for one more.
	fs, waitingFS vfs.FS
	handles       *segment.Handles
	files         fileBudget
	// noSpace: a call has found a disk full, and the disk guard has not looked yet.
	noSpace atomic.Bool
	// waits ends all waits for disk space and open files, so that the node can stop.
	waits context.Context

	requests  *wire.Budget         // bytes of Kafka requests in flight
	responses *wire.ResponseBudget // bytes of records on their way to Kafka clients
	answers   *wire.AnswerBudget   // bytes of other large responses
}

// addHostLimits sets the shares of open files before replicas apply their logs.
func addHostLimits(n *node) *hostLimits {
	budget, disk := n.cfg.Budget(), n.process.opt.FS
	l := &hostLimits{
		handles: segment.NewHandles(0), requests: wire.NewBudget(budget.Requests),
		responses: wire.NewResponseBudget(budget.Responses), answers: wire.NewAnswerBudget(budget.Answer()),
	}
	limitOldPages(n, l.handles)
	l.files.handles = l.handles
	l.files.log = n.log
	l.files.limit = openFiles
	if n.process.simulated() {
		l.files.limit = func() int { return n.process.opt.OpenFiles }
	}
	l.files.divide(0)

	speculative := &diskguard.Speculative{FS: disk, Dir: n.cfg.Node.DataDir, Measure: l.handles.BytesBeyondEnds}
	failing := vfs.Guard{
		FS: disk, OnNoSpace: func() { l.noSpace.Store(true) }, OnNoFiles: l.files.evict, Usage: speculative.Correct,
	}
	waiting := failing
	waiting.OnNoFiles = func(err error, failures int) bool { return l.files.await(l.waits, err, failures) }
	l.fs, l.waitingFS = &failing, &waiting

	n.OnStart(func(context.Context) error {
		l.files.mayWait.Store(true)
		return nil
	})

	// A stop that runs out of time waits for nothing any more. Neither does a stop during the start, because no stop
	// step runs while a start step waits.
	waits, endWaits := context.WithCancel(n.Life())
	l.waits = waits
	n.OnStopping(func(ctx context.Context) {
		if !n.serving.Load() {
			endWaits()
			return
		}
		n.Spawn(func() {
			defer endWaits()
			select {
			case <-ctx.Done():
			case <-waits.Done():
			}
		})
	})

	n.health.AddWarning(l.files.problem)
	n.health.AddFacts(func(r *api.Replicas) { r.OpenFiles = l.files.problem() })
	return l
}

// limitOldPages lets old records take a quarter of the memory in the page cache.
func limitOldPages(n *node, handles *segment.Handles) {
	memory := n.process.opt.Memory
	if memory == 0 {
		return
	}
	if err := vfs.CheckIsCached(); err != nil {
		n.log.Warn("reads are slower, because the node cannot see which records are in the page cache", "err", err,
			"hint", "allow the system call mincore, for example in SystemCallFilter of systemd")
		return
	}
	handles.LimitOldPages(memory / 4)
}

// watchFiles divides the open files between the segments and the server's connections, until ctx ends.
func (l *hostLimits) watchFiles(ctx context.Context, dataDir string, server *wire.Server) {
	for range task.Every(ctx, time.Second) {
		// Listeners and dialers retry by themselves, but close no cached file. This call does that for them.
		if dir, err := l.fs.OpenDir(dataDir); err == nil {
			_ = dir.Close() // only opened
		}
		l.files.divide(server.Stats().Connections)
	}
}
