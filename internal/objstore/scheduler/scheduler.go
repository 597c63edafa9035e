package scheduler

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/checkpoint"
)

// Led is a group that this node leads.
type Led struct {
	RaftGroup ident.RaftGroupID
	Kind      ident.RaftGroupKind
	// Name is for display.
	Name string
	// Term is the term in which this node leads.
	Term ident.Term
	// Applied is the index of the last applied entry, and Checkpoint that of the newest durable checkpoint.
	Applied, Checkpoint ident.Index
}

// Capture is the state of a group at one entry.
type Capture interface {
	layout.Pinned
	// Index returns the index of the entry.
	Index() ident.Index
	// Open encodes the checkpoint with the time at. It returns the description of the backup and its files.
	Open(at time.Time) (layout.Info, []checkpoint.DataFile, error)
	// Release ends the capture. Any goroutine may call it, also twice. Afterwards Open and the reads of data files
	// return ErrReleased.
	Release()
}

// RaftGroups is the Scheduler's view of its node.
type RaftGroups interface {
	// Led lists the groups that this node leads now.
	Led() []Led
	// LedMetadata returns the group of the metadata, if it is among them.
	LedMetadata() (Led, bool)
	// Nodes returns the registered nodes, in a new map. The value is true if the node runs.
	Nodes() map[ident.NodeID]bool
	// Count returns the number of groups in the metadata, and the number of nodes there.
	Count() (groups, nodes int)
	// Topic describes the topic of a partition. It returns nil for other groups. The result never changes.
	Topic(l Led) *layout.Topic
	// Capture calls done soon with the applied state. Neither of the two blocks.
	Capture(l Led, done func(Capture, error))
	// Confirm returns nil if no other node has begun to lead the group before the call. It wakes no idle group.
	Confirm(ctx context.Context, l Led) error
	// RemoteState returns the remote segments after a majority has confirmed the leader, and all its entries are
	// applied.
	RemoteState(ctx context.Context, l Led) (cleaner.RemoteState, error)
	// RemoteFolders returns the folders of the remote segments in the blob of a partition.
	RemoteFolders(blob []byte) ([]string, error)
	// DiskShort reports whether the node should free disk space.
	DiskShort() bool
}

// Policy says when backups are made, and how long they stay. Zero fields take the default in brackets.
type Policy struct {
	// Keep is how far back a restore reaches [1 day]. Count backups of a group stay at any age [3].
	Keep  time.Duration
	Count int
	// Interval is the distance of the recovery points [by rule P9].
	Interval time.Duration
	Write    layout.WriteOptions
}

func (s *Scheduler) policy() Policy {
	p := s.opt.Policy()
	p.Keep, p.Count = cmp.Or(p.Keep, 24*time.Hour), cmp.Or(p.Count, 3)
	return p
}

// Options configure a Scheduler. Zero fields take the default in brackets.
type Options struct {
	Cluster    *layout.Cluster
	Node       ident.NodeID
	RaftGroups RaftGroups
	// Fence keeps other histories of the cluster out of the folder [none].
	Fence Fence
	// Removes is that of cleaner.Options, for partitions [no backup precedes a removal].
	Removes func(older, newer []byte) bool
	// Policy returns the policy in force, which may change at any time [all defaults].
	Policy func() Policy
	// MaxConcurrent uploads of a recovery point run at a time, and as many on request and as many cleaning passes [2].
	MaxConcurrent int
	// Memory is needed for a store whose disk may not be mounted [none].
	Memory Memory
	// Wall returns the date, which may step [time.Now].
	Wall   func() time.Time
	Logger *slog.Logger
	// Jobs is the runner of the node [one that only logs].
	Jobs *jobs.Runner
}

const (
	// lookEvery is the interval at which the Scheduler looks for groups that cannot wait for the next recovery point.
	lookEvery = time.Second
	// lookEach is the least time between two looks at all groups, for each of them. The metadata does not wait for it.
	lookEach = time.Millisecond
	// promptEvery is the least time between two such uploads of the metadata. A restore needs its newest state.
	promptEvery = 2 * time.Second
	// firstWithin is the time in which a new leader, or a partition with its first record, uploads a backup.
	firstWithin = time.Minute
	// shortHold is the life of a capture while the disk is nearly full, or the store fails again and again.
	shortHold = 5 * time.Second
)

// ErrNotLed reports that this node does not lead the group.
var ErrNotLed = errors.New("this node does not lead the group")

// Scheduler uploads the state of the groups that this node leads, and cleans their folders. Its failures never harm the
// node: each is a line in the log and a metric. It holds no lock of the node while it waits.
type Scheduler struct {
	opt   Options
	stats stats
	marks *marks
	clock storeClock
	holds holds
	// requests has a token for each running upload on request. changed wakes the workers.
	requests chan struct{}
	changed  task.Signal
	// reports wakes repairGroups.
	reports chan struct{}

	mu     sync.Mutex
	groups map[ident.RaftGroupID]*group
	// queue has the jobs that wait, in their order.
	queue []*job
	// uncleaned has the groups whose cleaning passes are due, the oldest first.
	uncleaned []*group
	// pause follows failures of the store. No group is tried during it.
	pause pause
	// emptied is the last value of marks.emptied that the Scheduler has seen.
	emptied int64
	// These are the failures of the store in uploads, notes, audits and writes of the mark.
	failure, noteFailure, auditFailure, markFailure failure
	// noted is the time at which a note was last stored.
	noted time.Time
	// loss is the cause of the last loss of objects, which was found at lossAt.
	loss   error
	lossAt time.Time
}

// group is a group that this node leads in one term.
type group struct {
	led  Led           // its indexes are not current
	turn chan struct{} // has a token during an upload
	// readTurn has a token while its backup is read back.
	readTurn chan struct{}

	// Guarded by Scheduler.mu.
	claim  *layout.Claim
	newest layout.OwnBackup
	// described is the description of the topic in the store.
	described *layout.Topic
	// jobs is the number of its jobs that wait or run.
	jobs int
	// lossSigns counts the signs that the store has lost objects, and checkedSigns those that a listing has followed.
	lossSigns, checkedSigns int
	// missed: a state that was due is not in the store.
	missed bool
	// tried is the time of the last upload, or of the begin of the leadership.
	tried time.Time
	pause pause
	// cleanAt is the time of the next cleaning pass. It is zero before the claim and during a pass.
	cleanAt    time.Time
	cleanPause pause
	cleanErr   error
	// audited is the time of the last audit, or of the claim.
	audited time.Time
	repair  repair
	groupProgress
}

// New returns a Scheduler. Call Run.
func New(opt Options) *Scheduler {
	if opt.Policy == nil {
		opt.Policy = func() Policy { return Policy{} }
	}
	if opt.MaxConcurrent <= 0 {
		opt.MaxConcurrent = 2
	}
	if opt.Wall == nil {
		opt.Wall = time.Now
	}
	opt.Fence = cmp.Or[Fence](opt.Fence, noFence{})
	opt.Logger = cmp.Or(opt.Logger, slog.New(slog.DiscardHandler))
	opt.Jobs = cmp.Or(opt.Jobs, jobs.NewRunner(opt.Logger, nil))
	return &Scheduler{
		opt: opt, marks: newMarks(opt, time.Now()), requests: make(chan struct{}, opt.MaxConcurrent),
		groups: map[ident.RaftGroupID]*group{}, holds: holds{all: map[*hold]bool{}},
		reports: make(chan struct{}, 1),
	}
}

// Cluster returns the archive to which the Scheduler writes.
func (s *Scheduler) Cluster() *layout.Cluster { return s.opt.Cluster }

// Run works until ctx ends. It returns after all its uploads and cleaning passes have ended.
func (s *Scheduler) Run(ctx context.Context) {
	var notes sync.WaitGroup
	all := []func(context.Context){
		s.watchMarks, s.watchGroups, s.removeOldRecoveryPoints, s.auditGroups, s.inherit, s.repairGroups,
		func(ctx context.Context) { s.keepRecoveryPoints(ctx, &notes) },
		// The metadata has a worker of its own, so it never waits for large partitions.
		func(ctx context.Context) { s.work(ctx, true) },
	}
	for range s.opt.MaxConcurrent {
		all = append(all, s.cleanGroups, func(ctx context.Context) { s.work(ctx, false) })
	}
	task.Run(ctx, all...)
	s.endJobs(s.replaceQueue(nil))
	notes.Wait()
}

// watchGroups queues the uploads that cannot wait for the next recovery point, and ends captures early (rule P8).
func (s *Scheduler) watchGroups(ctx context.Context) {
	var nextLook time.Time
	for range task.Every(ctx, lookEvery) {
		s.mu.Lock()
		storeFails := time.Until(s.pause.until) > shortHold
		s.mu.Unlock()
		if short := s.opt.RaftGroups.DiskShort(); short || storeFails {
			s.release(func(h *hold) bool { return (short || !h.requested) && time.Since(h.began) >= shortHold })
		}
		if s.marks.state().Refused() {
			continue
		}
		if !time.Now().Before(nextLook) {
			now, led := time.Now(), s.opt.RaftGroups.Led()
			s.releaseDeposed(led, now)
			s.queueUrgent(led)
			nextLook = time.Now().Add(time.Duration(len(led)) * lookEach)
		} else if l, leads := s.opt.RaftGroups.LedMetadata(); leads {
			s.mu.Lock()
			s.queueIfUrgent(s.groupLocked(l), l)
			s.mu.Unlock()
		}
		s.changed.Notify()
	}
}

func (s *Scheduler) queueUrgent(led []Led) {
	s.mu.Lock()
	defer s.mu.Unlock()
	emptied := s.marks.emptied.Load()
	seen := make(map[ident.RaftGroupID]bool, len(led))
	for _, l := range led {
		seen[l.RaftGroup] = true
		g := s.groupLocked(l)
		if emptied != s.emptied && g.claim != nil {
			s.recordLossLocked(g, nil)
		}
		s.queueIfUrgent(g, l)
	}
	s.emptied = emptied
	maps.DeleteFunc(s.groups, func(id ident.RaftGroupID, _ *group) bool { return !seen[id] })
}

// queueIfUrgent needs Scheduler.mu.
func (s *Scheduler) queueIfUrgent(g *group, l Led) {
	if g.jobs == 0 && !g.pause.lasts() && g.isUrgent(l) {
		g.jobs++
		g.markDue()
		s.queue = append(s.queue, &job{g: g})
	}
}

// isUrgent reports whether the group needs an upload before the next recovery point. Scheduler.mu is held.
func (g *group) isUrgent(l Led) bool {
	since := time.Since(g.tried)
	switch {
	case g.missed:
		return true
	case l.Applied <= g.newest.Index:
		return false
	case l.Kind == ident.KindMetadata:
		return g.newest.Index == 0 || since >= promptEvery-lookEvery/2
	case g.newest.Index == 0 || g.newest.Empty:
		return l.Checkpoint > g.newest.Index || since >= firstWithin
	}
	return false
}

// groupLocked returns the state of a group in the term of l.
func (s *Scheduler) groupLocked(l Led) *group {
	g := s.groups[l.RaftGroup]
	if g == nil || g.led.Term < l.Term {
		g = &group{led: l, turn: make(chan struct{}, 1), readTurn: make(chan struct{}, 1), tried: time.Now()}
		s.groups[l.RaftGroup] = g
	}
	return g
}
