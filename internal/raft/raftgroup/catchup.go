package raftgroup

import (
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

// Under heavy load, the raftlog holds only the last seconds. Each snapshot would then be too old for the log when it is
// installed, and the replica would never catch up. So after its first snapshot, a follower keeps its leader's log even
// while the raftlog asks for room. Only a few groups of a node do that at a time, so the raftlog can relocate their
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
