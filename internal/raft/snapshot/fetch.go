package snapshot

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

const (
	// renewEvery is how often a Fetch that needs no bytes renews its pins at the sources.
	renewEvery = 30 * time.Second
	// A call asks for as many bytes as arrive in reasonable time, so that a slow link shows progress. It
	// starts with firstAsk, doubles while calls take less than fastCall, and shrinks to leastAsk when they
	// take more than slowCall.
	firstAsk = 16 << 10
	leastAsk = 4 << 10
	fastCall = 250 * time.Millisecond
	slowCall = 2 * time.Second
	// leastPause separates two requests that the source answers with "wait".
	leastPause = 100 * time.Millisecond
)

// fetch is one call of Receiver.Fetch.
type fetch struct {
	r       *Receiver
	offer   Offer
	opt     FetchOptions
	src     Source
	staging string
	started time.Time
	// named is the method with which a FetchFile or a Stream reads from sources without a pin.
	named string
	// whole is the Fetch for which a Stream reads, or nil. It counts the bytes, and has reserved their space.
	whole *fetch

	attempts int
	shares   int   // that it holds of Receiver.slots
	reserved int64 // guarded by Receiver.mu
	// frees: the snapshot frees more bytes on this disk than it needs, because the live generation has files that it
	// lacks. So it may use a part of the reserve.
	frees bool

	// ctx ends with the caller's context, or with the first failure as its cause.
	ctx      context.Context
	cancel   context.CancelCauseFunc
	watchdog *time.Timer

	ask         atomic.Int64
	lastContact atomic.Int64  // Unix nanoseconds of the last call to a source
	sources     []sourceState // parallel to offer.Sources
	others      []*other      // first opt.More, then the offer's peers
	jobs        chan job      // from the planner to the workers
	listing     listing
	hashing     sync.WaitGroup
	unnamed     atomic.Int64 // bytes of complete files whose names may not be durable
	// Only the planner uses these.
	open    []*stagedFile
	space   map[string]int64            // disk space reserved for each file of the manifest
	matched map[string]bool             // Staged.Matched
	kept    map[string]map[string]int64 // by directory and name: file lengths in its checkpoint

	mu                            sync.Mutex
	state                         string
	total, done, reused, received int64
	from                          ledger // of received
	meter                         meter
}

// sourceState is a source of the offer as the calls to it have shown.
type sourceState struct {
	name string
	gone atomic.Bool   // the pin does not exist any more
	seen atomic.Uint64 // progress counter of its last wait reply
	// prefixFailures counts unanswered calls of MethodPrefixHash.
	prefixFailures atomic.Int32
}

// job is a chunk to fetch.
type job struct {
	f     *stagedFile
	chunk int
}

func newFetch(ctx context.Context, r *Receiver, offer Offer, opt FetchOptions, src Source) *fetch {
	t := &fetch{
		r: r, offer: offer, opt: opt, src: src,
		staging: checkpoint.StagingDir(opt.Base, opt.Next),
		started: time.Now(),
		sources: make([]sourceState, len(offer.Sources)),
		jobs:    make(chan job),
		kept:    make(map[string]map[string]int64),
		matched: make(map[string]bool),
		state:   StateQueued,
		total:   offer.Bytes,
	}
	for i, s := range offer.Sources {
		t.sources[i].name = "node " + s.Node.String()
	}
	for _, src := range opt.More {
		t.others = append(t.others, &other{ChunkSource: src})
	}
	for _, node := range offer.Peers {
		req := openRequest{group: offer.Group, index: offer.Index, node: opt.Node}
		t.others = append(t.others, &other{ChunkSource: newPeerSource(src, node, req)})
	}
	t.preferOwnRack()
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	t.ask.Store(firstAsk)
	t.lastContact.Store(t.started.UnixNano())
	return t
}

func (t *fetch) run() (*Staged, error) {
	defer t.hashing.Wait()
	defer t.cancel(nil) // ends the fetch of hashes
	if err := vfs.MkdirAllSync(t.r.opt.FS, t.opt.Base); err != nil {
		return nil, t.explain(err)
	}
	live, err := t.liveFiles()
	if err != nil {
		return nil, t.explain(err)
	}
	t.frees = t.offer.Bytes < sum(live) // prepare will know it exactly
	if err := t.r.reserve(t, 0); err != nil {
		return nil, err
	}
	defer func() { t.r.slots.release(t.shares) }()
	t.watch()
	defer t.watchdog.Stop()

	staged, err := t.stage()
	if err != nil {
		return nil, t.explain(err)
	}
	t.setState(StateFinishing)
	if err := t.publish(); err != nil {
		return nil, t.explain(err)
	}

	s := t.status()
	staged.Dir, staged.Generation = checkpoint.GenDir(t.opt.Base, t.opt.Next), t.opt.Next
	staged.Files = len(t.listing.man.Files)
	staged.BytesReceived, staged.BytesReused, staged.From = s.BytesReceived, s.BytesReused, s.From
	staged.Took = time.Since(t.started)
	return staged, nil
}

// stage brings all files into the staging directory, by the caller's plan if it has one.
func (t *fetch) stage() (*Staged, error) {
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

	t.setState(StateManifest)
	l, err := t.fetchListing()
	if err != nil {
		return nil, err
	}
	if err := t.makeStaging(); err != nil {
		return nil, err
	}
	if t.opt.Plan != nil {
		if staged, err := t.stagePlanned(&l.man); staged != nil || err != nil {
			return staged, err
		}
	}

	if err := t.awaitSlot(t.offer.Bytes); err != nil {
		return nil, err
	}
	return t.stageByHashes(l)
}

// awaitSlot waits for the shares of so many bytes, unless it has them. It holds none meanwhile, or two Fetches could
// wait for each other.
func (t *fetch) awaitSlot(bytes int64) error {
	if t.shares >= sharesOf(bytes) {
		return nil
	}
	t.watchdog.Stop()
	defer t.progress()
	t.r.slots.release(t.shares)
	t.shares = 0
	t.setState(StateQueued)

	err := t.r.slots.acquire(t.ctx, t.opt.Priority, sharesOf(bytes), renewEvery, t.renew)
	if err == nil {
		t.shares = sharesOf(bytes)
	}
	return err
}

// watch starts the watchdog, which ends the transfer if there is no progress.
func (t *fetch) watch() (stop func() bool) {
	timeout := t.r.opt.ProgressTimeout
	t.watchdog = time.AfterFunc(timeout, func() {
		t.cancel(fmt.Errorf("%w for %s", ErrStalled, timeout))
	})
	return t.watchdog.Stop
}

// explain returns the reason of the cancellation instead of the error that the cancellation caused, and wraps
// ErrNoSpace if the disk is full.
func (t *fetch) explain(err error) error {
	if t.ctx.Err() != nil {
		err = context.Cause(t.ctx)
	}
	if vfs.IsNoSpace(err) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return err
}

// progress restarts the watchdog.
func (t *fetch) progress() { t.watchdog.Reset(t.r.opt.ProgressTimeout) }

// localProgress is called after each step of work on this node's disk. It counts as progress, and it renews the
// pins if the sources have had no request for long.
func (t *fetch) localProgress() error {
	t.progress()
	if t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	if time.Since(time.Unix(0, t.lastContact.Load())) >= renewEvery {
		_ = t.renew() // a lost pin shows when the next bytes are requested
	}
	return nil
}

// renew extends the pins, in less time than the watchdog allows. It fails only if all pins are gone.
func (t *fetch) renew() error {
	if t.named != "" {
		return nil
	}
	t.lastContact.Store(time.Now().UnixNano())
	ctx, cancel := context.WithTimeout(t.ctx, t.r.opt.ProgressTimeout/2)
	defer cancel()
	for i, s := range t.offer.Sources {
		if t.sources[i].gone.Load() {
			continue
		}
		b, err := t.src.Call(ctx, s.Node, MethodRenew, request{pin: s.Pin}.encode())
		if err == nil && len(b) > 0 && status(b[0]) == statusGone {
			t.sources[i].gone.Store(true)
		}
	}
	if t.nextSource(0) < 0 {
		return ErrPinGone
	}
	return nil
}

// nextSource returns the first source from i on, in a circle, whose pin is not known to be gone. -1 means
// that there is none.
func (t *fetch) nextSource(i int) int {
	for k := range t.sources {
		if j := (i + k) % len(t.sources); !t.sources[j].gone.Load() {
			return j
		}
	}
	return -1
}

// call sends a request to source i, with its pin. The result may be part of reply.
func (t *fetch) call(i int, method string, req request, reply []byte) ([]byte, error) {
	req.pin = t.offer.Sources[i].Pin
	return t.exchange(i, method, req.encode(), reply, t.r.opt.ProgressTimeout)
}

// exchange sends an encoded request to source i, again as long as the answer is "wait", and returns the body
// of an ok reply. Each call may take timeout.
func (t *fetch) exchange(i int, method string, enc, reply []byte, timeout time.Duration) ([]byte, error) {
	s := t.offer.Sources[i]
	for {
		start := time.Now()
		t.lastContact.Store(start.UnixNano())
		ctx, cancel := context.WithTimeout(t.ctx, timeout)
		b, err := callInto(ctx, t.src, s.Node, method, enc, reply)
		late := ctx.Err() // the network may return another error for it
		cancel()
		if err != nil {
			err = errors.Join(late, err)
			return nil, fmt.Errorf("%s at %s: %w", method, t.sources[i].name, err)
		}
		b, err = replyBody(b, method, t.sources[i].name)
		var wait *waitError
		switch {
		case err == nil:
			t.progress()
			return b, nil
		case errors.As(err, &wait):
			if t.sources[i].seen.Swap(wait.progress) != wait.progress {
				t.progress()
			}
			if err := t.pause(leastPause - time.Since(start)); err != nil {
				return nil, err
			}
		case errors.Is(err, ErrPinGone):
			if t.named != MethodApplied { // a source that lacks these bytes may have earlier ones
				t.sources[i].gone.Store(true)
			}
			return nil, err
		default:
			return nil, err
		}
	}
}

// pause waits for d. It fails when the transfer ends.
func (t *fetch) pause(d time.Duration) error {
	if d <= 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-t.ctx.Done():
		return context.Cause(t.ctx)
	}
}

// timedCall is call for a range of bytes. It adapts the length to the speed of the link.
func (t *fetch) timedCall(i int, method string, req request, reply []byte) ([]byte, error) {
	ask := t.ask.Load()
	req.length = int(min(int64(req.length), ask))
	start := time.Now()
	b, err := t.call(i, method, req, reply)
	switch took := time.Since(start); {
	case err != nil && errors.Is(err, context.DeadlineExceeded):
		t.ask.CompareAndSwap(ask, max(ask/4, leastAsk))
	case err != nil:
	case took < fastCall:
		t.ask.CompareAndSwap(ask, min(ask*2, ChunkBytes))
	case took > slowCall:
		t.ask.CompareAndSwap(ask, max(ask/2, leastAsk))
	}
	return b, err
}

// retry runs try with one source after another until it succeeds. Calls that timed out are repeated for as
// long as the watchdog allows. The number of other failures is limited.
func (t *fetch) retry(try func(source int) error) error {
	failures := 0
	for i := 0; ; i++ {
		i = t.nextSource(i)
		if i < 0 {
			return ErrPinGone
		}
		err := try(i)
		if err == nil || t.ctx.Err() != nil {
			return err
		}
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrPinGone) {
			continue // with the next source, or with a smaller request to this one
		}
		if t.named != MethodApplied { // the reader of a Stream has other sources, and reports it if all fail
			t.r.opt.Logger.Warn("Failed snapshot request", "group", t.offer.Group,
				"peer", t.offer.Sources[i].Node, "index", t.offer.Index, "err", err)
		}
		limit := len(t.sources) // once more, or each other source once
		if !errors.Is(err, checkpoint.ErrCorrupt) && !errors.Is(err, ErrSource) {
			limit += 2 // a connection may come back
		}
		failures++
		if failures > limit {
			return err
		}
		if err := t.pause(task.BackoffAfter(failures, 2*leastPause, 16*leastPause)); err != nil {
			return err
		}
	}
}

// fetchChunk returns chunk i of f, verified. The result may be buf or part of reply. The first prefix bytes
// of buf are probably the beginning of the chunk. reused is prefix if the hash of the whole chunk confirmed
// that, else 0.
func (t *fetch) fetchChunk(
	f *ManifestFile, i int, buf []byte, reply *replyBuf, prefix int,
) (chunk []byte, reused int, err error) {
	if prefix == 0 {
		if chunk = t.fromOthers(f, i, buf, reply[:], (*other).preferred); chunk != nil {
			return chunk, 0, nil
		}
	} else if t.restFromPeers(f, i, buf, reply[:], prefix) {
		_, n := f.Range(i)
		return buf[:n], prefix, nil
	}
	chunk, reused, err = t.fromOffer(f, i, buf, reply, prefix)
	if err != nil && t.ctx.Err() == nil {
		if chunk = t.fromOthers(f, i, buf, reply[:], (*other).available); chunk != nil {
			for _, o := range t.others { // the next chunks must not wait for the offer's sources again
				o.spared.Store(false)
			}
			return chunk, 0, nil
		}
	}
	return chunk, reused, err
}

// fromOffer is fetchChunk from the offer's own sources.
func (t *fetch) fromOffer(
	f *ManifestFile, i int, buf []byte, reply *replyBuf, prefix int,
) (chunk []byte, reused int, err error) {
	err = t.retry(func(source int) error {
		b, err := t.readChunk(source, f, i, buf, reply, prefix)
		if err != nil {
			return err
		}
		sum := sha256.Sum256(b)
		if prefix > 0 && !slices.Equal(sum[:], f.Hash(i)) {
			prefix = 0 // the prefix or the rest is wrong: fetch the whole chunk
			if b, err = t.readChunk(source, f, i, buf, reply, 0); err != nil {
				return err
			}
			sum = sha256.Sum256(b)
		}
		if !slices.Equal(sum[:], f.Hash(i)) {
			off, n := f.Range(i)
			return fmt.Errorf("file %s bytes %d to %d from %s: %w: %w",
				f.Name, off, off+int64(n), t.sources[source].name, checkpoint.ErrCorrupt, ErrWrongBytes)
		}
		chunk, reused = b, prefix
		return nil
	})
	return chunk, reused, err
}

// readChunk fetches chunk i of f from a source. The first got bytes are in buf already. If a call fails,
// readChunk returns the bytes before it with the error.
func (t *fetch) readChunk(source int, f *ManifestFile, i int, buf []byte, reply *replyBuf, got int) ([]byte, error) {
	method := cmp.Or(t.named, MethodChunk)
	off, n := f.Range(i)
	for got < n {
		b, err := t.timedCall(source, method, request{offset: off + int64(got), length: n - got, name: f.Name},
			reply[:])
		if err != nil {
			return buf[:got], err
		}
		if len(b) == 0 || len(b) > n-got {
			return nil, fmt.Errorf("file %s byte %d from %s: %w: reply of %d bytes, asked for %d",
				f.Name, off+int64(got), t.sources[source].name, checkpoint.ErrCorrupt, len(b), n-got)
		}
		t.addReceived(len(b), t.sources[source].name)
		if len(b) == n {
			return b, nil // in reply
		}
		got += copy(buf[got:n], b)
	}
	return buf[:n], nil
}

// addReceived adds n bytes that came over the network.
func (t *fetch) addReceived(n int, source string) {
	if t.whole != nil {
		t.whole.addReceived(n, source)
		return
	}
	t.r.received(source, int64(n))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.received += int64(n)
	t.from.add(source, int64(n))
	t.meter.add(time.Now(), int64(n))
}

// addPlaced adds n bytes of the snapshot that are in the staging directory now.
func (t *fetch) addPlaced(n int64, reused bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done += n
	if reused {
		t.reused += n
		t.r.bytesReused.Add(n)
	}
}

func (t *fetch) setState(s string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state = s
}

func (t *fetch) status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Status{
		Group:         t.offer.Group,
		Direction:     Incoming,
		State:         t.state,
		Peer:          t.offer.Sources[0].Node,
		Pin:           t.offer.Sources[0].Pin,
		Index:         t.offer.Index,
		Term:          t.offer.Term,
		BytesDone:     t.done,
		BytesTotal:    t.total,
		BytesReused:   t.reused,
		BytesReceived: t.received,
		From:          slices.Clone(t.from),
		Rate:          t.meter.rate(time.Now()),
		Started:       t.started,
		Attempts:      t.attempts,
	}
}
