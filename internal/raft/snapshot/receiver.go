package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// largeBytes is the size from which a snapshot keeps its leader busy, and matters to the page cache.
const largeBytes = 64 << 20

// ReceiverOptions configures a Receiver. Zero fields take the defaults named here.
type ReceiverOptions struct {
	// Options are those of its Fetcher.
	fetch.Options
	// ProgressTimeout ends a request to a node that makes no progress (10 s). The duration of a Fetch has no limit.
	ProgressTimeout time.Duration
	// syncEvery is partSyncEvery. Tests set less, and need no large files.
	syncEvery int64
}

// FetchOptions are the options of one Fetch.
type FetchOptions struct {
	// Base is the replica's directory; the result is GenDir(Base, Next).
	Base string
	// Live is the generation that the raftlog names. Its files are used where they match. Next is above it.
	Live, Next uint64
	// Donors are further directories whose files are used where they match.
	Donors []string
	// Reserve is the number of bytes that the Fetch must leave free on the disk.
	Reserve int64
	// Priority orders the wait for a slot.
	Priority fetch.Priority
	// Plan, if set, may build the data files without hashes.
	Plan PlanFunc
}

// Staged is a complete generation: every file is checked and synced, and the directory is durable.
type Staged struct {
	Dir        string
	Generation uint64
	Checkpoint checkpoint.Checkpoint
	// Inline has the bytes of the checkpoint file, if Dir does not have it.
	Inline []byte
	Files  int
	// Planned: a Plan has built and checked the data files. Otherwise Matched has the names of those that are links to
	// local files with the source's hashes.
	Planned bool
	Matched map[string]bool
	// Outdated, if set, reports whether the replica has changed so that the snapshot needs a new Plan.
	Outdated func() bool
	// BytesReceived came over the network in this Fetch. BytesReused were on this node already, also in the
	// staging directory of an earlier Fetch.
	BytesReceived, BytesReused int64
	// From lists the sources of BytesReceived.
	From []fetch.SourceBytes
	Took time.Duration
}

// Uncache takes a large snapshot out of the page cache, after its install. Otherwise the next snapshots would
// displace the pages that consumers read.
func (s *Staged) Uncache(fs vfs.FS) {
	if s.BytesReceived < largeBytes || s.Planned {
		return
	}
	for _, file := range s.Checkpoint.Files {
		if f, err := fs.Open(path.Join(s.Dir, file.Name)); err == nil {
			vfs.Uncache(f, 0, file.Size)
			_ = f.Close() // only opened
		}
	}
}

// Receiver fetches offered snapshots. Safe for concurrent use.
type Receiver struct {
	// Fetcher is that of the node. Backfills and repairs use it, too.
	Fetcher *fetch.Fetcher
	opt     ReceiverOptions

	bytesReused, completed, failed atomic.Int64

	mu       sync.Mutex
	live     map[string]*transfer // by Base
	large    map[ident.NodeID]int // the large ones among them, by leader
	attempts map[ident.RaftGroupID]int
	unsynced map[string]bool // paths whose sync failed; they are also marked on the disk
}

// NewReceiver returns a Receiver.
func NewReceiver(opt ReceiverOptions) *Receiver {
	fetcher := fetch.New(opt.Options)
	opt.Options = fetcher.Options()
	opt.ProgressTimeout = cmp.Or(opt.ProgressTimeout, 10*time.Second)
	opt.syncEvery = cmp.Or(opt.syncEvery, partSyncEvery)
	return &Receiver{
		Fetcher: fetcher, opt: opt, live: map[string]*transfer{}, large: map[ident.NodeID]int{},
		attempts: map[ident.RaftGroupID]int{}, unsynced: map[string]bool{},
	}
}

// ReceiverStats are counters since start.
type ReceiverStats struct {
	BytesReceived, BytesReused int64
	From                       []fetch.SourceBytes // of BytesReceived
	Completed, Failed          int64
	Live                       int // running or queued now
}

// Stats returns a copy.
func (r *Receiver) Stats() ReceiverStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := ReceiverStats{
		BytesReused: r.bytesReused.Load(), From: r.Fetcher.Stats().From,
		Completed: r.completed.Load(), Failed: r.failed.Load(), Live: len(r.live),
	}
	for _, s := range st.From {
		st.BytesReceived += s.Bytes
	}
	return st
}

// sendsLarge reports whether a node sends a large snapshot of its own to this one.
func (r *Receiver) sendsLarge(node ident.NodeID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.large[node] > 0
}

// Transfers lists the Fetches that run or wait.
func (r *Receiver) Transfers() []Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	ts := make([]Status, 0, len(r.live))
	for _, t := range r.live {
		ts = append(ts, t.status())
	}
	sortTransfers(ts)
	return ts
}

// Fetch brings the offered snapshot into GenDir(Base, Next). It blocks, and may wait for a slot for long.
// After an error, or the end of ctx, the staging directory stays and the next Fetch continues from it.
func (r *Receiver) Fetch(ctx context.Context, offer Offer, opt FetchOptions, src Source) (*Staged, error) {
	staged, err := r.fetch(ctx, offer, opt, src)
	if err != nil {
		return nil, fmt.Errorf("fetch snapshot of Raft group %d at index %d: %w", offer.Group, offer.Index, err)
	}
	return staged, nil
}

func (r *Receiver) fetch(ctx context.Context, offer Offer, opt FetchOptions, src Source) (*Staged, error) {
	if opt.Next <= opt.Live {
		return nil, fmt.Errorf("next generation %d is not above the live one, %d", opt.Next, opt.Live)
	}
	t := r.newTransfer(ctx, fetch.Spec{Cause: fetch.Install, Group: offer.Group}, opt)
	t.takeOffer(offer, src)
	if err := r.add(t); err != nil {
		t.end()
		return nil, err
	}

	staged, err := t.run()
	if err != nil {
		err = t.failed(t.explain(err))
	}
	t.end()
	r.remove(t, err)
	return staged, err
}

func (r *Receiver) add(t *transfer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live[t.opt.Base] != nil {
		return fmt.Errorf("%s: %w", t.opt.Base, ErrBusy)
	}
	if t.offer.Bytes >= largeBytes {
		r.large[t.offer.Node]++
	}
	r.live[t.opt.Base] = t
	r.attempts[t.offer.Group]++
	t.attempts = r.attempts[t.offer.Group]
	return nil
}

func (r *Receiver) remove(t *transfer, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.offer.Bytes >= largeBytes {
		r.large[t.offer.Node]--
	}
	delete(r.live, t.opt.Base)
	if err != nil {
		r.failed.Add(1)
		return
	}
	r.completed.Add(1)
	delete(r.attempts, t.offer.Group)
}

// Done ends the pin of an offer: the snapshot is installed, or not wanted.
func (r *Receiver) Done(ctx context.Context, offer Offer, src Source) error {
	_, err := src.Call(ctx, offer.Node, MethodDone, request{pin: offer.Pin}.encode())
	return err
}

// KeepPin renews the pin of an offer until stop is called, so that the leader keeps the log after the snapshot while it
// is installed. If that log is gone all the same, the leader offers another one. stop waits for the last call.
func (r *Receiver) KeepPin(ctx context.Context, offer Offer, src Source) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.remote(src, offer.Node, offer.Pin).keep(ctx, func() {}) })
	return func() { cancel(); wg.Wait() }
}

// Discard removes fetched generations of a replica that never became live, complete or not. It returns
// ErrBusy while a Fetch into base runs.
func (r *Receiver) Discard(group ident.RaftGroupID, base string, live uint64) error {
	r.mu.Lock()
	busy := r.live[base] != nil
	if !busy {
		delete(r.attempts, group)
	}
	r.mu.Unlock()
	if busy {
		return fmt.Errorf("discard staging in %s: %w", base, ErrBusy)
	}
	return checkpoint.DiscardStaging(r.opt.FS, base, live)
}
