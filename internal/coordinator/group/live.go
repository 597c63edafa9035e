package group

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"time"
)

// State is a consumer group's state, by Kafka's name.
type State string

// States.
const (
	Empty               State = "Empty"
	PreparingRebalance  State = "PreparingRebalance"
	CompletingRebalance State = "CompletingRebalance"
	Stable              State = "Stable"
	Dead                State = "Dead"
)

// liveGroup is a consumer group in the memory of its coordinator.
//
//	Empty ──first join──▶ PreparingRebalance ──all joined, or time is up──▶ CompletingRebalance
//	  ▲                     ▲      ▲                                          │ leader's assignment
//	  └──no member is left──┘      └──join, leave, lost session── Stable ◀────┘ applied
type liveGroup struct {
	*rebalancing
	id           string
	state        State
	generation   int32
	protocolType string
	protocol     string
	leader       string
	members      map[string]*member
	statics      map[string]string    // instance id → member id
	pending      map[string]time.Time // member ids given out with MEMBER_ID_REQUIRED → until when

	joinSeq   uint64    // number of the current join timer; earlier ones are ignored
	initial   bool      // PreparingRebalance of a consumer group that was empty: wait for more members
	grew      bool      // a member came since the last deadline was set
	phaseEnds time.Time // the latest time at which PreparingRebalance or CompletingRebalance may end
	storing   bool      // the assignment of this generation is proposed, not applied
	order     uint64    // the highest member.order

	// rebalanceBegan is when the group last left Stable or Empty.
	rebalanceBegan time.Time

	storingEmpty bool // the generation without members is proposed, not applied
}

// rebalancing is the common part of the rebalances of all consumer groups. They reach nothing else of the Coordinator.
type rebalancing struct {
	*leadership
	initialDelay time.Duration
	// version is the highest Group.Version given. Two proposals may overtake each
	// other; apply keeps the one with the higher version.
	version uint64
}

// member is a member in the memory of its coordinator.
type member struct {
	id           string
	instance     *string
	clientID     string
	clientHost   string
	session      time.Duration
	rebalance    time.Duration
	protocolType string
	protocols    []protocol // in the member's order of preference
	assignment   []byte     // the last one that was stored
	order        uint64
	joinReason   string // the client's own reason in the JoinGroup that has made this value

	deadline time.Time        // the end of its session
	checkAt  time.Time        // when its timer compares the deadline; zero: it has none yet
	join     func(joinResult) // answers its JoinGroup; nil: it does not wait
	sync     func(syncResult) // answers its SyncGroup; nil: it does not wait
	synced   bool             // it has asked for its assignment in this generation
	heard    bool             // it has sent a request to this coordinator
	isNew    bool             // it has not been part of a generation yet
	// connection is closed when the connection of its last JoinGroup ends.
	connection <-chan struct{}
}

type protocol struct {
	name     string
	metadata []byte
}

func newLiveGroup(id string, shared *rebalancing) *liveGroup {
	return &liveGroup{
		rebalancing: shared,
		id:          id,
		state:       Empty,
		members:     map[string]*member{},
		statics:     map[string]string{},
		pending:     map[string]time.Time{},
	}
}

// exists reports whether the consumer group is there for operators, even if nothing of it is stored yet. g may be nil.
func (g *liveGroup) exists() bool { return g != nil && (g.state != Empty || g.storingEmpty) }

// restore returns the live consumer group of a replicated one. The sessions of its members begin now.
func restore(meta *Group, shared *rebalancing, now time.Time) *liveGroup {
	g := newLiveGroup(meta.ID, shared)
	g.generation = meta.Generation
	g.protocolType, g.protocol, g.leader = meta.ProtocolType, meta.Protocol, meta.Leader
	for i := range meta.Members {
		s := &meta.Members[i]
		m := &member{
			id:         s.ID,
			instance:   s.InstanceID,
			clientID:   s.ClientID,
			clientHost: s.ClientHost,
			session:    time.Duration(s.SessionMs) * time.Millisecond,
			// older releases had no bound
			rebalance:    min(time.Duration(s.RebalanceMs)*time.Millisecond, maxRebalance),
			protocolType: meta.ProtocolType,
			protocols:    []protocol{{meta.Protocol, s.Subscription}},
			assignment:   s.Assignment,
			synced:       true,
		}
		g.add(m)
		m.deadline = now.Add(m.session)
		g.setSessionTimer(m)
		g.state = Stable
	}
	if g.state == Stable && g.leader == "" {
		g.prepareRebalance(because("the group had the consumer protocol"))
	}
	return g
}

// replicated returns the part of the consumer group that is stored in the log. Assignments, if not nil, replace those
// of the members.
func (g *liveGroup) replicated(assignments map[string][]byte) *Group {
	g.version++
	meta := &Group{
		ID:           g.id,
		Version:      g.version,
		Generation:   g.generation,
		ProtocolType: g.protocolType,
		Protocol:     g.protocol,
		Leader:       g.leader,
	}
	for _, m := range g.inOrder() {
		a := m.assignment
		if assignments != nil {
			a = assignments[m.id]
		}
		meta.Members = append(meta.Members, Member{
			ID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.clientHost,
			SessionMs: int32(m.session.Milliseconds()), RebalanceMs: int32(m.rebalance.Milliseconds()),
			Subscription: m.metadata(g.protocol), Assignment: a,
		})
	}
	return meta
}

// add adds a member behind all others.
func (g *liveGroup) add(m *member) {
	g.order++
	m.order = g.order
	g.put(m)
}

// put adds a member that has its place in the order.
func (g *liveGroup) put(m *member) {
	g.members[m.id] = m
	if m.instance != nil {
		g.statics[*m.instance] = m.id
	}
}

func (g *liveGroup) remove(m *member) {
	delete(g.members, m.id)
	if m.instance != nil && g.statics[*m.instance] == m.id {
		delete(g.statics, *m.instance)
	}
}

// member finds a member by id, and by instance for a static one.
func (g *liveGroup) member(id string, instance *string) (*member, int16) {
	if instance != nil {
		switch known, ok := g.statics[*instance]; {
		case !ok:
			return nil, errUnknownMember
		case known != id:
			return nil, errFenced
		}
	}
	m := g.members[id]
	if m == nil {
		return nil, errUnknownMember
	}
	return m, 0
}

// inOrder returns the members in the order in which they joined.
func (g *liveGroup) inOrder() []*member {
	ms := slices.AppendSeq(make([]*member, 0, len(g.members)), maps.Values(g.members))
	slices.SortFunc(ms, func(a, b *member) int { return cmp.Compare(a.order, b.order) })
	return ms
}

// rebalanceTimeout returns the longest one that a member asks for.
func (g *liveGroup) rebalanceTimeout() time.Duration {
	d := time.Duration(0)
	for _, m := range g.members {
		d = max(d, m.rebalance)
	}
	return d
}

// allJoined reports whether every member has joined and no announced one is missing.
func (g *liveGroup) allJoined() bool {
	for _, m := range g.members {
		if m.join == nil {
			return false
		}
	}
	return len(g.pending) == 0
}

// supports reports whether a member with these protocols has one in common with all
// members other than except.
func (g *liveGroup) supports(protocolType string, protocols []protocol, except string) bool {
	if protocolType == "" || len(protocols) == 0 {
		return false
	}
	others := 0
	common := map[string]int{}
	for id, m := range g.members {
		if id == except {
			continue
		}
		others++
		for _, p := range m.protocols {
			common[p.name]++
		}
	}
	if others == 0 {
		return true
	}
	if protocolType != g.protocolType {
		return false
	}
	return slices.ContainsFunc(protocols, func(p protocol) bool { return common[p.name] == others })
}

// chooseProtocol returns the protocol that most members prefer, of those that all members
// support. Of two that are equal it returns the lower name.
func (g *liveGroup) chooseProtocol() string {
	common := map[string]int{}
	for _, m := range g.members {
		for _, p := range m.protocols {
			common[p.name]++
		}
	}
	votes := map[string]int{}
	for _, m := range g.members {
		for _, p := range m.protocols {
			if common[p.name] == len(g.members) {
				votes[p.name]++
				break
			}
		}
	}
	best := ""
	for name, n := range votes {
		if best == "" || n > votes[best] || (n == votes[best] && name < best) {
			best = name
		}
	}
	return best
}

// encodable reports whether the strings of the client fit into an entry.
func (m *member) encodable() bool {
	ok := len(m.protocolType) <= maxString && len(m.clientID) <= maxString &&
		(m.instance == nil || len(*m.instance) <= maxString)
	for _, p := range m.protocols {
		ok = ok && len(p.name) <= maxString
	}
	return ok
}

// metadata returns the metadata that the member sent for a protocol.
func (m *member) metadata(name string) []byte {
	for _, p := range m.protocols {
		if p.name == name {
			return p.metadata
		}
	}
	return nil
}

// sameProtocols reports whether the member sends the same protocols as before.
func (m *member) sameProtocols(protocols []protocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b protocol) bool {
		return a.name == b.name && string(a.metadata) == string(b.metadata)
	})
}

// maxIDPrefix bounds the part of a client's id that its member id begins with.
const maxIDPrefix = 255

// newMemberID returns prefix-uuid, as Kafka does: prefix is the client's or the instance's id.
func newMemberID(prefix string) string {
	prefix = prefix[:min(len(prefix), maxIDPrefix)]
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%s-%x-%x-%x-%x-%x", prefix, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
