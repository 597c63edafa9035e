package fetch

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

const (
	// backupTimeout bounds the listing of backups, and each read of one that comes before the nodes.
	backupTimeout = 10 * time.Second
	// lastResortTimeout bounds each read of a backup when no node has the bytes.
	lastResortTimeout = 30 * time.Second
)

var errStoreRests = errors.New("it has failed a moment ago")

// Spec describes a job.
type Spec struct {
	Cause Cause
	Group ident.RaftGroupID
	// The bytes must fit on the disk of Dir, and leave Reserve bytes free.
	Dir     string
	Reserve int64
	// KeepsOrder asks the nodes in the order in which they were added. A caller that cannot check the bytes shuffles
	// them, so that a node with wrong ones does not get each attempt.
	KeepsOrder bool
}

// Peer is another node that may have the files of a group.
type Peer struct {
	Node ident.NodeID
	Read ReadFunc
	// Incomplete: it does not have all records. Away: it is not connected.
	Incomplete, Degraded, Leads, Away bool
	// Busy, if set, reports whether it has as much to send as the leader.
	Busy func() bool
}

// Job is one attempt to bring a replica its missing bytes. One goroutine sets it up. Then several may read.
type Job struct {
	f    *Fetcher
	spec Spec
	turn *turn
	// listed: the backups are among the copies.
	listed bool
	// reserved is guarded by the Fetcher's lock.
	reserved int64

	mu       sync.Mutex
	copies   []*Copy
	progress Progress
	meter    Meter
}

// Begin returns a job without copies. The caller must End it.
func (f *Fetcher) Begin(spec Spec) *Job { return &Job{f: f, spec: spec} }

// End gives back the slot and the disk space of a job.
func (j *Job) End() {
	j.leave()
	j.Release(maxReserved)
}

// Admit waits for the shares that so many bytes take, unless the job has them. It holds none meanwhile, or two jobs
// could wait for each other.
func (j *Job) Admit(ctx context.Context, p Priority, bytes int64) error {
	if j.IsAdmitted(bytes) {
		return nil
	}
	j.leave()

	started := make(chan struct{})
	j.turn = &turn{Urgency: Urgency{Priority: p}, shares: SharesOf(bytes), start: func() { close(started) }}
	j.f.step(j.spec.Cause, func(q *queue) []*turn { return q.add(j.turn) })
	select {
	case <-started:
		return nil
	case <-ctx.Done():
		j.leave()
		return context.Cause(ctx)
	}
}

// IsAdmitted reports whether the job has the shares that so many bytes take.
func (j *Job) IsAdmitted(bytes int64) bool { return j.turn != nil && j.turn.shares >= SharesOf(bytes) }

func (j *Job) leave() {
	if j.turn != nil {
		j.f.end(j.spec.Cause, j.turn)
		j.turn = nil
	}
}

// AddPeer adds another node to the copies.
func (j *Job) AddPeer(p Peer) *Copy {
	c := &Copy{Name: "node " + p.Node.String(), Node: p.Node, read: p.Read, facts: candidate{place: otherNode}}
	if !j.spec.KeepsOrder {
		c.busy = p.Busy
		c.facts.incomplete, c.facts.degraded, c.facts.leads = p.Incomplete, p.Degraded, p.Leads
		c.facts.far = j.f.opt.SameRack != nil && !j.f.opt.SameRack(p.Node)
	}
	if p.Away {
		c.facts.note(ErrNotConnected, time.Now())
	}
	return j.add(c)
}

// AddLocal adds the former replicas on this disk to the copies.
func (j *Job) AddLocal(read ReadFunc) {
	j.add(&Copy{Name: "a former replica", read: read, facts: candidate{place: thisDisk}})
}

func (j *Job) add(c *Copy) *Copy {
	j.mu.Lock()
	defer j.mu.Unlock()
	c.job, j.copies = j, append(j.copies, c)
	return c
}

// PreferBackup has the newest backup asked before the nodes, if the job lacks so many bytes that this pays. For less
// than a chunk, the requests to the object store take longer than a transfer.
func (j *Job) PreferBackup(ctx context.Context, bytes int64) {
	if bytes < ChunkBytes {
		return
	}
	if all := j.listBackups(ctx); len(all) > 0 {
		j.addBackup(confirmedBackup, all[0].Confirmed, backupTimeout)
	}
}

// hasLastResort reports whether a job may use bytes that no replica confirms. A snapshot and an output never need
// them, because the leader has their bytes.
func (j *Job) hasLastResort() bool { return j.spec.Cause == Backfill || j.spec.Cause == Repair }

// listBackups asks the object store once. If that fails, it counts as a silent copy.
func (j *Job) listBackups(ctx context.Context) []Backup {
	if j.listed || j.f.opt.Backups == nil {
		return nil
	}
	j.listed = true
	if j.f.isSilent(0) {
		j.addFailedStore(errStoreRests)
		return nil
	}

	limited, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	all, err := j.f.opt.Backups(limited, j.spec.Group)
	if err != nil {
		j.addFailedStore(err).failed(ctx, err)
		return nil
	}
	for _, b := range all {
		if j.hasLastResort() {
			j.addBackup(anyBackup, b.Any, lastResortTimeout)
		}
	}
	return all
}

func (j *Job) addBackup(at place, read ReadFunc, timeout time.Duration) {
	limited := func(ctx context.Context, r Range, buf []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return read(ctx, r, buf)
	}
	j.add(&Copy{Name: storeName, read: limited, facts: candidate{place: at}})
}

func (j *Job) addFailedStore(err error) *Copy {
	fail := func(context.Context, Range, []byte) ([]byte, error) { return nil, err }
	c := &Copy{Name: storeName, read: fail, facts: candidate{place: anyBackup}}
	c.facts.note(err, time.Now())
	return j.add(c)
}

// Copies yields the copies that may be asked now, the best first. It lists the backups only when the loop gets to them.
func (j *Job) Copies(ctx context.Context) iter.Seq[*Copy] {
	return func(yield func(*Copy) bool) {
		known := j.Known()
		for _, c := range known {
			if !yield(c) {
				return
			}
		}
		if !j.hasLastResort() || len(j.listBackups(ctx)) == 0 {
			return
		}
		for _, c := range j.Known() {
			if c.facts.place == anyBackup && !yield(c) {
				return
			}
		}
	}
}

// Known is Copies without the backups that are not listed yet.
func (j *Job) Known() (best []*Copy) {
	copies := j.All()
	all := make([]candidate, len(copies))
	for i, c := range copies {
		all[i] = c.candidate()
	}
	for _, i := range order(all, time.Now()) {
		best = append(best, copies[i])
	}
	return best
}

// All returns the copies in the order in which they were added, also those that rest.
func (j *Job) All() []*Copy {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clip(j.copies)
}

// Progress is how far a job is.
type Progress struct {
	// Received is the number of bytes that have arrived, and From lists their sources.
	Received int64
	From     []SourceBytes
	// Streamed is the number of bytes that the readers of its streams have taken.
	Streamed int64
	// Rate is the recent number of bytes a second.
	Rate float64
}

// Progress returns a copy.
func (j *Job) Progress() Progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := j.progress
	p.From, p.Rate = slices.Clone(p.From), j.meter.Rate(time.Now())
	return p
}
