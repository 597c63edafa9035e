package raftgroup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/flow"
	"chronik/internal/raft/raftlog"
)

// load reads the replica's durable state and starts raft on it. As in a running node, a fault of its files only halts
// it. An error means that it cannot even vote.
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
	rs.view = r.h.opt.Log.Replica(r.spec.Replica)
	if rs.view == nil {
		return fmt.Errorf("%w: the raftlog does not know the replica", ErrCorrupt)
	}
	if err := r.h.logCorruption(r.spec.Replica); err != nil {
		return err
	}
	rs.gen = LiveGeneration(rs.view)
	r.dir.SetLive(rs.gen)
	state, fault := r.readState(c)
	if failsStart(fault) {
		return fault
	}

	// This must come first: a state machine removes files that its checkpoint does not name.
	if err := r.checkLog(c); err != nil {
		return err
	}
	if fault == nil {
		fault = r.openState(state)
	}

	switch {
	case fault == nil:
	case failsStart(fault) || rs.isSoleVoter():
		return fault
	case errors.Is(fault, codec.ErrNewer): // the newer release shall find the replica unchanged
		return fault
	default:
		r.openHalted(fault)
	}
	return r.startRaft()
}

// readState reads the state of the live generation, and sets the point at which the replica begins. If it has lost its
// checkpoint, that is the beginning of its log.
func (r *Replica) readState(c raftlog.Creation) (*StoredState, error) {
	a, rs := &r.apply, &r.raft
	a.gen, a.dir = rs.gen, checkpoint.GenDir(r.dir.Path(), rs.gen)
	remainsErr := r.removeRemains(c)

	state, err := ReadState(r.h.opt.FS, a.dir, rs.view)
	switch {
	case err != nil:
	case state == nil:
		state = &StoredState{}
		a.index, a.term, a.mem = c.First, c.FirstTerm, rs.membership()
	default:
		err = r.beginAt(state)
	}

	first := rs.view.FirstIndex()
	if err == nil && a.index+1 < first {
		err = fmt.Errorf("%w: the log begins at %d, the checkpoint is at %d", ErrCorrupt, first, a.index)
	}
	if err != nil {
		a.index, a.ckpt.has, rs.ckpt, rs.membersUnknown = first-1, false, nil, true
		r.snapIndex.Store(0)
	}
	a.ckpt.index = a.index
	return state, cmp.Or(remainsErr, err)
}

// openState opens the state machine.
func (r *Replica) openState(state *StoredState) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("open state machine: %v", p)
		}
	}()
	a, rs := &r.apply, &r.raft
	sm, err := r.h.choose(r.spec)(r.h.opt.FS, a.dir, state.Blob, CheckpointFiles(state.Checkpoint))
	if err != nil {
		return fmt.Errorf("open state machine in %s: %w", a.dir, err)
	}

	r.sm, a.open = sm, true
	r.placer, _ = sm.(Placer)
	r.separator, _ = sm.(Separator)
	if r.separator != nil && !a.mem.IsVoter(uint64(r.spec.Replica)) {
		r.unpreparedAt.Store(uint64(rs.last)) // a learner's log may have such entries
	}
	r.applied.Store(uint64(a.index))
	return nil
}

// openHalted is halt for a replica whose state machine was never open.
func (r *Replica) openHalted(fault error) {
	rs := &r.raft
	r.log.Error("halted replica", "err", fault)
	r.dying.Store(true)
	rs.state, rs.stateless = StateHalted, true
	rs.repair.Halt(fault)
	rs.publishRepair()

	// Raft need not read entries that nobody applies. Their blocks may lie in the files that have failed.
	r.apply.index = rs.hs.Commit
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
		if err := fs.MkdirAll(r.apply.dir, vfs.DirMode); err != nil {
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

// checkLog compares the log with the checkpoint: the log must reach at least to the checkpoint.
func (r *Replica) checkLog(c raftlog.Creation) error {
	rs, a := &r.raft, &r.apply
	rs.hs = rs.view.HardState()
	if err := r.beginUnsure(); err != nil {
		return err
	}
	first, last := rs.view.FirstIndex(), rs.view.LastIndex()
	last = max(last, first-1)
	rs.hs.Term = max(rs.hs.Term, c.FirstTerm)
	// Applied may be ahead of the commit index on disk, never of the log (raft applies only entries that are on this
	// disk).
	rs.hs.Commit = max(rs.hs.Commit, c.First, a.index)
	if rs.hs.Commit > last {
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

// beginUnsure raises the term of an unsure replica, and fits its log to its checkpoint (rule Y5).
func (r *Replica) beginUnsure() error {
	rs, a := &r.raft, &r.apply
	doubt := rs.view.Doubt()
	if doubt == 0 {
		return nil
	}
	r.wasUnsure = rs.view
	if rs.hs.Term > doubt {
		return nil
	}

	// No append needs to store the term, because each start comes to it again.
	rs.hs = raftlog.HardState{Term: doubt + 1, Commit: rs.hs.Commit}
	term, err := rs.view.Term(a.index)
	if !a.ckpt.has || a.index < rs.view.FirstIndex() || (err == nil && term == a.term) {
		return nil
	}

	// The log has lost entries that the checkpoint has. It goes on from there, as after a snapshot.
	rs.hs.Commit = a.index
	done := make(chan error, 1)
	r.h.opt.Log.Append(&raftlog.Append{
		Replica: r.spec.Replica, HardState: rs.hs, Done: func(err error) { done <- err },
		Install: &raftlog.Install{Index: a.index, Term: a.term, Generation: a.gen, Info: a.mem.ConfBytes()},
	})
	if err := <-done; err != nil {
		return fmt.Errorf("begin the log at the checkpoint: %w", err)
	}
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
