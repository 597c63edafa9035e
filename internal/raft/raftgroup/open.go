package raftgroup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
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
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/repairstate"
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

// open makes a created replica known. If its state cannot be read, it is halted or quarantined. An error is returned
// only if it is known already, the host stops, the disk is full, or the process is out of open files.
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
	if failsStart(err) {
		return fmt.Errorf("raftgroup: open %s: %w", spec.Name, err)
	}
	if err != nil {
		r.openFailed(err)
	} else {
		r.openSucceeded()
	}
	atOpen := r.raft.repair // after insert, it belongs to the raft worker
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
		r.announceFaults(atOpen)
	}
	return nil
}

// failsStart reports whether an error of load says nothing about the replica, which may be intact (correctness rule
// 31).
func failsStart(err error) bool { return vfs.IsNoSpace(err) || vfs.IsOutOfFiles(err) }

// announceFaults reports what was found while a replica was opened, and begins the remedies.
func (r *Replica) announceFaults(atOpen repairstate.Machine) {
	if atOpen.State() == repairstate.Halted {
		r.notifyCorruption(CorruptCheckpoint, atOpen.Cause())
		r.h.opt.Events.Quarantined(r.spec.Group, r.spec.Replica, atOpen.Cause())
	} else if !atOpen.IsIntact() {
		r.notifyCorruption(CorruptRead, atOpen.Cause())
	}
	if !atOpen.IsIntact() {
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.stepRepair() })
	}

	if err := r.corruptCheckpoint; err != nil {
		r.notifyCorruption(CorruptCheckpoint, err)
		r.renewCheckpoint(err)
	}
}

func (h *Host) newReplica(spec Spec) *Replica {
	r := &Replica{}
	r.h = &h.engine
	r.spec = spec
	r.log = h.log.With(slog.String("group", spec.Name), slog.Uint64("replica", uint64(spec.Replica)))
	r.dir = h.dirs.Replica(spec.Key, spec.Replica)
	r.done = make(chan struct{})
	r.repairFiles = func(ctx context.Context, onlyKnown bool) (int, error) {
		if h.opt.Repair == nil {
			return 0, errNoRepair
		}
		return h.opt.Repair(ctx, r, onlyKnown)
	}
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

// openSucceeded publishes the first status, which already has the corruption that is known.
func (r *Replica) openSucceeded() {
	if err := r.corruptionAtOpen(); err != nil && !r.raft.stateless {
		r.raft.report(repairstate.Files, err)
	}
	r.raft.publishStatus()
}

// openFailed makes a quarantined replica that only reports why it cannot be opened.
func (r *Replica) openFailed(err error) {
	r.log.Error("quarantined replica", "err", err)
	r.raft.state, r.raft.reason = StateQuarantined, err
	r.toRaft.close(fmt.Errorf("%w: %w", ErrQuarantined, err))
	r.dying.Store(true)
	r.raft.publishStatus()
}

// Chooser returns the function that opens a replica's state machine.
type Chooser func(Spec) OpenFunc

// OpenAll opens every replica the raftlog has a creation of. A replica whose state cannot be read does not fail the
// call; a full disk does, since the replica may be intact (correctness rule 31). Replicas wait for Start.
// choose is kept for Create.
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
