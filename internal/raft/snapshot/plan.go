package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// A state machine that can check its bytes itself needs no hashes (decision 61). The receiver reads the state first,
// and its owner plans which bytes to fetch. Neither side reads the others.

// offersArrive is the time in which a returning node gets the offers of all its leaders. Only then does the first
// transfer know which peers are busy (sparePeer).
const offersArrive = 50 * time.Millisecond

// PlanFunc plans how the data files of a state come into the directory staging, which may have those of an earlier
// Fetch. Without a Plan, they come by their hashes.
type PlanFunc func(ctx context.Context, staging string, ck checkpoint.Checkpoint, blob []byte) (*Plan, error)

// Plan builds the data files of one snapshot.
type Plan struct {
	// Lacks is the number of bytes that Build fetches. Reused are those that it has.
	Lacks, Reused int64
	// GivesVote: Build omits files, so its bytes are urgent.
	GivesVote bool
	// Backup, if set, is the first source.
	Backup ReadFunc
	// Local, if set, reads the other replicas on this disk. It comes before all nodes.
	Local ReadFunc
	// Outdated, if set, becomes that of the Staged.
	Outdated func() bool
	// Suspect, if set, learns of each node that sends wrong bytes, also if another one has the right ones.
	Suspect func(ident.NodeID)
	// Build checks all bytes that it fetches, makes the files durable, and removes all others from staging. It returns
	// those that it has omitted. sources returns the sources for the next file, the best first. If none delivers, the
	// error wraps ErrNoFile.
	Build func(ctx context.Context, sources func() []FileSource) (omitted []checkpoint.DataFile, err error)
	// Release is called once, also if Build is not.
	Release func()
}

// FileSource is a node or a backup that may have data files of a snapshot. Several goroutines may use it.
type FileSource interface {
	// Open returns the bytes of a file from a position on. They are not checked.
	Open(f checkpoint.DataFile, from int64) io.ReadCloser
	// Failed receives the reason why a reader has failed. It wraps ErrWrongBytes if they were wrong.
	Failed(err error)
}

// stagePlanned returns nil if there is no plan.
func (t *fetch) stagePlanned(man *Manifest) (*Staged, error) {
	file, err := t.readState(&man.Files[0])
	if err != nil {
		return nil, err
	}
	ck, blob, err := checkpoint.Decode(file)
	if errors.Is(err, checkpoint.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrWrongBytes, err)
	}
	if err == nil {
		err = t.checkOffered(&ck, man)
	}
	if err == nil {
		err = t.removeUnsyncedParts()
	}
	if err != nil {
		return nil, err
	}

	t.watchdog.Stop() // the planner and each Stream have their own limits
	plan, err := t.opt.Plan(t.ctx, t.staging, ck, blob)
	t.progress()
	if plan == nil || err != nil {
		return nil, err
	}
	defer plan.Release()
	if err := t.admit(plan, man); err != nil {
		return nil, err
	}
	omitted, err := t.build(plan)
	if err != nil {
		return nil, err
	}

	invariant.Point("snapshot.plan.built")
	err = vfs.WriteFileSync(t.r.opt.FS, path.Join(t.staging, checkpoint.FileName), file)
	if err == nil && len(omitted) > 0 {
		err = checkpoint.WriteMissing(t.r.opt.FS, t.staging, omitted)
	}
	// After a failed sync, the next Build removes both files.
	return &Staged{Checkpoint: ck, Planned: true, Outdated: plan.Outdated}, err
}

// readState fetches the checkpoint into memory. It asks for no hash, because the source would go on to hash all files.
func (t *fetch) readState(f *ManifestFile) (file []byte, err error) {
	if err := t.awaitSlot(f.Size); err != nil {
		return nil, err
	}
	reply := replyBufs.Get().(*replyBuf)
	defer replyBufs.Put(reply)

	buf := make([]byte, min(f.Size, ChunkBytes))
	for i := 0; i < f.Chunks() && err == nil; i++ {
		err = t.retry(func(source int) error {
			chunk, err := t.readChunk(source, f, i, buf, reply, 0)
			if err == nil {
				file = append(file, chunk...)
			}
			return err
		})
	}
	return file, err
}

// removeUnsyncedParts removes the parts whose sync has failed in a transfer by hashes.
func (t *fetch) removeUnsyncedParts() error {
	names, err := vfs.List(t.r.opt.FS, t.staging)
	for _, name := range names {
		name = path.Join(t.staging, name)
		if strings.HasSuffix(name, checkpoint.PartSuffix) && t.r.isUnsynced(name) {
			err = errors.Join(err, t.r.opt.FS.Remove(name))
			if err == nil {
				err = t.r.clearUnsynced(name)
			}
		}
	}
	return err
}

// admit gets the slots and the disk space for the bytes of a plan.
func (t *fetch) admit(plan *Plan, man *Manifest) error {
	state := man.Files[0].Size
	t.mu.Lock()
	t.total, t.done = state+plan.Reused+plan.Lacks, state
	t.mu.Unlock()
	t.addPlaced(plan.Reused, true)

	if t.offer.Bytes > state+plan.Lacks {
		req := request{offset: plan.Lacks}
		if plan.GivesVote {
			req.length = 1
		}
		_, _ = t.call(t.listing.source, MethodLacks, req, nil) // after a failure, the source only takes a larger slot
	}
	if err := t.awaitSlot(plan.Lacks); err != nil {
		return err
	}
	t.setState(StateTransferring)

	live, err := t.liveFiles()
	if err != nil {
		return err
	}
	for i := range man.Files {
		delete(live, man.Files[i].Name) // it stays
	}
	t.frees = plan.Lacks < sum(live)
	if err := t.r.reserve(t, state+plan.Lacks); err != nil || plan.Lacks < namesSyncEvery {
		return err
	}
	return t.keepNames()
}

// build runs a plan. Meanwhile it keeps the pins, which may get no request.
func (t *fetch) build(plan *Plan) ([]checkpoint.DataFile, error) {
	t.watchdog.Stop()
	defer t.r.KeepPins(t.ctx, t.offer, t.src)()
	if plan.Lacks >= largeBytes {
		_ = t.pause(offersArrive - time.Since(t.started)) // if the transfer has ended, its next call fails
	}

	sources := t.fileSources(plan)
	omitted, err := plan.Build(t.ctx, sources.usable)
	switch {
	case errors.Is(err, ErrMustCopy):
		t.r.MarkUnsynced(checkpoint.GenDir(t.opt.Base, t.opt.Live))
		t.r.MarkUnsynced(t.staging)
	case errors.Is(err, ErrNoFile):
		err = fmt.Errorf("%w: %w", err, sources.failure())
	}
	return omitted, err
}

// fileSource implements FileSource.
type fileSource struct {
	t    *fetch
	plan *Plan
	name string
	opt  StreamOptions
	// pin is that of a source of the offer, and 0 for an optional source.
	pin uint64
	// comesLast, if set, reports whether it is asked only after the sources of the offer.
	comesLast func() bool
	// announce, if set, is called before each file.
	announce func()

	mu sync.Mutex
	// err is why it has failed last. An optional source gets no more requests if that was not for lack of the bytes.
	err error
}

func (s *fileSource) Open(f checkpoint.DataFile, from int64) io.ReadCloser {
	if s.announce != nil {
		s.announce()
	}
	o := s.opt
	o.Name, o.From, o.Size = f.Name, from, f.Size
	part := s.t.r.newStreamFetch(s.t.ctx, o, s.t.src)
	part.whole = s.t
	if s.pin != 0 {
		part.offer.Sources[0].Pin, part.named = s.pin, ""
	}
	return part.stream(o)
}

func (s *fileSource) Failed(err error) {
	if s.pin == 0 && errors.Is(err, ErrNoFile) {
		return
	}
	if errors.Is(err, ErrWrongBytes) && s.opt.Backup == nil && s.plan.Suspect != nil {
		s.plan.Suspect(s.opt.Node)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pin == 0 && s.err == nil {
		s.t.r.opt.Logger.Warn("Left a snapshot source alone", "group", s.t.offer.Group, "source", s.name,
			"index", s.t.offer.Index, "err", err)
	}
	s.err = fmt.Errorf("%s: %w", s.name, err)
}

func (s *fileSource) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// fileSources are those of one Fetch: the backup, the peers, and the sources of the offer.
type fileSources []*fileSource

func (t *fetch) fileSources(plan *Plan) (all fileSources) {
	group := t.offer.Group
	isUrgent := plan.GivesVote || plan.Lacks <= SmallBytes // peers send only as background work
	if plan.Backup != nil {
		read := func(ctx context.Context, name string, p []byte, off int64) (int, error) {
			ctx, cancel := context.WithTimeout(ctx, t.r.opt.ProgressTimeout/otherTimeoutShare)
			defer cancel()
			return plan.Backup(ctx, name, p, off)
		}
		all = append(all, &fileSource{
			t: t, plan: plan, name: backupSource, opt: StreamOptions{Group: group, Backup: read},
		})
	}
	if plan.Local != nil {
		all = append(all, &fileSource{
			t: t, plan: plan, name: localSource, opt: StreamOptions{Group: group, Backup: plan.Local, isLocal: true},
		})
	}
	for i, node := range t.offer.Peers {
		peer := t.others[len(t.opt.More)+i]
		all = append(all, &fileSource{
			t: t, plan: plan, name: peer.Name(), opt: StreamOptions{Group: group, Node: node},
			comesLast: func() bool { return peer.spared.Load() || (isUrgent && !peer.nearer) },
			announce:  sync.OnceFunc(func() { t.announce(peer.ChunkSource.(*peerSource), plan) }),
		})
	}
	for i, s := range t.offer.Sources {
		all = append(all, &fileSource{
			t: t, plan: plan, name: t.sources[i].name, opt: StreamOptions{Group: group, Node: s.Node}, pin: s.Pin,
		})
	}
	return all
}

// announce opens a pin at a peer, so that it shows a large transfer. The bytes come without that pin, too.
func (t *fetch) announce(peer *peerSource, plan *Plan) {
	if plan.Lacks <= SmallBytes {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, closeTimeout)
	defer cancel()
	if pin, err := peer.pinned(ctx); err == nil {
		_, _ = peer.call(ctx, MethodLacks, request{pin: pin.pin, offset: plan.Lacks}.encode(), nil)
	}
}

func (all fileSources) usable() []FileSource {
	var first, last []FileSource
	for _, s := range all {
		switch {
		case s.pin == 0 && s.failure() != nil:
		case s.comesLast != nil && s.comesLast():
			last = append(last, s)
		default:
			first = append(first, s)
		}
	}
	return slices.Concat(first, last)
}

// failure returns why the sources of the offer have failed. Only they must have the bytes.
func (all fileSources) failure() (err error) {
	for _, s := range all {
		if s.pin != 0 {
			err = cmp.Or(err, s.failure())
		}
	}
	return cmp.Or(err, ErrPinGone)
}
