package raftgroup

import (
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
)

// idleState is the replica's part in an idle group: its replicas are not ticked and send nothing (correctness rule 30).
// quiesce.go has the steps.
//
// The leader decides that the group is idle when these hold:
//
//   - for idleAfter ticks there was no activity but heartbeats;
//   - every entry is committed and applied;
//   - every member on a connected node holds the whole log, is in contact and has answered since the last
//     activity. Those members are a majority. A member whose node has another data directory now is not among them;
//   - no membership change, leadership transfer, read, snapshot or pin is under way;
//   - no node to which the leader has sent clients is away (recallReaders).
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
//   - the leader alone ends, by quarantine, a lost election or removal: its node's heartbeat lists it (resign);
//   - a member comes back: its node connects;
//   - a request to quiesce was lost: a follower that is awake and hears nothing asks the leader to wake, and
//     each idle replica wakes by itself from time to time, leaders before their followers.
//
// These events come for thousands of groups at once, so their wake-ups and elections wait for a slot (recovery.go).
// Any other message, proposal, read or event wakes the replica at once. A cut off leader that has woken
// steps down (CheckQuorum), and its followers elect another.
//
// Without idle groups, 3,000 partitions took 13 % of a core for heartbeats and ticks, now 3 to 4 %. The metadata group
// is never idle. In clusters of hundreds of nodes, the node heartbeats (contacts) will be the larger part.
type idleState struct {
	on bool
	// ticks counts a leader's ticks since the last activity other than heartbeats.
	ticks int
	// answered are the members that have answered since the last proposal or read, or since this leader woke.
	answered []uint64
	// request is the leader's request to quiesce. A follower obeys after it has applied everything. Any other
	// item from the leader cancels it. Its kind is 0 if there is none.
	request raftwire.Item
	// wakeDue: the replica is idle, and wakes when it gets a slot.
	wakeDue bool
	// ticksWithoutLeader counts a halted follower's ticks since it heard its leader (tickRaft).
	ticksWithoutLeader int
	// armed: a timer will set flagRecheck. recheckAt is when the replica wakes by itself.
	armed     bool
	recheckAt time.Time
}

// nodeEvent is a change of a peer. Every replica gets it.
type nodeEvent struct {
	node ident.NodeID
	what nodeChange
}

type nodeChange uint8

const (
	nodeConnected nodeChange = iota
	nodeLost                 // its connection has ended
	nodeSilent               // the contact has ended
	epochChanged             // leaderships have ended there, and it is not known which
)

const (
	// idleAfter is the number of ticks without activity after which a leader may quiesce: two, so that one whole
	// interval was idle.
	idleAfter = 2
	// askLeaderAfter is the number of ticks after which a follower asks a leader that it does not hear to wake. It must
	// be less than the ticks of an election timeout to be useful.
	askLeaderAfter = 5
	// recheckLeader and recheckFollower bound the cost of a lost message or of a mistake: an idle replica wakes
	// by itself after that time. Inequality: leaders come first, with room for jitter, so the followers of a
	// healthy group never reach theirs.
	recheckLeader   = 30 * time.Second
	recheckFollower = 75 * time.Second
	// recheckReplicas is the number of replicas on a node above which these times grow in proportion. So the cost of
	// an idle node has a bound.
	recheckReplicas = 2000
)
