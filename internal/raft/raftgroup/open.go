package raftgroup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/flow"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftgroup/snapsend"
	"chronik/internal/raft/raftlog"
)

const (
	firstGeneration    = checkpoint.FirstGeneration
	maxSpecMembers     = 1 << 10
	fallbackKeyPattern = "unreadable-%d"
)

// Creation encodes the spec for the raftlog (JSON: written once a replica, read by people too).
func (s Spec) Creation() (raftlog.Creation, error) {
	if err := s.check(); err != nil {
		return raftlog.Creation{}, err
	}
	info, err := json.Marshal(s)
	if err != nil {
		return raftlog.Creation{}, fmt.Errorf("raftgroup: encode spec of %s: %w", s.Name, err)
	}
	c := raftlog.Creation{Replica: s.Replica, Group: s.Group, CreatedAt: s.CreatedAt, Info: info}
	if len(s.Members) > 0 {
		c.First, c.FirstTerm = etcdraft.InitialIndex, max(s.FirstTerm, etcdraft.InitialTerm)
	}
	return c, nil
}

// specOf decodes a creation.
func specOf(c raftlog.Creation) (Spec, error) {
	var s Spec
	if err := codec.UnmarshalJSON(c.Info, &s); err != nil {
		return s, fmt.Errorf("%w: creation of replica %d: %w", ErrCorrupt, c.Replica, err)
	}
	if s.Group != c.Group || s.Replica != c.Replica || len(s.Members) > maxSpecMembers {
		return s, fmt.Errorf("%w: creation of replica %d of group %d describes replica %d of group %d",
			ErrCorrupt, c.Replica, c.Group, s.Replica, s.Group)
	}
	return s, s.check()
}

// open makes a created replica known. If its state cannot be read, it is quarantined. An error is returned only if it
// is known already, the host stops, the disk is full, or the process is out of open files.
func (h *Host) open(c raftlog.Creation) error {
	spec, err := specOf(c)
	if err != nil {
		if d := h.logCorruption(c.Replica); d != nil {
			err = d // its creation record is corrupt
		}
		spec = Spec{
			Group:   c.Group,
			Replica: c.Replica,
			Name:    fmt.Sprintf(fallbackKeyPattern, c.Replica),
			Key:     fmt.Sprintf(fallbackKeyPattern, c.Replica),
		}
	}
	r := h.newReplica(spec)
	if err == nil {
		err = r.load(c)
	}
	if vfs.IsNoSpace(err) || vfs.IsOutOfFiles(err) {
		return fmt.Errorf("raftgroup: open %s: %w", spec.Name, err)
	}
	if err != nil {
		r.openFailed(err)
	} else {
		r.raft.publishStatus()
	}
	if ierr := h.insert(r); ierr != nil {
		if r.apply.open {
			ierr = errors.Join(ierr, r.sm.Close())
		}
		return ierr
	}
	switch d := h.logCorruption(spec.Replica); {
	case err != nil:
		r.notifyCorruption(corruptionKindAtStart(err), err)
		h.opt.Events.Quarantined(spec.Group, spec.Replica, err)
		r.askForReplacement(err)
	case d != nil:
		r.failLog(d) // found after load checked, when the replica was not known yet
	default:
		if sm, ok := r.sm.(CorruptionReporter); ok && sm.CorruptionAtOpen() != nil {
			r.ReportCorruption(sm.CorruptionAtOpen())
		} else if r.hasRepairMark() {
			r.ReportCorruption(errUnrepaired)
		}
		if err := r.corruptCheckpoint; err != nil {
			r.notifyCorruption(CorruptCheckpoint, err)
			r.renewCheckpoint(err)
		}
	}
	return nil
}

func (h *Host) newReplica(spec Spec) *Replica {
	r := &Replica{}
	r.h = &h.engine
	r.spec = spec
	r.log = h.log.With(slog.String("group", spec.Name), slog.Uint64("replica", uint64(spec.Replica)))
	r.dir = h.dirs.Replica(spec.Key, spec.Replica)
	r.done = make(chan struct{})
	r.repair = func(ctx context.Context, onlyKnown bool) (int, error) { return h.opt.Repair(ctx, r, onlyKnown) }
	r.fetchEntry = func(ctx context.Context, index ident.Index, term ident.Term) (raftlog.Entry, error) {
		return h.opt.FetchEntry(ctx, r, index, term)
	}
	r.replayTo.Store(math.MaxUint64)
	r.status.Store(&Status{
		Group:     spec.Group,
		Replica:   spec.Replica,
		Name:      spec.Name,
		Topic:     spec.Topic,
		Partition: spec.Partition,
		Kind:      spec.Kind,
	})

	r.toRaft = mailbox{
		h: r.h, side: &r.raft, shard: h.raft.ShardOf(uint64(spec.Replica), spec.Priority),
		ticker: h.ticking.NewTicker(spec.Priority, r.toRaft.tick),
		slot:   h.slots.NewClaim(func() { r.toRaft.raise(flagSlot) }),
	}
	r.toApply = applyQueue{
		h: r.h, side: &r.apply, shard: h.apply.ShardOf(uint64(spec.Replica), spec.Priority), light: &r.toRaft.light,
	}

	r.apply.shared = &r.shared
	r.raft.shared = &r.shared
	h.buildRaftSide(&r.raft)
	return r
}

// buildRaftSide makes the parts that need neither the log nor the state machine.
func (h *Host) buildRaftSide(r *raftSide) {
	spec := &r.spec
	r.state = StateRunning
	r.now = time.Now()

	// Each layer sees the layers below it.
	r.files.raftCore = &r.raftCore
	r.handover.raftCore = &r.raftCore
	r.campaign.raftDriver = &r.raftDriver

	r.roster = liveness.NewRoster(h.monitor, spec.Group, spec.Replica, etcdraft.NewMembership(spec.Members))
	r.health = liveness.NewFollowers(r.roster)
	r.activity = liveness.NewActivity(r.roster, r.health)

	port := workerPort{&r.raftDriver}
	r.offers = h.sendQueue.NewOffers(senderPort{port}, snapsend.Config{
		Group: spec.Group, Replica: spec.Replica, SkipsQueue: spec.Priority, Dir: r.dir, Health: r.health,
		Logger: r.log,
	})
	r.installer = h.stager.NewInstaller(installerPort{port}, snaprecv.Target{
		Group: spec.Group, Name: spec.Name, Topic: spec.Topic, Partition: spec.Partition, Logger: r.log,
		Dir: r.dir, Files: filesPort{r.shared}, Tasks: &r.tasks,
	})
}

// openFailed makes a quarantined replica that only reports why it cannot be opened.
func (r *Replica) openFailed(err error) {
	r.log.Error("quarantined replica", "err", err)
	r.raft.state, r.raft.reason = StateQuarantined, err
	r.toRaft.close(fmt.Errorf("%w: %w", ErrQuarantined, err))
	r.dying.Store(true)
	r.raft.publishStatus()
}

// load reads the replica's durable state and starts raft on it.
func (r *Replica) load(c raftlog.Creation) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("open replica: %v", p)
		}
		if err != nil && r.apply.open {
			r.apply.open = false
			err = errors.Join(err, r.sm.Close())
		}
	}()
	rs := &r.raft
	if err := r.readMark(); err != nil {
		return err
	}
	if rs.view = r.h.opt.Log.Replica(r.spec.Replica); rs.view == nil {
		return fmt.Errorf("%w: the raftlog does not know the replica", ErrCorrupt)
	}
	if err := r.h.logCorruption(r.spec.Replica); err != nil {
		return err
	}
	rs.gen = LiveGeneration(rs.view)
	r.dir.SetLive(rs.gen)
	if err := r.openState(c); err != nil {
		return err
	}
	return r.startRaft()
}

// openState opens the state machine of the live generation, if log and checkpoint agree.
func (r *Replica) openState(c raftlog.Creation) error {
	fs, a, rs := r.h.opt.FS, &r.apply, &r.raft
	a.gen, a.dir = rs.gen, checkpoint.GenDir(r.dir.Path(), rs.gen)
	if err := r.removeRemains(c); err != nil {
		return err
	}
	state, err := ReadState(fs, a.dir, rs.view)
	switch {
	case err != nil:
		return err
	case state == nil:
		state = &StoredState{}
		a.index, a.term, a.mem = c.First, c.FirstTerm, rs.membership()
	default:
		if err := r.beginAt(state); err != nil {
			return err
		}
	}
	a.ckpt.index = a.index
	// This must come first: a state machine removes files that its checkpoint does not name, and a lost checkpoint
	// names none.
	if err := r.checkLog(c); err != nil {
		return err
	}
	sm, err := r.h.choose(r.spec)(fs, a.dir, state.Blob, CheckpointFiles(state.Checkpoint))
	if err != nil {
		return fmt.Errorf("open state machine in %s: %w", a.dir, err)
	}
	r.sm, a.open = sm, true
	r.placer, _ = sm.(Placer)
	if r.separator, _ = sm.(Separator); r.separator != nil && !a.mem.IsVoter(uint64(r.spec.Replica)) {
		r.unpreparedAt.Store(uint64(rs.last)) // a learner's log may have such entries
	}
	r.applied.Store(uint64(a.index))
	return nil
}

// beginAt takes the index and the membership of a stored state.
func (r *Replica) beginAt(state *StoredState) (err error) {
	a, rs := &r.apply, &r.raft
	if state.Group != r.spec.Group {
		return fmt.Errorf("%w: %s is of group %d", ErrCorrupt, a.dir, state.Group)
	}
	if a.mem, err = etcdraft.MembershipAt(state.Checkpoint); err != nil {
		return err
	}
	a.index, a.term = state.Point.Index, state.Point.Term
	rs.roster.SetMembership(a.mem)
	if state.Inline {
		return nil
	}

	a.ckpt.has = true
	r.corruptCheckpoint = state.Corruption
	r.dir.NoteAnchored()
	size := sizeOf(CheckpointFiles(state.Checkpoint))
	rs.ckpt = &checkpointInfo{index: a.index, term: a.term, mem: a.mem, gen: a.gen, size: size}
	r.snapIndex.Store(uint64(a.index))
	return nil
}

// removeRemains removes what a crash has left beside the live generation. Most replicas need only one look at their
// directory.
func (r *Replica) removeRemains(c raftlog.Creation) error {
	fs, rs := r.h.opt.FS, &r.raft
	names, err := fs.List(r.dir.Path())
	switch {
	case err == nil && rs.gen == firstGeneration:
		r.dir.NoteFound()
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return err
	}
	hasLive := slices.Contains(names, path.Base(r.apply.dir))
	if hasLive && (len(names) == 1 || (len(names) == 2 && r.keepsFirstGeneration(rs.gen))) {
		return nil
	}
	// While the log is whole, the first generation need not be durable. A power loss may leave only the next one.
	begin := c.First
	if in := rs.view.Install(); in != nil {
		begin = in.Index
	}
	if !hasLive && rs.gen == firstGeneration && rs.view.FirstIndex() <= begin+1 {
		if len(names) == 0 {
			return nil
		}
		if err := fs.MkdirAll(r.apply.dir, 0o755); err != nil {
			return err
		}
	}
	if err := checkpoint.RemoveOthers(fs, r.dir.Path(), rs.gen); err != nil {
		return err
	}
	if err := checkpoint.DistrustPrepared(fs, r.dir.Path()); err != nil {
		return err
	}
	gens, err := checkpoint.Generations(fs, r.dir.Path())
	if slices.ContainsFunc(gens, func(g checkpoint.Generation) bool { return g.Staging }) {
		rs.installer.FoundLeftover()
	}
	return err
}

// checkLog compares the log with the checkpoint: the log must reach from at
// most the entry after the checkpoint to at least the checkpoint.
func (r *Replica) checkLog(c raftlog.Creation) error {
	rs, a := &r.raft, &r.apply
	rs.hs = rs.view.HardState()
	first, last := rs.view.FirstIndex(), rs.view.LastIndex()
	last = max(last, first-1)
	rs.hs.Term = max(rs.hs.Term, c.FirstTerm)
	// Applied may be ahead of the commit index on disk, never of the log (raft applies only entries that are on this
	// disk).
	rs.hs.Commit = max(rs.hs.Commit, c.First, a.index)
	switch {
	case a.index+1 < first:
		return fmt.Errorf("%w: the log begins at %d, the checkpoint is at %d", ErrCorrupt, first, a.index)
	case rs.hs.Commit > last:
		return fmt.Errorf("%w: the log ends at %d, committed is %d, the checkpoint is at %d", ErrCorrupt, last,
			rs.hs.Commit, a.index)
	}
	term, err := rs.view.Term(first - 1)
	if err != nil {
		return fmt.Errorf("term before the log's first index %d: %w", first, err)
	}
	if a.index >= first-1 && a.ckpt.has {
		t, err := rs.view.Term(a.index)
		if err != nil {
			return fmt.Errorf("term at the checkpoint's index %d: %w", a.index, err)
		}
		if t != a.term {
			return fmt.Errorf("%w: the log has term %d at index %d, the checkpoint %d", ErrCorrupt, t, a.index, a.term)
		}
	}
	rs.durable, rs.logged = rs.hs, rs.hs
	rs.last = last
	rs.storage = etcdraft.NewStorage(rs.view, first, term, rs.hs, rs.membership(), rs.snapshotForRaft)
	return nil
}

// startRaft makes the RawNode.
func (r *Replica) startRaft() error {
	rs, o := &r.raft, &r.h.opt
	pacer, rn, err := r.h.flow.NewPacer(pacerPort{workerPort{&rs.raftDriver}}, flow.PacerConfig{
		Group:   r.spec.Group,
		Exempt:  r.spec.Priority,
		Storage: rs.storage,
		Raft: etcdraft.Config{
			Replica:          r.spec.Replica,
			Applied:          r.apply.index,
			ElectionTicks:    int((o.ElectionTimeout + o.HeartbeatInterval - 1) / o.HeartbeatInterval),
			MaxInflightBytes: o.MaxInflightBytes,
			Logger:           r.log,
		},
	})
	if err != nil {
		return err
	}

	rs.pacer = pacer
	rs.rn = rn
	rs.scheduleCheckpoint()
	return nil
}

// Chooser returns the function that opens a replica's state machine.
type Chooser func(Spec) OpenFunc

// OpenAll opens every replica the raftlog has a creation of. A replica whose state cannot be read is quarantined and
// does not fail the call; a full disk does, since the replica may be intact (correctness rule 31). Replicas wait
// for Start. choose is kept for Create.
func (h *Host) OpenAll(choose Chooser) error {
	h.mu.Lock()
	h.choose = choose
	h.mu.Unlock()
	return h.openEach(h.opt.Log.Creations())
}

// openEach opens replicas, several at a time.
func (h *Host) openEach(cs []raftlog.Creation) error { return each(cs, 2*h.opt.Workers, h.open) }

// each calls fn with every item, n at a time, and returns all errors.
func each[T any](items []T, n int, fn func(T) error) error {
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		errs []error
		next = make(chan T)
	)
	for range min(len(items), n) {
		wg.Go(func() {
			for it := range next {
				if err := fn(it); err != nil {
					mu.Lock()
					errs = append(errs, err)
					mu.Unlock()
				}
			}
		})
	}
	for _, it := range items {
		next <- it
	}
	close(next)
	wg.Wait()
	// the same failures, the same text
	slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(errs...)
}

// Create makes new replicas durable and opens them; they wait for Start. Specs
// that exist here already are skipped. It blocks for one raftlog append.
func (h *Host) Create(specs []Spec) error {
	var cs []raftlog.Creation
	for _, s := range specs {
		if h.byID(s.Replica) != nil {
			continue
		}
		c, err := s.Creation()
		if err != nil {
			return err
		}
		cs = append(cs, c)
	}
	h.mu.RLock()
	ready := h.choose != nil && !h.stopping
	h.mu.RUnlock()
	if !ready {
		return fmt.Errorf("raftgroup: create: %w", ErrStopped)
	}
	var fresh []raftlog.Creation
	for _, c := range cs {
		if h.opt.Log.Replica(c.Replica) == nil { // else an earlier Create was durable and opening it failed
			fresh = append(fresh, c)
		}
	}
	if len(fresh) > 0 {
		if err := h.opt.Log.Create(fresh); err != nil {
			return fmt.Errorf("raftgroup: create %d replicas: %w", len(fresh), err)
		}
	}
	if !slices.ContainsFunc(specs, func(s Spec) bool { return len(s.Members) > 0 }) {
		// These join groups that serve without them, so they leave most CPUs to the clients.
		return each(cs, max(1, h.opt.Workers/4), h.open)
	}
	return h.openEach(cs)
}

// check refuses a spec that gives no directory name, or whose replica is not a member.
func (s *Spec) check() error {
	switch {
	case s.Group == 0 || s.Replica == 0:
		return fmt.Errorf("raftgroup: spec %q has no group or no replica id", s.Name)
	case s.Key == "" || len(s.Key) > 200 || strings.ContainsAny(s.Key, "/\\") || strings.HasPrefix(s.Key, "."):
		return fmt.Errorf("raftgroup: key %.250q of group %d is no directory name", s.Key, s.Group)
	}
	if len(s.Members) > 0 {
		for _, m := range s.Members {
			if m.Replica == s.Replica {
				return nil
			}
		}
		return fmt.Errorf("raftgroup: replica %d is not among the members of group %d", s.Replica, s.Group)
	}
	return nil
}

// Start releases a replica that OpenAll or Create opened: it ticks, votes and handles messages from now on
// (correctness rule 18 defines when that is safe).
func (h *Host) Start(r *Replica) {
	if r.released.Load() {
		return
	}
	if r != h.Replica(r.Group()) {
		r.awaitSuccessor()
	}
	if !r.released.Swap(true) {
		r.notify(func(in *inbox) { in.flags |= flagStart })
	}
}

// Replay has a replica that waits for Start apply the committed membership changes in its log.
func (r *Replica) Replay() { r.notify(func(*inbox) {}) }

// removing is the number of replicas that are removed at a time: their records share one sync of the raftlog.
const removing = 64

// Remove ends replicas that the metadata has retired, and deletes their logs and files. Their directories are gone
// when it returns nil. A replica that Create made durable and could not open can be removed too.
func (h *Host) Remove(ids ...ident.ReplicaID) error {
	var (
		mu   sync.Mutex
		gone []*Replica
	)
	creations := sync.OnceValue(h.opt.Log.Creations)
	err := each(ids, removing, func(id ident.ReplicaID) error {
		r := h.byID(id)
		if r == nil {
			return h.removeUnopened(id, creations())
		}
		r.shutdown(ErrStopped)
		<-r.done
		if err := r.remove(); err != nil {
			return fmt.Errorf("raftgroup: remove replica %d: %w", id, err)
		}
		mu.Lock()
		gone = append(gone, r)
		mu.Unlock()
		return nil
	})
	if serr := vfs.SyncDir(h.opt.FS, h.opt.Dir); serr != nil {
		return errors.Join(err, fmt.Errorf("raftgroup: remove %d replicas: %w", len(ids), serr))
	}
	h.forget(gone)
	return err
}

// removeUnopened removes a replica that has a creation in the raftlog but was never opened.
func (h *Host) removeUnopened(id ident.ReplicaID, byID []raftlog.Creation) error {
	at, found := slices.BinarySearchFunc(byID, id, func(c raftlog.Creation, id ident.ReplicaID) int {
		return cmp.Compare(c.Replica, id)
	})
	if !found {
		return nil
	}
	spec, err := specOf(byID[at])
	if err == nil {
		err = h.newReplica(spec).remove()
	}
	if err != nil {
		return fmt.Errorf("raftgroup: remove replica %d, which was not opened: %w", id, err)
	}
	return nil
}

// remove deletes the log first: if a start found a trimmed log without the checkpoint, it would treat the replica as
// corrupt. After a crash in between, the directory belongs to no replica, like a donor's, and the owner of
// Options.Dir removes the directories of retired replicas.
func (r *Replica) remove() error {
	err := r.h.opt.Log.Remove(r.ID())
	if err != nil && !errors.Is(err, raftlog.ErrUnknownReplica) { // an earlier attempt failed at the files
		return err
	}
	invariant.Point("raftgroup.remove.log")
	r.dir.Exclusively(func() { err = vfs.RemoveLargeDir(r.h.opt.FS, r.dir.Path()) })
	return err
}

// keepsFirstGeneration reports whether the only generation before the live one is the empty directory with which the
// replica joined its group. Release 0.7.0 leaves it on a node with many replicas, and their removal would delay a
// start.
func (r *shared) keepsFirstGeneration(live uint64) bool {
	if live != firstGeneration+1 || len(r.spec.Members) > 0 {
		return false
	}
	names, err := r.h.opt.FS.List(checkpoint.GenDir(r.dir.Path(), firstGeneration))
	return err == nil && len(names) == 0
}
