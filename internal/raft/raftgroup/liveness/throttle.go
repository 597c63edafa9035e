package liveness

import (
	"math/bits"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/raft/raftgroup/etcdraft"
)

const (
	// lateAfter is the number of ticks after which an answer is late. Inequality: AckValidTicks < lateAfter.
	lateAfter = 4
	// Slowdown is the number of ticks for each one that raft gets while an answer is late.
	Slowdown = 8
	// askLeaderAfter is the number of ticks after which a follower asks a leader that it does not hear to wake. It must
	// be less than the ticks of an election timeout to be useful.
	askLeaderAfter = 5
)

// tickThrottle withholds ticks from raft while a missing answer within a group is only late. Otherwise an overloaded
// cluster would add elections to its load (rule B4).
type tickThrottle struct {
	// unheardTicks counts the ticks since a follower heard its leader, or a leader a majority. withheldTicks counts
	// those of them that raft did not get.
	unheardTicks, withheldTicks int
	// mayHaveMissedStepDown: this follower may have missed the end of its leader's leadership.
	mayHaveMissedStepDown bool
	// leaderSuspected: neither this follower nor its node hears the leader.
	leaderSuspected bool
}

// TicksForRaft lets ticks pass, and returns how many of them raft gets.
func (a *Activity) TicksForRaft(st etcdraft.State, ticks int) int {
	t := &a.throttle
	if st.Lead == raft.None {
		return 0 // timers and slots drive elections
	}

	if st.IsLeader() && a.roster.isMajority(a.followers.wasHeard) {
		a.followers.listenAgain()
		*t = tickThrottle{}
	}
	t.unheardTicks += ticks

	switch {
	case t.unheardTicks <= lateAfter:
	case a.leadershipGoesOn(st):
		ticks -= t.withhold(ticks)
	case st.IsLeader():
		// The leader gets the withheld ticks, so that it steps down as early as without the throttle.
		m := a.roster.monitor
		ticks += min(t.withheldTicks, int(m.silence/m.opt.HeartbeatInterval))
		t.withheldTicks = 0
	default:
		t.leaderSuspected = true
	}
	return ticks
}

// withhold returns how many of the last ticks raft does not get.
func (t *tickThrottle) withhold(ticks int) int {
	n := ticks - (t.unheardTicks/Slowdown - (t.unheardTicks-ticks)/Slowdown)
	t.withheldTicks += n
	return n
}

// leadershipGoesOn reports whether the contact between the nodes shows that a missing answer is only late.
func (a *Activity) leadershipGoesOn(st etcdraft.State) bool {
	if st.IsLeader() {
		return a.roster.isMajority(a.roster.isWatched)
	}
	return !a.throttle.mayHaveMissedStepDown && a.roster.isWatched(st.Lead)
}

// LeaderIsSilent reports whether this follower should give up its leader. It does so only when its election begins or
// another voter asks for its vote. So a contact that returns before that costs nothing.
func (a *Activity) LeaderIsSilent(st etcdraft.State) bool {
	return a.throttle.leaderSuspected && st.IsFollower() && a.roster.monitor.IsSilent(a.roster.NodeOf(st.Lead))
}

// ShouldWakeLeader reports, before TicksForRaft, whether a follower that hears nothing asks its leader to wake. The
// pause doubles after each request.
func (a *Activity) ShouldWakeLeader(ticks int) bool {
	unheard := a.throttle.unheardTicks
	return bits.Len(uint((unheard+ticks)/askLeaderAfter)) > bits.Len(uint(unheard/askLeaderAfter))
}

// TickHalted is the clock of a halted follower, whose raft gets no ticks. It returns true after each election timeout
// in which the leader was not heard.
func (a *Activity) TickHalted(ticks int) (leaseEnded bool) {
	opt := &a.roster.monitor.opt
	a.haltedTicks += ticks
	if time.Duration(a.haltedTicks)*opt.HeartbeatInterval < opt.ElectionTimeout {
		return false
	}
	a.haltedTicks = 0
	return true
}
