package fetch

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// Options configure a Fetcher. Zero fields take the defaults named here, and each function may be nil.
type Options struct {
	FS vfs.FS
	// MaxConcurrent is how many snapshots arrive at a time (2), and how many outputs.
	MaxConcurrent int
	// Parallel is how many chunks of a file are in flight (4).
	Parallel int
	// Throttle limits the rate at which some groups receive.
	Throttle Throttle
	// SameRack reports whether a node is in the rack of this one.
	SameRack func(ident.NodeID) bool
	// Backups returns backups of a group, the newest first.
	Backups func(context.Context, ident.RaftGroupID) ([]Backup, error)
	// Suspect tells a node that its replica of a group has sent wrong bytes.
	Suspect func(context.Context, ident.NodeID, ident.RaftGroupID)
	Logger  *slog.Logger
}

// Backup reads one backup in two ways.
type Backup struct {
	// Confirmed has only the bytes whose history a replica confirms.
	Confirmed ReadFunc
	// Any also has those about which no replica can say anything.
	Any ReadFunc
}

// RepairsAtOnce and backfillsAtOnce are the slots of these causes. A failing disk may corrupt thousands of replicas.
const (
	RepairsAtOnce   = 4
	backfillsAtOnce = 4
)

// Fetcher has what the jobs of a node share. It is safe for concurrent use.
type Fetcher struct {
	opt  Options
	pace Pace

	mu     sync.Mutex
	queues [causes]queue
	// silentUntil has the nodes that have not answered a job. 0 is the object store.
	silentUntil map[ident.NodeID]time.Time
	// reserved is the number of bytes that the jobs will still write.
	reserved int64
	received ledger
}

// New returns a Fetcher.
func New(opt Options) *Fetcher {
	opt.MaxConcurrent, opt.Parallel = cmp.Or(opt.MaxConcurrent, 2), cmp.Or(opt.Parallel, 4)
	opt.Logger = cmp.Or(opt.Logger, slog.New(slog.DiscardHandler))
	return &Fetcher{opt: opt, silentUntil: map[ident.NodeID]time.Time{}, queues: [causes]queue{
		Install: newQueue(opt.MaxConcurrent), Output: newQueue(opt.MaxConcurrent),
		Backfill: newQueue(backfillsAtOnce), Repair: newQueue(RepairsAtOnce),
	}}
}

// Options returns the options with their defaults.
func (f *Fetcher) Options() Options { return f.opt }

// step changes the queue of a cause, and starts the turns that it grants.
func (f *Fetcher) step(cause Cause, change func(*queue) []*turn) {
	f.mu.Lock()
	started := change(&f.queues[cause])
	f.mu.Unlock()
	for _, t := range started {
		t.start()
	}
}

func (f *Fetcher) end(cause Cause, t *turn) {
	f.step(cause, func(q *queue) []*turn { return q.end(t) })
}

// Task is work that waits for a whole slot without a goroutine.
type Task struct {
	Urgency
	// Start must not block. The slot is taken until the work calls end.
	Start func(end func())
}

// Replace drops the tasks of a cause that have not started, and queues these. So their urgency can change.
func (f *Fetcher) Replace(cause Cause, tasks []Task) {
	turns := make([]*turn, len(tasks))
	for i, task := range tasks {
		t := &turn{Urgency: task.Urgency, shares: Shares}
		t.start = func() { task.Start(func() { f.end(cause, t) }) }
		turns[i] = t
	}
	f.step(cause, func(q *queue) []*turn { return q.replace(turns) })
}

// noteSilence reports whether a node has answered until now. 0 is the object store.
func (f *Fetcher) noteSilence(node ident.NodeID) (isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	isNew = !time.Now().Before(f.silentUntil[node])
	f.silentUntil[node] = time.Now().Add(rest)
	return isNew
}

func (f *Fetcher) isSilent(node ident.NodeID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Now().Before(f.silentUntil[node])
}

// Count adds bytes that have arrived from a source.
func (f *Fetcher) Count(source string, n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.received.add(source, n)
}

// Stats are the figures of a Fetcher.
type Stats struct {
	// From has the bytes that all jobs but repairs have received since the start.
	From []SourceBytes
	// Shares are in use now, and so many bytes of the disk are Reserved.
	Shares   int
	Reserved int64
}

// Stats returns a copy.
func (f *Fetcher) Stats() Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	st := Stats{From: slices.Clone(f.received), Reserved: f.reserved}
	for _, q := range f.queues {
		st.Shares += q.total - q.free
	}
	return st
}

// SourceBytes counts the bytes from one source.
type SourceBytes struct {
	Source string // "node 2", "object store"
	Bytes  int64
}

// ledger counts bytes by source.
type ledger []SourceBytes

func (l *ledger) add(source string, n int64) {
	if i := slices.IndexFunc(*l, func(s SourceBytes) bool { return s.Source == source }); i >= 0 {
		(*l)[i].Bytes += n
	} else {
		*l = append(*l, SourceBytes{source, n})
	}
}
