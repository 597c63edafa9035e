package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// Source carries requests to other nodes. Call must return soon after ctx ends.
type Source interface {
	Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error)
}

// intoSource is an optional interface of a Source. The answer is part of buf if cap(buf) exceeds its length.
type intoSource interface {
	CallInto(ctx context.Context, node ident.NodeID, method string, req, buf []byte) ([]byte, error)
}

// callInto calls src. The reply is part of buf if it fits and src is an intoSource.
func callInto(ctx context.Context, src Source, node ident.NodeID, method string, req, buf []byte) ([]byte, error) {
	if s, ok := src.(intoSource); ok {
		return s.CallInto(ctx, node, method, req, buf)
	}
	return src.Call(ctx, node, method, req)
}

// largeBytes is the size from which a snapshot keeps its leader busy, and matters to the page cache.
const largeBytes = 64 << 20

// replyBuf holds a reply to MethodChunk: the transport's byte, the status and the chunk.
type replyBuf [2 + ChunkBytes + 1]byte

// replyBufs has buffers for workers.
var replyBufs = sync.Pool{New: func() any { return new(replyBuf) }}

// ReceiverOptions configures a Receiver. Zero fields take the defaults named here.
type ReceiverOptions struct {
	FS vfs.FS
	// MaxConcurrent is how many Fetches run at a time (2). A small one counts an eighth. The others wait.
	MaxConcurrent int
	// Parallel is how many calls one Fetch has in flight (4).
	Parallel int
	// ProgressTimeout ends a Fetch without progress (10 s). The duration of a Fetch has no limit.
	ProgressTimeout time.Duration
	// Throttle limits the rate of some groups. It may be nil.
	Throttle Throttle
	// SameRack reports whether a node is in the rack of this one. It may be nil.
	SameRack func(ident.NodeID) bool
	Logger   *slog.Logger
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
	Priority Priority
	// Node is this node. Peers need it for a pin.
	Node ident.NodeID
	// More are the first sources of chunks, in this order, before the peers and the sources of the offer.
	// They must return soon after their context ends. The caller closes them.
	More []ChunkSource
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
	From []SourceBytes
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
	opt   ReceiverOptions
	slots slots
	named slots // of FetchFile: a snapshot never waits for a prepared file, nor the other way round
	pace  pace  // of the throttled groups

	bytesReused, completed, failed atomic.Int64

	mu       sync.Mutex
	from     ledger            // bytes that came over the network
	live     map[string]*fetch // by Base
	attempts map[ident.RaftGroupID]int
	reserved int64           // bytes that running Fetches will still write
	unsynced map[string]bool // paths whose sync failed; they are also marked on the disk
}

// NewReceiver returns a Receiver.
func NewReceiver(opt ReceiverOptions) *Receiver {
	if opt.MaxConcurrent <= 0 {
		opt.MaxConcurrent = 2
	}
	if opt.Parallel <= 0 {
		opt.Parallel = 4
	}
	if opt.ProgressTimeout <= 0 {
		opt.ProgressTimeout = 10 * time.Second
	}
	opt.Logger = cmp.Or(opt.Logger, slog.New(slog.DiscardHandler))
	opt.syncEvery = cmp.Or(opt.syncEvery, partSyncEvery)
	return &Receiver{
		opt:      opt,
		slots:    slots{free: shares * opt.MaxConcurrent},
		named:    slots{free: shares * opt.MaxConcurrent},
		live:     make(map[string]*fetch),
		attempts: make(map[ident.RaftGroupID]int),
		unsynced: make(map[string]bool),
	}
}

// ReceiverStats are counters since start.
type ReceiverStats struct {
	BytesReceived, BytesReused int64
	From                       []SourceBytes // of BytesReceived
	Completed, Failed          int64
	Live                       int // running or queued now
}

// Stats returns a copy.
func (r *Receiver) Stats() ReceiverStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	st := ReceiverStats{
		BytesReused: r.bytesReused.Load(), From: slices.Clone(r.from),
		Completed: r.completed.Load(), Failed: r.failed.Load(), Live: len(r.live),
	}
	for _, s := range st.From {
		st.BytesReceived += s.Bytes
	}
	return st
}

// received adds n bytes that came from a source.
func (r *Receiver) received(source string, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.from.add(source, n)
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
	if len(offer.Sources) == 0 {
		return nil, errors.New("offer has no source")
	}
	if opt.Next <= opt.Live {
		return nil, fmt.Errorf("next generation %d is not above the live one, %d", opt.Next, opt.Live)
	}
	t, err := r.begin(ctx, offer, opt, src)
	if err != nil {
		return nil, err
	}
	staged, err := t.run()
	r.end(t, err)
	if err != nil {
		return nil, t.failed(err)
	}
	return staged, nil
}

func (r *Receiver) begin(ctx context.Context, offer Offer, opt FetchOptions, src Source) (*fetch, error) {
	t := newFetch(ctx, r, offer, opt, src)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live[opt.Base] != nil {
		t.cancel(nil)
		return nil, fmt.Errorf("%s: %w", opt.Base, ErrBusy)
	}
	for _, running := range r.live {
		t.sparePeer(running.offer)
		running.sparePeer(offer)
	}
	r.live[opt.Base] = t
	r.attempts[offer.Group]++
	t.attempts = r.attempts[offer.Group]
	return t, nil
}

func (r *Receiver) end(t *fetch, err error) {
	t.cancel(nil)
	for _, o := range t.others[len(t.opt.More):] {
		o.Close()
	}
	if err == nil {
		r.completed.Add(1)
	} else {
		r.failed.Add(1)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.live, t.opt.Base)
	r.reserved -= t.reserved
	if err == nil {
		delete(r.attempts, t.offer.Group)
	}
}

// Done ends the pins at the sources of an offer: the snapshot is installed, or not wanted.
func (r *Receiver) Done(ctx context.Context, offer Offer, src Source) error {
	var errs []error
	for _, s := range offer.Sources {
		_, err := src.Call(ctx, s.Node, MethodDone, request{pin: s.Pin}.encode())
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// KeepPins renews the pins of an offer until stop is called. Callers use it while they install the fetched
// state, so that the sources keep the log after it. stop waits for the last call.
func (r *Receiver) KeepPins(ctx context.Context, offer Offer, src Source) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(renewEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				r.renew(ctx, offer, src)
			case <-ctx.Done():
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// renew renews the pins of an offer once. A pin that is gone does not matter here: if the log after it is
// gone too, the source offers another snapshot.
func (r *Receiver) renew(ctx context.Context, offer Offer, src Source) {
	ctx, cancel := context.WithTimeout(ctx, r.opt.ProgressTimeout)
	defer cancel()
	for _, s := range offer.Sources {
		_, _ = src.Call(ctx, s.Node, MethodRenew, request{pin: s.Pin}.encode())
	}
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

// reserve reserves n more bytes for t. It fails if the disk has no room for them beside FetchOptions.Reserve
// and the bytes that running Fetches will still write. If the snapshot frees space, it may use half of the room that is
// left: a full disk could not get it otherwise.
func (r *Receiver) reserve(t *fetch, n int64) error {
	du, err := r.opt.FS.GetDiskUsage(t.opt.Base)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("disk usage of %s: %w", t.opt.Base, err)
	}
	avail := int64(min(du.AvailBytes, uint64(checkpoint.MaxFileBytes)))
	r.mu.Lock()
	defer r.mu.Unlock()
	keep := t.opt.Reserve
	if t.frees {
		keep = min(keep, t.reserved+n)
	}
	if keep+r.reserved+n > avail {
		return fmt.Errorf("%w: %d bytes are missing here, %d more are under way and %d reserved, %s has %d",
			ErrNoSpace, n, r.reserved, keep, t.opt.Base, avail)
	}
	r.reserved += n
	t.reserved += n
	return nil
}

// unreserve returns up to n bytes of t's reservation: they are written, or not needed.
func (r *Receiver) unreserve(t *fetch, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n = min(n, t.reserved)
	t.reserved -= n
	r.reserved -= n
}
