package liveness

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
)

const (
	// IdleAfter is the number of ticks without activity after which a leader may quiesce: two, so that one whole
	// interval was idle.
	IdleAfter = 2
	// RecheckLeader bounds the cost of a lost message or of a bug: an idle leader wakes by itself after that time.
	RecheckLeader = 30 * time.Second
	// RecheckFollower is the same for a follower. Leaders come first, even with jitter, so the followers of a healthy
	// group never reach it.
	RecheckFollower = 75 * time.Second
	// recheckReplicas is the number of replicas on a node above which these times grow in proportion. So the cost of
	// an idle node has a bound.
	recheckReplicas = 2000
)

// Activity is a replica's part in an idle group: its replicas are not ticked and send nothing (correctness rule 30).
//
// The leader decides that the group is idle when these hold:
//
//   - for IdleAfter ticks there was no activity but heartbeats;
//   - every entry is committed and applied;
//   - every member on a connected node holds the whole log, is in contact and has answered since the last
//     activity. Those members are a majority. A member whose node has another data directory now is not among them;
//   - no membership change, leadership transfer, read, snapshot or pin is under way;
//   - no node to which the leader has sent clients is away.
//
// The leader sends them a last heartbeat, which carries the commit index, and behind it the request to quiesce. It
// becomes idle without waiting for their answer. A follower becomes idle after it has applied everything, if the
// request fits its term, leader and last index, and its node has missed no resignation since.
//
// This happens soon after the last entry: a thousand groups with one entry a second each are idle most of the time.
//
// Raft's safety does not depend on ticks, and no read is served on time alone (rule 26). Ticks serve to
// replace a leader that no member hears, and to make it step down. In an idle group these events do it:
//
//   - the leader's node dies or restarts: its connection ends;
//   - no member hears the leader, or it hears no majority: contact ends on either side;
//   - the leader alone ends, by quarantine, a lost election or removal: its node's heartbeat lists it (Resign);
//   - a member comes back: its node connects;
//   - a request to quiesce was lost: a follower that is awake and hears nothing asks the leader to wake, and
//     each idle replica wakes by itself from time to time, leaders before their followers.
//
// These events come for thousands of groups at once, so their wake-ups and elections wait for a slot.
// Any other message, proposal, read or event wakes the replica at once. An unreachable leader that has woken
// steps down (CheckQuorum), and its followers elect another.
//
// Without idle groups, 3,000 partitions take 13 % of a core for heartbeats and ticks, and with them 3 to 4 %. The
// metadata group is never idle. In clusters of hundreds of nodes, the node heartbeats will be the larger part.
type Activity struct {
	roster    *Roster
	followers *Followers
	throttle  tickThrottle

	idle bool
	// wakeDue: the replica is idle, and wakes when it gets a slot.
	wakeDue bool
	// quietTicks counts a leader's ticks since the last activity other than heartbeats.
	quietTicks int
	// answered are the members that have answered since the last proposal or read, or since this leader woke.
	answered []uint64
	// request is the leader's request to quiesce. A follower obeys after it has applied everything. Any other item from
	// the leader cancels it.
	request quiesceRequest
	// haltedTicks counts a halted follower's ticks since it heard its leader.
	haltedTicks int
	// recheckAt is when the replica wakes by itself. timerArmed: RecheckTimerFired will be called.
	recheckAt  time.Time
	timerArmed bool
}

type quiesceRequest struct {
	pending bool
	node    ident.NodeID
	from    ident.ReplicaID
	term    ident.Term
	last    ident.Index
	epoch   uint64
}

// NewActivity returns that of a replica that is awake.
func NewActivity(roster *Roster, followers *Followers) *Activity {
	return &Activity{roster: roster, followers: followers}
}

// IsIdle reports whether the replica is idle.
func (a *Activity) IsIdle() bool { return a.idle }

// WakeIsDue reports whether the replica is idle, and must call WakeToCheck when it has a slot.
func (a *Activity) WakeIsDue() bool { return a.wakeDue }

// NoteLocalWork records events of this node. withRequests means that proposals or reads are among them.
func (a *Activity) NoteLocalWork(withRequests bool) {
	a.quietTicks = 0
	if withRequests {
		a.answered = a.answered[:0]
	}
}

// NoteItem takes every item that a replica receives while it is awake, except resignations.
func (a *Activity) NoteItem(st etcdraft.State, it *raftwire.Item) {
	if uint64(it.From) == st.Lead {
		a.haltedTicks = 0
		a.request = quiesceRequest{}
		a.throttle = tickThrottle{}
	}

	switch it.Kind {
	case raftwire.KindMessage:
		a.noteMessage(st, it.Message)
		return
	case raftwire.KindQuiesce:
		a.request = quiesceRequest{
			pending: true, node: it.Source.Node, from: it.From, term: it.Term, last: it.Index, epoch: it.Epoch,
		}
	case raftwire.KindStatus:
		if it.Code == raftwire.WakeRequest {
			return // a leader whose ticks are rare would never become idle
		}
	case raftwire.KindOffer:
	}
	a.quietTicks = 0
}

func (a *Activity) noteMessage(st etcdraft.State, m *pb.Message) {
	typ := m.GetType()
	ofRead := len(m.GetContext()) > 0

	isAnswer := typ == pb.MsgHeartbeatResp || (typ == pb.MsgAppResp && !m.GetReject())
	toThisLeader := st.IsLeader() && m.GetTerm() == uint64(st.Term)
	if !ofRead && isAnswer && toThisLeader && !slices.Contains(a.answered, m.GetFrom()) {
		a.answered = append(a.answered, m.GetFrom())
	}

	if typ != pb.MsgHeartbeat && (typ != pb.MsgHeartbeatResp || ofRead) {
		a.quietTicks = 0
	}
}

// NoteEvent takes a change of a peer. An idle replica is due to wake only if the change concerns its group (rule B5).
// readersAway says that a node is away to which this leader has sent clients.
func (a *Activity) NoteEvent(st etcdraft.State, ev Event, readersAway bool) {
	var concerned bool
	if st.IsLeader() {
		concerned = a.concernsLeader(ev, readersAway)
	} else {
		concerned = a.noteLeadersNode(st, ev)
	}
	a.wakeDue = a.wakeDue || (concerned && a.idle)
}

func (a *Activity) concernsLeader(ev Event, readersAway bool) bool {
	r := a.roster
	switch ev.Change {
	case NodeConnected:
		isBack := func(m etcdraft.Member) bool { return m.Node == ev.Node && r.IsPresent(uint64(m.Replica)) }
		return slices.ContainsFunc(r.membership.Members(), isBack) || !r.isMajority(r.MayAnswer)
	case NodeDisconnected, NodeSilent:
		return !r.isMajority(r.MayAnswer) || readersAway
	case EpochChanged:
	}
	return false
}

// noteLeadersNode reports whether a follower must find out if its leader still leads.
func (a *Activity) noteLeadersNode(st etcdraft.State, ev Event) bool {
	if st.Lead == raft.None || a.roster.NodeOf(st.Lead) != ev.Node {
		return false
	}

	if ev.Change == NodeSilent {
		a.throttle.leaderSuspected = a.idle || a.throttle.unheardTicks > lateAfter
		return false
	}
	a.throttle.mayHaveMissedStepDown = true
	return true
}

// NoteRoleChange takes a change of the replica's role or of its leader.
func (a *Activity) NoteRoleChange() { a.throttle = tickThrottle{} }

// NoteLeadershipLost forgets who has answered.
func (a *Activity) NoteLeadershipLost() { a.answered = nil }

// ItemWakes reports whether an idle replica must wake for an item. It need not for an answer to an earlier heartbeat,
// for its leader's request to quiesce, and for a resignation, which is mostly that of an earlier leader.
func ItemWakes(st etcdraft.State, it *raftwire.Item) bool {
	switch it.Kind {
	case raftwire.KindMessage:
		m := it.Message
		return !st.IsLeader() || m.GetType() != pb.MsgHeartbeatResp || m.GetTerm() != uint64(st.Term) ||
			len(m.GetContext()) > 0
	case raftwire.KindQuiesce:
		return st.Lead != uint64(it.From) || it.Term != st.Term || it.Index != st.Last
	case raftwire.KindStatus:
		return it.Code != raftwire.LeaderResigned
	case raftwire.KindOffer:
	}
	return true
}

// Wake makes an idle replica take part again. It returns false if it was awake.
func (a *Activity) Wake() bool {
	if !a.idle {
		return false
	}

	a.idle = false
	a.wakeDue = false
	a.quietTicks = 0
	a.answered = a.answered[:0]
	a.request = quiesceRequest{}
	a.followers.expireAcks()
	return true
}

// WakeToCheck is Wake for a replica that only finds out whether its group is still as it was. Its leader may quiesce
// again at the next tick, because it was idle all the time.
func (a *Activity) WakeToCheck() bool {
	woke := a.Wake()
	a.quietTicks = IdleAfter - 1
	return woke
}

// Close records that the replica has ended, and so is not idle.
func (a *Activity) Close() { a.idle = false }

// LeaderIsQuiet counts ticks of a leader that is awake, and reports whether there was no activity for long enough.
func (a *Activity) LeaderIsQuiet(ticks int) bool {
	a.quietTicks += ticks
	return a.quietTicks >= IdleAfter
}

// FollowersAreCurrent reports whether every member on a connected node is in contact and has the log up to last, and
// those members are a majority.
func (a *Activity) FollowersAreCurrent(rn *raft.RawNode, last ident.Index) bool {
	r := a.roster
	voters, all := 0, true
	rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if !r.isSelf(id) {
			node := r.NodeOf(id)
			if node != 0 && !r.IsPresent(id) {
				return // the group wakes when the node connects
			}
			all = all && node != 0 && r.monitor.contacts.epochOf(node) != 0 && a.isCurrent(id, &pr, last)
		}
		if r.membership.IsVoter(id) {
			voters++
		}
	})
	return all && voters > len(r.membership.Conf().GetVoters())/2
}

// isCurrent reports whether a follower has the whole log and its state, and has answered since the last activity.
func (a *Activity) isCurrent(id uint64, pr *tracker.Progress, last ident.Index) bool {
	if pr.Match != uint64(last) || pr.State != tracker.StateReplicate || a.followers.IsCorrupt(ident.ReplicaID(id)) {
		return false
	}

	heard := pr.RecentActive || a.followers.ackedRecently(id)
	_, stateless := a.followers.lacksState(ident.ReplicaID(id))
	return heard && !stateless && slices.Contains(a.answered, id)
}

// QuiesceRequest returns the last index of the leader that has asked this follower to quiesce, if one has.
func (a *Activity) QuiesceRequest() (last ident.Index, pending bool) {
	return a.request.last, a.request.pending
}

// KeepRequestIfValid reports whether the request to quiesce comes from this follower's leader, which is in contact, and
// whether the follower has the same log and is willing. Otherwise the request is dropped without an answer: the replica
// stays awake, hears nothing, and asks the leader to wake.
func (a *Activity) KeepRequestIfValid(st etcdraft.State, willing bool) bool {
	q := &a.request
	sameLog := st.IsFollower() && st.Lead == uint64(q.from) && q.term == st.Term && q.last == st.Last
	if willing && sameLog && a.roster.monitor.contacts.knowsAllSince(q.node, q.epoch) &&
		a.roster.NodeOf(st.Lead) == q.node {
		return true
	}

	*q = quiesceRequest{}
	return false
}

// GoIdle makes the replica idle. It is due to wake by itself after RecheckLeader or RecheckFollower, or later if its
// node has many replicas, but at the latest at notAfter unless that is zero.
func (a *Activity) GoIdle(st etcdraft.State, replicas int, notAfter time.Time) {
	a.idle = true
	a.wakeDue = false
	a.request = quiesceRequest{}
	a.throttle = tickThrottle{}

	recheck := RecheckFollower
	if st.IsLeader() {
		recheck = RecheckLeader
	}
	recheck = max(recheck, recheck/recheckReplicas*time.Duration(replicas))
	a.recheckAt = time.Now().Add(sched.Jitter(recheck, a.roster.self))
	if !notAfter.IsZero() && notAfter.Before(a.recheckAt) {
		a.recheckAt = notAfter
	}
}

// ArmRecheckTimer returns the time after which the caller must call RecheckTimerFired. It returns false if a timer runs
// already. So a replica has one, however often it becomes idle.
func (a *Activity) ArmRecheckTimer() (time.Duration, bool) {
	if a.timerArmed {
		return 0, false
	}
	a.timerArmed = true
	return max(time.Until(a.recheckAt), time.Millisecond), true
}

// RecheckTimerFired makes an idle replica due to wake, unless the timer was that of an earlier idle period.
func (a *Activity) RecheckTimerFired() {
	a.timerArmed = false
	if a.idle && !time.Now().Before(a.recheckAt) {
		a.wakeDue = true
	}
}
