package raftgroup

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
)

// checkpointRetry is the least time between a failed checkpoint and the next attempt.
const checkpointRetry = 5 * time.Second

// smallCheckpoint is the largest size, in bytes of new entries, of a small checkpoint. A small one takes its time for
// syncs, not for data, and log pressure may ask a thousand groups for one at once.
const smallCheckpoint = 1 << 20

// checkpointShares is the number of small checkpoints that may be written in place of a large one.
const checkpointShares = 8

// forLogPressure is the reason of checkpoints that the raftlog asks for.
const forLogPressure = "log pressure"

// ckptSide is the apply worker's state of checkpoints.
type ckptSide struct {
	// index of the last capture that became durable; has: there is one.
	index ident.Index
	has   bool
	// renew: the next one is taken though nothing was applied since that one, which cannot be read or names files that
	// are no longer needed.
	renew bool
	// bytes of entries applied since the last capture was taken.
	bytes int64
	// busy: one is being written, of index writing. after runs when it is done.
	busy    bool
	writing ident.Index
	after   []func()
	// again: another was requested while busy; this is its reason.
	again string
	done  []ckptWaiter
	// notBefore delays the automatic ones after a failure.
	notBefore time.Time
}

// ckptWaiter wants a durable checkpoint at or above an index.
type ckptWaiter struct {
	index ident.Index
	done  func(ident.Index, error)
}

func (c *ckptSide) fail(err error) {
	ws := c.done
	c.done = nil
	for _, w := range ws {
		w.done(0, err)
	}
}

// checkpointDue returns which threshold of p asks for a checkpoint, or "". entries and bytes count what was
// applied since the last one. Without applied entries no checkpoint is due, because the last one still
// describes the whole state.
func checkpointDue(p *Policy, entries uint64, bytes int64) string {
	switch {
	case entries == 0:
		return ""
	case p.ThresholdEntries > 0 && entries >= p.ThresholdEntries:
		return "entries"
	case p.ThresholdBytes > 0 && bytes >= p.ThresholdBytes:
		return "bytes"
	default:
		return ""
	}
}

// checkpointIfDue compares the applied entries with the thresholds.
func (a *applySide) checkpointIfDue() {
	p := &a.h.opt.Policy
	due := checkpointDue(p, uint64(a.index-a.ckpt.index), a.ckpt.bytes)
	if due == "" || a.ckpt.busy || (!a.ckpt.notBefore.IsZero() && time.Now().Before(a.ckpt.notBefore)) {
		return
	}
	a.checkpointNow(due, nil)
}

// checkpointForSpace takes a checkpoint while apply waits for disk space: it allows dropped files to be deleted.
// Every other checkpoint is queued behind the waiting entries.
func (a *applySide) checkpointForSpace() {
	if c := &a.ckpt; !c.busy && !time.Now().Before(c.notBefore) {
		a.checkpointNow("no space", nil)
	}
}

// checkpointNow captures the state on the apply worker, O(1), and lets a background worker write it.
func (a *applySide) checkpointNow(why string, done func(ident.Index, error)) {
	switch {
	case !a.open || a.dying.Load():
		if done != nil {
			done(0, ErrStopped)
		}
		return
	case a.index == 0 || (a.ckpt.has && a.index <= a.ckpt.index && !a.ckpt.renew):
		if done != nil {
			done(a.ckpt.index, nil)
		}
		return
	}
	if done != nil {
		a.ckpt.done = append(a.ckpt.done, ckptWaiter{index: a.index, done: done})
	}
	if a.ckpt.busy {
		a.ckpt.again = why
		return
	}
	start := time.Now()
	c, err := a.sm.Capture()
	if err != nil {
		a.failApply(fmt.Errorf("capture at index %d: %w", a.index, err))
		return
	}
	a.noteGoneFiles(c)
	job := &checkpointJob{
		r: a.shared, capture: c, dir: a.dir, bytes: a.ckpt.bytes,
		at: checkpointInfo{index: a.index, term: a.term, mem: a.mem, gen: a.gen, size: sizeOf(c.Files())}, why: why,
	}
	job.renew, a.ckpt.renew = a.ckpt.renew, false
	a.ckpt.busy, a.ckpt.writing = true, a.index
	a.ckpt.bytes = 0
	units := 1
	if job.bytes > smallCheckpoint {
		units = checkpointShares
	}
	a.h.checkpointPool.Run(units, job.run)
	job.stall = time.Since(start)
}

func sizeOf(files []CaptureFile) int64 {
	size := int64(0)
	for _, f := range files {
		size += f.Size
	}
	return size
}

// checkpointJob writes one capture.
type checkpointJob struct {
	r       *shared
	capture Capture
	dir     string
	bytes   int64 // of entries applied since the checkpoint before
	at      checkpointInfo
	why     string
	renew   bool // ckptSide.renew at the capture
	started time.Time
	named   int64 // bytes of the data files that it names and does not copy
	// stall is the apply worker's time for the capture. Only that worker touches it.
	stall time.Duration
}

// level is the level of a checkpoint's log lines. A thousand groups may take one for the raftlog every few seconds,
// and the raftlog logs that itself.
func (j *checkpointJob) level() slog.Level {
	if j.why == forLogPressure {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

func (j *checkpointJob) run() {
	j.started = time.Now()
	r, t := j.r, &j.r.h.timing
	r.log.Log(r.h.ctx, j.level(), "Creating snapshot for "+r.spec.Name, "topic", r.spec.Topic, "partition",
		r.spec.Partition,
		"index", j.at.index, "term", j.at.term, "bytes", j.bytes, "reused", 0, "took", time.Duration(0), "reason",
		j.why)
	t.writing.Add(1)
	var info checkpoint.WriteInfo
	var syncErr, err error
	r.dir.Exclusively(func() { info, syncErr, err = j.write() })
	t.writing.Add(-1)
	if err == nil {
		t.created.observe(time.Since(j.started))
		t.createdBytes.Add(uint64(info.FileBytes))
	}
	j.capture.Release()
	r.toApply.post(applyItem{ahead: true, fn: func(a *applySide) { a.checkpointDone(j, info, syncErr, err) }})
}

func (j *checkpointJob) write() (info checkpoint.WriteInfo, syncErr, err error) {
	if j.r.dying.Load() {
		return info, nil, ErrStopped
	}
	invariant.Point("raftgroup.checkpoint.sync")
	if err := j.capture.Sync(); err != nil {
		j.r.h.opt.Receiver.MarkUnsynced(j.dir) // the replica's successor on this node would link its files
		return info, err, err
	}
	ck := j.at.header(j.r.spec.Group, j.capture.Files(), time.Now())
	j.named = j.at.size
	if err := cmp.Or(j.r.dir.Anchor(), j.remakeDir()); err != nil {
		return info, nil, err
	}
	info, err = checkpoint.Write(j.r.h.opt.FS, j.dir, ck, j.r.h.opt.Compression, j.capture.WriteTo)
	if err != nil {
		return info, nil, err
	}
	j.capture.Published()
	if err := checkpoint.WriteCopy(j.r.h.opt.FS, j.dir); err != nil {
		j.r.log.Debug("the checkpoint has no copy until the next scrub", "err", err)
	}
	return info, nil, nil
}

// header describes the checkpoint of a capture with these files.
func (c *checkpointInfo) header(g ident.RaftGroupID, files []CaptureFile, at time.Time) checkpoint.Checkpoint {
	ck := checkpoint.Checkpoint{
		Group:     g,
		Point:     c.mem.Point(c.index, c.term, c.mem.Generation()),
		CreatedAt: at,
	}
	for _, f := range files {
		ck.Files = append(ck.Files, checkpoint.DataFile{Name: f.Name, Size: f.Size})
	}
	return ck
}

// checkpointDone runs on the apply worker after the job.
func (a *applySide) checkpointDone(j *checkpointJob, info checkpoint.WriteInfo, syncErr, err error) {
	start := time.Now()
	a.ckpt.busy = false
	stale := a.gen != j.at.gen // an install came in between: the directory will be removed
	switch {
	case err == nil && !stale:
		a.ckpt.index, a.ckpt.has = j.at.index, true
		a.count.created.Add(1)
		a.log.Log(a.h.ctx, j.level(), "Created snapshot for "+a.spec.Name, "topic", a.spec.Topic, "partition",
			a.spec.Partition,
			"index", j.at.index, "term", j.at.term, "bytes", info.FileBytes, "reused", j.named, "took",
			time.Since(j.started))
		at := j.at
		a.raiseSnapIndex(at.index) // those who wait for the checkpoint see it in the status
		a.toRaft.post(localEvent{quiet: true, fn: func(r *raftSide, _ *raftwire.Outbox) { r.adoptCheckpoint(&at) }})
	case err != nil && !stale && !isStopped(err):
		a.log.Error("Failed to create snapshot for "+a.spec.Name, "topic", a.spec.Topic, "partition", a.spec.Partition,
			"index", j.at.index, "term", j.at.term, "bytes", info.FileBytes, "reused", j.named, "took",
			time.Since(j.started), "err", err)
		a.ckpt.bytes += j.bytes
		a.ckpt.renew = a.ckpt.renew || j.renew
		a.ckpt.notBefore = time.Now().Add(checkpointRetry)
		if syncErr != nil {
			// After a failed sync, also on a full disk, the state of the kernel's dirty pages is unknown: never sync
			// again.
			a.failApply(fmt.Errorf("sync at index %d: %w", j.at.index, syncErr))
		}
	}
	a.notifyCheckpointWaiters(err)
	if err == nil {
		a.ckpt.notBefore = time.Time{}
	}
	a.h.timing.stall.observe(j.stall + time.Since(start))
	after := a.ckpt.after
	a.ckpt.after = nil
	for _, fn := range after {
		fn()
	}
	if why := a.ckpt.again; why != "" {
		a.ckpt.again = ""
		if err == nil {
			a.checkpointNow(why, nil)
		}
	} else if err == nil && a.open && !a.dying.Load() {
		a.checkpointIfDue() // the entries applied meanwhile may be enough for the next
	}
}

func (a *applySide) notifyCheckpointWaiters(err error) {
	c := &a.ckpt
	if err != nil && !a.dying.Load() {
		c.fail(err)
		return
	}
	kept := c.done[:0]
	var ready []ckptWaiter
	for _, w := range c.done {
		if c.has && w.index <= c.index {
			ready = append(ready, w)
		} else {
			kept = append(kept, w)
		}
	}
	clear(c.done[len(kept):])
	c.done = kept
	for _, w := range ready {
		w.done(c.index, nil)
	}
	if len(c.done) > 0 && c.again == "" {
		c.again = "request"
	}
}

// raiseSnapIndex sets snapIndex, which never goes back: the apply worker and the raft worker both set it.
func (r *shared) raiseSnapIndex(index ident.Index) {
	for {
		old := r.snapIndex.Load()
		if uint64(index) <= old || r.snapIndex.CompareAndSwap(old, uint64(index)) {
			return
		}
	}
}

// adoptCheckpoint makes a checkpoint the replica's, if it is above the one it has
// (rule 13), and trims the log behind it.
func (r *raftCore) adoptCheckpoint(c *checkpointInfo) {
	if r.ended() || c.gen != r.gen {
		return
	}
	if r.ckpt == nil || c.index > r.ckpt.index {
		r.ckpt = c
		r.raiseSnapIndex(c.index)
		r.unpublished.status = true
		r.scheduleCheckpoint()
	}
	r.trim() // also one at the same index may have dropped files
}

// checkpointFor calls done when a checkpoint at or above need is durable. It takes one for a follower unless one is
// there or being written.
func (a *applySide) checkpointFor(need ident.Index, done func(ident.Index, error)) {
	switch c := &a.ckpt; {
	case c.has && c.index >= need:
		done(c.index, nil)
	case c.busy && c.writing >= need:
		c.done = append(c.done, ckptWaiter{index: need, done: done})
	default:
		a.checkpointNow("follower", done)
	}
}

// renewCheckpoint replaces a checkpoint that cannot be read or sent, even if no entry was applied since.
func (r *shared) renewCheckpoint(why error) {
	r.onApplyWorker(func(a *applySide) {
		if a.ckpt.has {
			a.log.Warn("checkpoint is written again", "err", why)
			a.ckpt.renew = true
			a.checkpointNow("corruption", nil)
		}
	})
}

// snapshotForRaft answers raft when it wants to send a snapshot, inside Step: O(1). The result is only a placeholder;
// the follower gets a capture or the newest checkpoint when its turn comes.
func (r *raftCore) snapshotForRaft() (*pb.Snapshot, error) {
	if r.canOfferCheckpoint() {
		return r.ckpt.raftSnapshot(), nil
	}
	if r.stateless {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	least := checkpointInfo{index: r.leastSnapshot(), mem: r.membership()}
	return least.raftSnapshot(), nil
}

// leastSnapshot returns the lowest index of a snapshot that helps a follower. One below the last applied membership
// change would carry an old configuration, and raft would ignore it each time (correctness rule 14).
func (r *raftCore) leastSnapshot() ident.Index { return max(r.lastConf, r.storage.First()-1) }

func (r *raftCore) canOfferCheckpoint() bool {
	return r.ckpt != nil && r.ckpt.index >= r.leastSnapshot()
}

// raftSnapshot is the checkpoint as raft sees it.
func (c *checkpointInfo) raftSnapshot() *pb.Snapshot { return c.mem.Snapshot(c.index, c.term) }

// TakeCheckpoint takes a checkpoint soon. done, if not nil, is called when a checkpoint at or above the currently
// applied index is durable.
func (r *Replica) TakeCheckpoint(done func(ident.Index, error)) {
	r.onApplyWorker(func(a *applySide) { a.checkpointNow("request", done) })
}

// RenewCheckpoint is TakeCheckpoint, but it also takes one if no entry was applied since the last one.
func (r *Replica) RenewCheckpoint(done func(ident.Index, error)) {
	r.onApplyWorker(func(a *applySide) {
		a.ckpt.renew = true
		a.checkpointNow("request", done)
	})
}

// A checkpoint costs up to five syncs, however little it has. So a node with many replicas leaves out those that gain
// next to nothing. The entries stay in the log.
const (
	// manyReplicas is the default of Options.ManyReplicas.
	manyReplicas = 256
	// emptyLogBytes is the size of a log with some elections and membership changes.
	emptyLogBytes = 2 << 10
	// quickReplayBytes is the size of the entries that a start applies in less time than a checkpoint takes.
	quickReplayBytes = 64 << 10
)

func (h *engine) hasManyReplicas() bool { return int(h.replicas.Load()) > h.opt.ManyReplicas }

// isOneOfManyEmpty reports whether the node has many replicas, and a checkpoint of this one would free neither files
// nor much of the log.
func (r *raftCore) isOneOfManyEmpty() bool {
	hasFiles := r.ckpt != nil && r.ckpt.size > 0
	return r.h.hasManyReplicas() && !r.ended() && !hasFiles && r.view.Bytes() <= emptyLogBytes
}

// gainsByCheckpoint reports whether a periodic checkpoint is worth its syncs.
func (r *raftCore) gainsByCheckpoint() bool {
	return r.applied.Load() > r.snapIndex.Load() && !r.isOneOfManyEmpty()
}

// takeLastCheckpoint takes a checkpoint before the node stops, unless that takes more time than it saves.
func (r *Replica) takeLastCheckpoint(done func(ident.Index, error)) {
	r.onApplyWorker(func(a *applySide) {
		if a.h.hasManyReplicas() && a.ckpt.bytes <= quickReplayBytes && !a.spec.Priority {
			done(a.ckpt.index, nil)
			return
		}
		a.checkpointNow("request", done)
	})
}

// scheduleCheckpoint sets the time of the next periodic one.
func (r *raftCore) scheduleCheckpoint() {
	if iv := r.h.opt.Policy.Interval; iv > 0 {
		r.nextCkpt = time.Now().Add(sched.Jitter(iv, r.spec.Replica))
	}
}
