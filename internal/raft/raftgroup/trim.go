package raftgroup

import (
	"maps"
	"slices"
	"sort"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
)

// logPressure is the raftlog's latest request for space: this replica's entries keep its oldest file.
// While it is active, pins hold no log. If it is urgent, followers and the checkpoint hold none either.
type logPressure struct {
	until time.Time
	// upTo is the last entry in the file that must become free.
	upTo   ident.Index
	urgent bool
	// repeats counts the earlier requests with the same upTo.
	repeats int
}

// pressureLasts is how long a request of the raftlog is active. The raftlog repeats it.
const pressureLasts = 10 * time.Second

func (p *logPressure) active() bool { return !time.Now().After(p.until) }

// trim deletes the log behind the checkpoint, but no entry that raft does not know as applied (correctness rule 10).
// Then it removes the files that only these entries kept.
func (r *raftCore) trim() {
	if r.ended() || r.ckpt == nil {
		return
	}
	kept := r.keptFiles()
	if r.ckpt.index >= r.storage.First() {
		r.trimEntries(slices.Max(append(kept, 0)))
	}
	if slices.ContainsFunc(kept, func(last ident.Index) bool { return last < r.storage.First() }) {
		r.removeKeptFiles()
	}
}

// trimEntries is the first part of trim. The entries up to keptFor keep a dropped file, so they stay only for a
// follower or a transfer that needs them.
func (r *raftCore) trimEntries(keptFor ident.Index) {
	in := trimInput{
		Checkpoint: r.ckpt.index, Applied: ident.Index(r.rn.BasicStatus().Applied), First: r.storage.First(),
		KeepEntries: uint64(r.h.opt.Policy.KeepEntries), KeepBytes: keepBytes,
		HoldBytes: r.h.opt.Policy.HoldBytes, Bytes: r.bytesBetween(),
	}

	pressed := r.pressure.active()
	urgent := pressed && r.pressure.urgent
	short := r.h.opt.ShortOfSpace != nil && r.h.opt.ShortOfSpace()
	if keptFor > 0 && short {
		pressed, urgent = true, true // rule O14
	}

	if needsSpace := urgent || (pressed && short); r.lead == raft.None && !needsSpace {
		return // the others may have lost these entries, and only a leader can send a snapshot instead
	}

	// A follower that returns could not apply an entry whose file is gone, and would be replaced.
	in.Yield = max(keptFor, ident.Index(r.namesGoneFile.Load()), r.purge.yield)
	switch {
	case urgent:
		in.KeepEntries = 0
	case pressed:
		in.Yield = max(in.Yield, r.pressure.upTo)
	}

	if r.role == raft.StateLeader && !urgent {
		for _, f := range r.followers() {
			if f.Full && f.Match < r.ckpt.index && r.ckpt.size < in.Bytes(f.Match, r.ckpt.index) {
				in.KeepEntries = 0 // a full disk takes no entries, but perhaps the snapshot, which is smaller
				continue
			}
			in.Followers = append(in.Followers, trimFollower{Alive: f.Alive, Match: f.Match})
		}
	}
	if !pressed {
		in.Pinned = r.h.opt.Server.Live(r.spec.Group)
		in.Followers = append(in.Followers, r.awaitingBatches(in.Pinned)...)
	} else if r.role == raft.StateLeader && !short {
		in.Pinned = r.keptForCatchUp(&in)
	}

	to := max(trimTo(in), min(r.purge.force, in.Checkpoint, in.Applied))
	if to < r.storage.First() {
		return
	}
	if err := r.storage.TrimTo(to); err != nil {
		r.log.Warn("log not trimmed", "index", to, "err", err)
		return
	}
	invariant.Point("raftgroup.trim")
	r.h.opt.Log.Trim(r.spec.Replica, to)
	r.unpublished.status = true
}

// awaitingBatches returns the followers that may get a snapshot without a pin, as if they had it already. They keep the
// log like others that lag (correctness rule 28).
func (r *raftCore) awaitingBatches(pinned []ident.Index) (all []trimFollower) {
	if r.role != raft.StateLeader || len(pinned) > 0 {
		return nil
	}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.State != tracker.StateSnapshot || r.health.IsHalted(ident.ReplicaID(id)) {
			return
		}
		if node := r.roster.NodeOf(id); !r.h.monitor.IsFull(node) {
			all = append(all, trimFollower{Alive: r.h.monitor.Reachable(node), Match: ident.Index(pr.PendingSnapshot)})
		}
	})
	return all
}

// ignoredPressureRequests is the number of requests for one file that a nearly empty replica leaves to the others. When
// these have trimmed their logs, the raftlog relocates its few entries, which costs no sync of its own.
const ignoredPressureRequests = 3

// onLogPressure takes a request of the raftlog: see Host.onLogPressure.
func (r *raftSide) onLogPressure(upTo ident.Index, urgent bool) {
	repeats := 0
	if r.pressure.upTo == upTo {
		repeats = r.pressure.repeats + 1
	}
	r.pressure = logPressure{until: time.Now().Add(pressureLasts), upTo: upTo, urgent: urgent, repeats: repeats}
	r.trim()
	if r.state == StateHalted || r.waitsLongForRepair() {
		r.noteFullLog(urgent)
	}
	short := r.h.opt.ShortOfSpace
	hasTime := !urgent && repeats < ignoredPressureRequests && (short == nil || !short())
	if hasTime && r.isOneOfManyEmpty() {
		return
	}

	if c := r.ckpt; urgent || (upTo > 0 && (c == nil || c.index < upTo)) {
		r.onApplyWorker(func(a *applySide) { a.checkpointNow(forLogPressure, nil) })
	}
}

// Under heavy load, the raftlog holds only the last seconds. Each snapshot would then be too old for the log when it is
// installed, and the replica would never catch up. So after its first snapshot, a follower keeps its leader's log even
// while the raftlog asks for space. Only a few groups of a node do that at a time, so the raftlog can relocate their
// entries (correctness rule 28).
const (
	// catchUpGroups may each keep one catchUpPart of the raftlog. Inequality: together that is less than half of it.
	catchUpGroups, catchUpPart = 2, 8
	// catchUpLasts is how long a turn lasts after its last use. A busy group trims at each slow tick.
	catchUpLasts = 2 * slowInterval
)

// catchUpTurns has the groups of a node that keep their log in this way.
type catchUpTurns struct {
	mu   sync.Mutex
	used map[ident.RaftGroupID]time.Time
}

// take reports whether a group has a turn now.
func (t *catchUpTurns) take(group ident.RaftGroupID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.used, func(g ident.RaftGroupID, at time.Time) bool {
		return g == group || time.Since(at) >= catchUpLasts
	})
	if len(t.used) == catchUpGroups {
		return false
	}
	if t.used == nil {
		t.used = map[ident.RaftGroupID]time.Time{}
	}
	t.used[group] = time.Now()
	return true
}

// catchingUp is the last follower that has installed a snapshot of this leader, until it has caught up.
type catchingUp struct {
	replica ident.ReplicaID
	term    ident.Term
	index   ident.Index // of the snapshot
}

// keptForCatchUp returns the indexes after which the log stays for such a follower.
func (r *raftCore) keptForCatchUp(in *trimInput) []ident.Index {
	c := r.catchingUp
	if c.replica == 0 || c.term != r.hs.Term {
		return nil
	}
	followers := r.followers()
	i := slices.IndexFunc(followers, func(f Follower) bool { return f.Replica == c.replica })
	if i < 0 || !followers[i].Alive || followers[i].Match > max(c.index, in.Checkpoint) {
		r.catchingUp = catchingUp{}
		return nil
	}

	most := min(in.HoldBytes, r.h.opt.Log.MaxBytes()/catchUpPart)
	needed := append(r.h.opt.Server.Live(r.spec.Group), max(c.index, followers[i].Match))
	needed = slices.DeleteFunc(needed, func(at ident.Index) bool {
		return at+1 < in.First || at >= in.Checkpoint || in.Bytes(at, in.Checkpoint) > most
	})
	if len(needed) == 0 || !r.h.catchUps.take(r.spec.Group) {
		return nil
	}
	return needed
}

// keepBytes limits the size of the entries that stay for KeepEntries.
const keepBytes = 16 << 20

// trimFollower is a replica as its leader sees it.
type trimFollower struct {
	// Alive reports that the stream to the follower's node is up (correctness rule 28).
	Alive bool
	// Match is the last index that the follower is known to have.
	Match ident.Index
}

// trimInput is the input of trimTo.
type trimInput struct {
	// Checkpoint is the index of the last durable checkpoint. Applied is the index that raft knows as applied
	// (correctness rule 10). First is the first index of the log.
	Checkpoint, Applied, First ident.Index
	// KeepEntries and KeepBytes limit the entries that stay in the log before Checkpoint. The smaller of the
	// two applies.
	KeepEntries uint64
	KeepBytes   int64
	// Entries up to Yield do not stay for KeepEntries. 0: no such entries.
	Yield ident.Index
	// Followers are the other replicas. It is empty on a follower.
	Followers []trimFollower
	// HoldBytes limits the log that stays for an alive follower that lags.
	HoldBytes int64
	// Pinned are the indexes of pinned snapshots (snapshot.Server.Live).
	Pinned []ident.Index
	// Bytes returns the size of the entries in (after, to]. It grows as after falls.
	Bytes func(after, to ident.Index) int64
}

// trimTo returns the highest index whose entry may be trimmed. First-1 means that no entry may be. The result
// is never above min(Checkpoint, Applied).
func trimTo(in trimInput) ident.Index {
	none := max(in.First, 1) - 1
	top := min(in.Checkpoint, in.Applied)
	if top <= none {
		return none
	}
	to := max(keepFrom(in, none), min(in.Yield, in.Checkpoint), none)
	to = min(to, top)

	limit := to
	for _, f := range in.Followers {
		// A follower whose next entry is trimmed already needs a snapshot, so no log stays for it.
		if !f.Alive || f.Match >= limit || f.Match < none {
			continue
		}
		if in.Bytes == nil || in.Bytes(f.Match, limit) <= in.HoldBytes {
			to = min(to, f.Match)
		}
	}

	for _, at := range in.Pinned {
		if at >= none { // a pin whose entries are already trimmed has no effect
			to = min(to, at)
		}
	}
	return to
}

// keepFrom returns the index after which entries stay in the log before Checkpoint.
func keepFrom(in trimInput, none ident.Index) ident.Index {
	to := none
	if uint64(in.Checkpoint) > in.KeepEntries {
		to = max(to, in.Checkpoint-ident.Index(in.KeepEntries))
	}
	if in.Bytes == nil || in.KeepBytes <= 0 || in.Bytes(to, in.Checkpoint) <= in.KeepBytes {
		return to
	}
	// The lowest index from which the kept entries fit.
	n := sort.Search(int(in.Checkpoint-to), func(i int) bool {
		return in.Bytes(to+ident.Index(i), in.Checkpoint) <= in.KeepBytes
	})
	return to + ident.Index(n)
}
