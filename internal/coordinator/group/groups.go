package group

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// liveGroups are the consumer groups in the memory of their coordinator. It answers the requests of their members, and
// the other parts ask it what members allow.
type liveGroups struct {
	rebalancing
	sm *StateMachine
	// beforeCommit is Options.BeforeCommit.
	beforeCommit func(CommittedOffset)
	// groups are the classic ones, by id. No id is also in nextGen.
	groups map[string]*liveGroup
	nextGenGroups
}

// nextGenGroups are the next-generation groups in memory, and their common parts.
type nextGenGroups struct {
	cluster  Cluster
	nextGen  map[string]*nextGenGroup // by id
	planTurn chan struct{}            // has one place: for the assignor that runs
	ticking  bool                     // a timer is set
	// ends is Options.Ends.
	ends func([]*metadata.Partition) map[ident.RaftGroupID]int64
	// counted is the part of nodeMembers that belongs to this shard.
	nodeMembers *atomic.Int64
	counted     int
	// confirmedAt is the last time at which this coordinator has led for sure.
	confirmedAt time.Time
	confirming  bool
	connections connections // they outlast a leadership
}

func (c *liveGroups) memberCount() int {
	n := 0
	for _, g := range c.groups {
		n += len(g.members)
	}
	for _, g := range c.nextGen {
		n += len(g.sessions)
	}
	return n
}

// openEmpty brings a consumer group without members into memory. It continues with the stored generation, if there is
// one.
func (c *liveGroups) openEmpty(id string) *liveGroup {
	g := newLiveGroup(id, &c.rebalancing)
	if stored := c.sm.group(id); stored != nil {
		g.generation, g.protocolType = stored.generation(), stored.protocolType()
	}
	c.groups[id] = g
	return g
}

// forgetIfIdle drops a consumer group that no member has ever joined from memory. One
// with a generation stays, because the generation may be newer than the applied one.
func (c *liveGroups) forgetIfIdle(g *liveGroup) {
	if g.state == Empty && len(g.pending) == 0 && g.generation == 0 {
		c.forget(g)
	}
}

// forget drops a consumer group without members from memory. Its timers find that it is Dead.
func (c *liveGroups) forget(g *liveGroup) {
	g.state = Dead
	delete(c.groups, g.id)
}

// delete deletes a consumer group that has no members, and with ifBare no offsets either. If a member joins in the
// meantime, the consumer group stays in memory.
func (c *liveGroups) delete(id string, ifBare bool, done func(code int16)) {
	c.propose(encodeDeleteGroup(c.nowMs(), id, ifBare), func(err error) {
		c.shard.Do(func() {
			if g := c.groups[id]; err == nil && g != nil && g.state == Empty && len(g.pending) == 0 {
				c.forget(g)
			}
			if err == nil && (!ifBare || (c.groups[id] == nil && c.nextGen[id] == nil)) {
				c.events.Forget(id)
			}
		})
		done(codeOf(err))
	})
}

// unchanged reports whether a consumer group has the same members as in an earlier state, and none joins or leaves.
func (c *liveGroups) unchanged(id string, st *state) bool {
	if nextGen := c.nextGen[id]; nextGen != nil {
		return len(nextGen.busy) == 0 && st.group(id).hasMembers() && nextGen.stored() == st.nextGen(id)
	}
	g, meta := c.groups[id], st.meta(id)
	if meta == nil || len(meta.Members) == 0 {
		return g == nil || len(g.members)+len(g.pending) == 0
	}
	return g != nil && g.state == Stable && g.generation == meta.Generation && len(g.pending) == 0
}

// findMember returns a member of the current generation.
func (c *liveGroups) findMember(group, id string, instance *string, generation int32) (*liveGroup, *member, int16) {
	if code := c.refuse(); code != 0 {
		return nil, nil, code
	}
	if group == "" {
		return nil, nil, errInvalidGroup
	}
	g := c.groups[group]
	if g == nil {
		return nil, nil, errUnknownMember
	}
	m, code := g.member(id, instance)
	switch {
	case code != 0:
		return nil, nil, code
	case generation != g.generation:
		return nil, nil, errIllegalGeneration
	}
	return g, m, 0
}

// mayCommit returns the code of the reason why the member may not commit, or 0.
func (c *liveGroups) mayCommit(req *kmsg.OffsetCommitRequest) int16 {
	if len(req.Group) > maxString { // old clients use the empty id
		return errInvalidGroup
	}
	if code := c.refuse(); code != 0 {
		return code
	}
	if nextGen := c.nextGen[req.Group]; nextGen != nil {
		return nextGen.mayCommit(req.MemberID, req.Version >= 9)
	}
	if c.sm.group(req.Group).isShare() {
		return errGroupNotFound
	}
	g := c.groups[req.Group]
	if req.Generation < 0 && (g == nil || len(g.members) == 0) {
		return 0 // an administrator, or a consumer that assigns partitions to itself
	}
	if code := c.memberMayCommit(req.Group, req.MemberID, req.InstanceID, req.Generation); code != 0 {
		return code
	}
	g.restartSession(g.members[req.MemberID], time.Now())
	if g.state == CompletingRebalance {
		return errRebalance // its partitions may belong to another member already
	}
	return 0
}

// memberMayCommit returns the code of the reason why a member may not commit, or 0. For a consumer group that does not
// exist, Kafka returns GROUP_ID_NOT_FOUND to newer clients. But then a Java consumer fails, and after
// ILLEGAL_GENERATION it joins again.
func (c *liveGroups) memberMayCommit(group, id string, instance *string, generation int32) int16 {
	g := c.groups[group]
	switch {
	case g == nil && c.sm.group(group) != nil: // it has no members
		return errUnknownMember
	case g == nil:
		return errIllegalGeneration
	}
	if _, code := g.member(id, instance); code != 0 {
		return code
	}
	if generation != g.generation {
		return errIllegalGeneration
	}
	return 0
}

// mayTxnCommit returns the code of the reason why the client may not commit, or 0. Unlike Commit, it accepts
// clients that name no member, because the older ones never do, and members that wait for their assignment. Apply
// compares the generation again.
func (c *liveGroups) mayTxnCommit(req *kmsg.TxnOffsetCommitRequest) int16 {
	if req.Group == "" || len(req.Group) > maxString {
		return errInvalidGroup
	}
	if code := c.refuse(); code != 0 {
		return code
	}
	g, nextGen := c.groups[req.Group], c.nextGen[req.Group]
	empty := nextGen == nil && (g == nil || len(g.members) == 0)
	switch {
	case c.sm.group(req.Group).isShare():
		return errGroupNotFound
	case req.Generation < 0 && (empty || (req.MemberID == "" && req.InstanceID == nil)):
		return 0
	case nextGen != nil:
		return nextGen.mayCommit(req.MemberID, true)
	}
	return c.memberMayCommit(req.Group, req.MemberID, req.InstanceID, req.Generation)
}

// mayDeleteOffsets returns a function that reports whether a member subscribes to a topic, or the code of the reason
// why no offset can be deleted.
func (c *liveGroups) mayDeleteOffsets(group string) (code int16, subscribed func(topic string) bool) {
	if code := c.refuse(); code != 0 {
		return code, nil
	}
	g, stored := c.groups[group], c.sm.group(group)
	switch nextGen := c.nextGenOf(group, stored); {
	case stored.isShare():
		return errGroupNotFound, nil
	case nextGen != nil:
		return 0, nextGen.Subscribed()
	case stored == nil && group == "": // old clients commit with the empty id, so such a group may exist
		return errInvalidGroup, nil
	case g == nil && stored == nil:
		return errGroupNotFound, nil
	case g == nil || len(g.members) == 0:
		return 0, func(string) bool { return false }
	case g.protocolType != consumerProtocol:
		return errNonEmpty, nil // the topics that its members use are unknown
	}
	var subscriptions [][]byte
	for _, m := range g.members {
		for _, p := range m.protocols {
			subscriptions = append(subscriptions, p.metadata)
		}
	}
	topics, err := topicsOf(subscriptions)
	unreadable := err != nil // the members may subscribe to any topic
	return 0, func(topic string) bool { return unreadable || topics[topic] }
}
