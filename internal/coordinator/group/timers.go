package group

import "time"

// at calls fn with the lock held at a time, unless the consumer group is gone by then.
func (g *liveGroup) at(t time.Time, fn func(now time.Time)) {
	g.shard.At(t, func(now time.Time) {
		if g.state != Dead {
			fn(now)
		}
	})
}

// expectPending keeps room for a member id that was given out, until a time.
func (c *liveGroups) expectPending(g *liveGroup, id string, until time.Time) {
	g.pending[id] = until
	g.at(until, func(now time.Time) {
		if at, ok := g.pending[id]; ok && !at.After(now) {
			delete(g.pending, id)
			g.maybeCompleteJoin()
			c.forgetIfIdle(g)
		}
	})
}

// setJoinTimer ends the phase in which members join at a time. It replaces the earlier timer.
func (g *liveGroup) setJoinTimer(at time.Time) {
	g.joinSeq++
	seq := g.joinSeq
	g.at(at, func(now time.Time) {
		if g.state == PreparingRebalance && seq == g.joinSeq {
			g.joinTimeout(now)
		}
	})
}

// setSyncTimer ends the phase in which members of this generation ask for their assignment.
func (g *liveGroup) setSyncTimer(at time.Time) {
	generation := g.generation
	g.at(at, func(time.Time) {
		if (g.state == CompletingRebalance || g.state == Stable) && generation == g.generation {
			g.syncTimeout()
		}
	})
}

// restartSession restarts a member's session. A member has one timer: when it comes up it finds
// the new deadline. Only an earlier deadline needs another timer.
func (g *liveGroup) restartSession(m *member, now time.Time) {
	m.deadline, m.heard = now.Add(m.session), true
	if m.checkAt.IsZero() || m.deadline.Before(m.checkAt) {
		g.setSessionTimer(m)
	}
}

func (g *liveGroup) setSessionTimer(m *member) {
	at := m.deadline
	m.checkAt = at
	g.at(at, func(now time.Time) {
		if g.members[m.id] == m && m.checkAt.Equal(at) {
			g.sessionTimeout(m, now)
		}
	})
}

func (g *liveGroup) sessionTimeout(m *member, now time.Time) {
	if m.join != nil || m.sync != nil { // the member waits for a rebalance, so it sends no heartbeats
		m.deadline = now.Add(m.session)
	}
	if m.deadline.After(now) {
		g.setSessionTimer(m)
		return
	}
	g.removeMember(m, m.because("member's session ended", ""))
}
