package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// transfer is one call of Receiver.Fetch or Receiver.FetchFile.
type transfer struct {
	r        *Receiver
	job      *fetch.Job
	opt      FetchOptions
	staging  string
	started  time.Time
	attempts int
	// frees: the snapshot frees more bytes on this disk than it needs, because the live generation has files that it
	// lacks. So it may use a part of the reserve.
	frees bool

	// Only a Fetch has these. pinned is the node of the offer, and leader its copy.
	offer  Offer
	pinned *remote
	leader *fetch.Copy
	// isUrgent: the leader sends its few bytes at once, and the peers only as background work.
	isUrgent bool

	// ctx ends with the caller's context, or with the first failure as its cause.
	ctx    context.Context
	cancel context.CancelCauseFunc
	tasks  sync.WaitGroup

	chunks  chan chunk   // from the planner to the workers
	unnamed atomic.Int64 // bytes of complete files whose names may not be durable
	// Only the planner uses these.
	open    []*stagedFile
	space   map[string]int64            // disk space reserved for each file of the manifest
	matched map[string]bool             // Staged.Matched
	kept    map[string]map[string]int64 // by directory and name: file lengths in its checkpoint

	mu                  sync.Mutex
	state               string
	total, done, reused int64
}

func (r *Receiver) newTransfer(ctx context.Context, spec fetch.Spec, opt FetchOptions) *transfer {
	spec.Dir, spec.Reserve = opt.Base, opt.Reserve
	t := &transfer{
		r: r, job: r.Fetcher.Begin(spec), opt: opt, started: time.Now(), state: StateQueued,
		chunks: make(chan chunk), kept: map[string]map[string]int64{}, matched: map[string]bool{},
	}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	return t
}

// takeOffer makes the nodes of an offer the copies of the transfer.
func (t *transfer) takeOffer(offer Offer, src Source) {
	t.offer, t.total, t.staging = offer, offer.Bytes, checkpoint.StagingDir(t.opt.Base, t.opt.Next)
	t.pinned = t.r.remote(src, offer.Node, offer.Pin)
	t.leader = t.job.AddPeer(fetch.Peer{Node: offer.Node, Read: t.pinned.reader(MethodChunk), Leads: true})
	for _, node := range offer.Peers {
		t.job.AddPeer(fetch.Peer{
			Node: node, Read: t.r.AppliedAt(src, node, offer.Group),
			Busy: func() bool { return t.isUrgent || t.r.sendsLarge(node) },
		})
	}
}

// end stops all goroutines of the transfer, and gives back what it holds.
func (t *transfer) end() {
	t.cancel(nil)
	t.tasks.Wait()
	t.job.End()
}

func (t *transfer) run() (*Staged, error) {
	// The pin also keeps the log behind the snapshot. It may get no other request for long.
	t.tasks.Go(func() {
		t.pinned.keep(t.ctx, func() {
			if t.status().State == StateQueued { // later, the peers may have all bytes
				t.cancel(ErrPinGone)
			}
		})
	})

	if err := vfs.MkdirAllSync(t.r.opt.FS, t.opt.Base); err != nil {
		return nil, err
	}
	live, err := t.liveFiles()
	if err != nil {
		return nil, err
	}
	if err := t.job.Reserve(0, t.offer.Bytes < sum(live)); err != nil {
		return nil, err
	}

	staged, err := t.stage()
	if err != nil {
		return nil, err
	}
	t.setState(StateFinishing)
	if err := t.publish(); err != nil {
		return nil, err
	}

	s := t.status()
	staged.Dir, staged.Generation = checkpoint.GenDir(t.opt.Base, t.opt.Next), t.opt.Next
	staged.Files = 1 + len(staged.Checkpoint.Files)
	staged.BytesReceived, staged.BytesReused, staged.From = s.BytesReceived, s.BytesReused, s.From
	staged.Took = time.Since(t.started)
	return staged, nil
}

// stage brings all files into the staging directory, by the caller's plan if it has one.
func (t *transfer) stage() (*Staged, error) {
	if t.r.isUnsynced(checkpoint.GenDir(t.opt.Base, t.opt.Live)) {
		t.opt.Plan = nil
	}
	expected := t.offer.Bytes
	if t.opt.Plan != nil {
		expected = 0 // the plan will tell
	}
	if err := t.awaitSlot(expected); err != nil {
		return nil, err
	}

	man, err := t.fetchListing()
	if err != nil {
		return nil, err
	}
	if err := t.makeStaging(); err != nil {
		return nil, err
	}
	if t.opt.Plan != nil {
		if staged, err := t.stagePlanned(man); staged != nil || err != nil {
			return staged, err
		}
	}

	if err := t.awaitSlot(t.offer.Bytes); err != nil {
		return nil, err
	}
	return t.stageByHashes(man)
}

// awaitSlot waits until the transfer may move so many bytes.
func (t *transfer) awaitSlot(bytes int64) error {
	if t.job.IsAdmitted(bytes) {
		return nil
	}
	t.setState(StateQueued)
	defer t.setState(StateManifest)
	return t.job.Admit(t.ctx, t.opt.Priority, bytes)
}

// explain returns the reason of the cancellation instead of the error that the cancellation caused, and wraps
// fetch.ErrNoSpace if the disk is full.
func (t *transfer) explain(err error) error {
	if t.ctx.Err() != nil {
		err = context.Cause(t.ctx)
	}
	if vfs.IsNoSpace(err) {
		return fmt.Errorf("%w: %w", fetch.ErrNoSpace, err)
	}
	return err
}

// whyNotDelivered returns the error for bytes that no copy has sent. Of a snapshot, only the leader must have them.
func (t *transfer) whyNotDelivered() error {
	if t.leader != nil {
		return cmp.Or(t.leader.Standing().Err, ErrPinGone)
	}
	var mayHave []error
	for _, c := range t.job.All() {
		mayHave = append(mayHave, c.Standing().Err)
	}
	if err := errors.Join(mayHave...); err != nil {
		return err
	}
	return ErrNoFile
}

// addPlaced adds n bytes of the snapshot that are in the staging directory now.
func (t *transfer) addPlaced(n int64, reused bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done += n
	if reused {
		t.reused += n
		t.r.bytesReused.Add(n)
	}
}

func (t *transfer) setState(s string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state = s
}

func (t *transfer) status() Status {
	got := t.job.Progress()
	t.mu.Lock()
	defer t.mu.Unlock()
	return Status{
		Group:         t.offer.Group,
		Direction:     Incoming,
		State:         t.state,
		Peer:          t.offer.Node,
		Pin:           t.offer.Pin,
		Index:         t.offer.Index,
		Term:          t.offer.Term,
		BytesDone:     t.done + got.Streamed,
		BytesTotal:    t.total,
		BytesReused:   t.reused,
		BytesReceived: got.Received,
		From:          got.From,
		Rate:          got.Rate,
		Started:       t.started,
		Attempts:      t.attempts,
	}
}
