package group

import (
	"slices"
	"time"

	"chronik/internal/coordinator/group/nextgen"
)

// This file has the clocks of next-generation groups: sessions, the times between heartbeats, and the proof of
// leadership.

// session is a member of a next-generation group in the memory of its coordinator.
type session struct {
	since time.Time // its last request, or the start of this leadership
	heard bool      // it has sent a request to this coordinator
	// connection is closed when the connection of its last heartbeat ends. It may be nil.
	connection <-chan struct{}

	// revoking are the partitions that it has had to give back since revokingSince.
	revoking      []nextgen.Owned
	revokingSince time.Time
	// askedSince is the time since which a classic member must send JoinGroup or SyncGroup; zero: it need not.
	askedSince time.Time
}

// updateSessions begins and ends sessions after a Change.
func (g *nextGenGroup) updateSessions(c *nextgen.Change) {
	for _, id := range c.Removed {
		delete(g.sessions, id)
	}
	for _, m := range c.Put {
		if g.sessions[m.ID] == nil {
			g.sessions[m.ID] = &session{since: time.Now()}
		}
	}
}

// replaced returns the id of the member whose instance a join may take over, or "". The connection of that member's
// last heartbeat has ended, or has brought the join.
func (g *nextGenGroup) replaced(base *nextgen.Group, join *waiting) string {
	if join.Instance == "" {
		return ""
	}
	i := slices.IndexFunc(base.Members, func(m *nextgen.Member) bool { return m.Instance == join.Instance })
	if i < 0 {
		return ""
	}
	id := base.Members[i].ID
	s := g.sessions[id]
	if s == nil || s.connection == nil {
		return ""
	}
	select {
	case <-s.connection:
		return id
	default:
	}
	if s.connection == join.connection {
		return id
	}
	return ""
}

// tickEvery is the time between two looks at the sessions and the topics of all next-generation groups.
const tickEvery = time.Second

// startTicks looks at the next-generation groups from time to time, as long as there are some.
func (c *liveGroups) startTicks() {
	if c.ticking {
		return
	}
	c.ticking = true
	c.shard.At(time.Now().Add(tickEvery), func(now time.Time) {
		n := 0
		for _, g := range c.nextGen {
			g.removeLate(now)
			g.advance()
			n += len(g.sessions)
		}
		c.countMembers(n)
		c.ticking = false
		if len(c.nextGen) > 0 {
			c.startTicks()
		}
	})
}

// countMembers adds the shard's members of next-generation groups to those of the node.
func (c *liveGroups) countMembers(n int) {
	c.nodeMembers.Add(int64(n - c.counted))
	c.counted = n
}

// removeLate queues the removal of the members whose time is up.
func (g *nextGenGroup) removeLate(now time.Time) {
	stored := g.stored()
	if stored == nil {
		return
	}

	held := map[string]bool{} // these members cannot send a heartbeat
	for _, j := range g.held {
		held[j.heartbeat.Member] = true
	}

	timeout := g.settings().session
	for _, m := range stored.Members {
		s := g.sessions[m.ID]
		if s == nil || g.busy[m.ID] > 0 || held[m.ID] {
			continue
		}
		if reason := s.late(m, timeout, now); reason != "" {
			g.c.log.Info(reason, "group", g.id, "member", m.ID)
			leave := &nextgen.Request{Op: nextgen.Leave, Member: m.ID}
			g.enqueue(&waiting{Request: leave, removal: reason, reply: func(*nextgen.Group, nextgen.Answer) {}})
		}
	}
}

// late returns the reason to remove a member, or "".
func (s *session) late(m *nextgen.Member, timeout time.Duration, now time.Time) string {
	if m.Classic != nil {
		timeout = time.Duration(m.Classic.SessionMs) * time.Millisecond
	} else if !s.heard { // the coordinator before this one may still answer the member (rule C5)
		timeout = max(timeout, confirmedFor+confirmAfter)
	}
	if !slices.Equal(s.revoking, m.Revoking) {
		s.revoking, s.revokingSince = m.Revoking, now
	}
	rebalance := time.Duration(m.RebalanceMs) * time.Millisecond
	switch {
	case now.Sub(s.since) > timeout:
		return "member's session ended"
	case len(m.Revoking) > 0 && now.Sub(s.revokingSince) > rebalance:
		return "member did not give its partitions back in time"
	case m.Classic != nil && !s.askedSince.IsZero() && now.Sub(s.askedSince) > rebalance:
		return "member did not rejoin in time"
	}
	return ""
}

// kindSettings are the settings of a group for its kind.
type kindSettings struct {
	session, heartbeat, assignment time.Duration
	maxSize                        int
}

func (g *nextGenGroup) settings() kindSettings {
	s := g.c.cluster.Image().GroupSettings(g.id)
	return [...]kindSettings{
		nextgen.Consumer: {s.ConsumerSession, s.ConsumerHeartbeat, s.ConsumerAssignmentInterval, s.ConsumerMaxSize},
		nextgen.Share:    {s.ShareSession, s.ShareHeartbeat, s.ShareAssignmentInterval, s.ShareMaxSize},
		nextgen.Streams:  {s.StreamsSession, s.StreamsHeartbeat, s.StreamsAssignmentInterval, s.StreamsMaxSize},
	}[g.kind]
}

// Times between the heartbeats of a member. Members learn of changes only by heartbeats, so short times make short
// rebalances. With heartbeatEach, a node gets 500 heartbeats a second from up to 2,500 members.
const (
	heartbeatNew   = 200 * time.Millisecond // of a member that waits for its first target assignment
	heartbeatShort = 500 * time.Millisecond
	heartbeatEach  = 2 * time.Millisecond
	heartbeatLong  = 5 * time.Second
)

// interval returns the time between heartbeats that is set, or else the preferred one. Either fits into a session.
func (s kindSettings) interval(preferred time.Duration) time.Duration {
	if s.heartbeat == 0 || s.heartbeat >= s.session { // a bound may have shortened the session after both were set
		return min(preferred, s.session/3)
	}
	return s.heartbeat
}

// interval returns the time until a member's next heartbeat.
func (g *nextGenGroup) interval(now *nextgen.Group, m *nextgen.Member) time.Duration {
	byLoad := time.Duration(g.c.nodeMembers.Load()) * heartbeatEach
	settled := g.settings().interval(min(max(byLoad, heartbeatShort), heartbeatLong))
	switch {
	case now.Epoch > now.AssignmentEpoch && len(m.TargetAssignment) == 0:
		return min(heartbeatNew, settled)
	case !now.Settled(m):
		return min(heartbeatShort, settled)
	}
	return settled
}

// A coordinator answers without an entry for confirmedFor after a majority has confirmed it (rule C5). While
// heartbeats come, it asks again after confirmAfter.
const (
	confirmedFor = 20 * time.Second
	confirmAfter = 2 * time.Second
)

// leadsSurely reports whether no other coordinator can have ended a session.
func (c *liveGroups) leadsSurely() bool {
	now := time.Now()
	age := now.Sub(c.confirmedAt)
	if age > confirmAfter && !c.confirming {
		c.confirming = true
		c.shard.ConfirmLater(func(err error) {
			c.confirming = false
			if err == nil {
				c.noteConfirmed(now)
			}
		})
	}
	return age < confirmedFor
}

func (c *liveGroups) noteConfirmed(at time.Time) {
	if at.After(c.confirmedAt) {
		c.confirmedAt = at
	}
}
