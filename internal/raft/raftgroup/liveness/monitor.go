package liveness

import (
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// Fitness says how well a node can lead. A lower value is better. Nodes send each other these numbers.
type Fitness uint8

// The levels of Fitness.
const (
	Fit Fitness = iota
	// Maintenance: the node works, and an operator wants its leaderships elsewhere. The controller moves them.
	Maintenance
	// Recovering: the node was degraded a short time ago.
	Recovering
	// Slow: its disk, its network or its process is much slower than those of the others.
	Slow
	// Full: it refuses records, because its disk is full.
	Full
	// Unreachable: clients cannot reach it.
	Unreachable
	// Stalled: it cannot store entries, or cannot exchange them with the others.
	Stalled
)

// Demoted reports whether a node hands all its leaderships to fitter ones at once.
func (f Fitness) Demoted() bool { return f >= Recovering }

// Event is a change of a peer. Every replica gets it.
type Event struct {
	Node   ident.NodeID
	Change Change
}

// Change is the kind of an Event.
type Change uint8

// The changes of a peer.
const (
	NodeConnected    Change = iota
	NodeDisconnected        // its connection has ended
	NodeSilent              // the contact has ended
	EpochChanged            // leaderships have ended there, and it is not known which
)

// Options configure a Monitor.
type Options struct {
	Endpoint *raftwire.Endpoint
	// HeartbeatInterval is the time between two ticks.
	ElectionTimeout, HeartbeatInterval time.Duration
	// RefusesRecords, if set, reports whether this node refuses clients' records because its disk is full.
	RefusesRecords func() bool
	// Fitness, if set, returns how well a node can lead, apart from a full disk.
	Fitness func(ident.NodeID) Fitness
}

// Monitor is a node's knowledge of itself and its peers. It is safe for concurrent use.
type Monitor struct {
	opt      Options
	self     ident.NodeID
	silence  time.Duration
	contacts *contacts
}

// NewMonitor returns a monitor without peers.
func NewMonitor(opt Options) *Monitor {
	return &Monitor{
		opt: opt, self: opt.Endpoint.Node, contacts: newContacts(),
		silence: max(opt.ElectionTimeout-opt.HeartbeatInterval, 3*opt.HeartbeatInterval),
	}
}

// Silence is how long a peer may be silent and still count as in contact. Two lost node heartbeats do not end contact.
// It is one tick shorter than an election timeout, and the followers wait that tick before they stand for election.
func (m *Monitor) Silence() time.Duration { return m.silence }

// Connect begins a contact. An earlier one is forgotten.
func (m *Monitor) Connect(node ident.NodeID, dirID ident.DirectoryID) {
	m.contacts.connect(node, dirID)
}

// Disconnect ends a contact.
func (m *Monitor) Disconnect(node ident.NodeID) { m.contacts.disconnect(node) }

// Tick judges each contact, sends the node heartbeats, and returns the peers with which contact has ended. grace is how
// late this process is (rule B6). Unless vouch is set, the peers get no heartbeat, so that none of their replicas stays
// idle relying on this node.
func (m *Monitor) Tick(now time.Time, grace time.Duration, vouch bool) (lost []ident.NodeID) {
	heartbeats, lost := m.contacts.update(now, m.silence, grace)
	full := m.IsFull(m.self)
	if !vouch && !full {
		return lost
	}

	src := m.opt.Endpoint.Source()
	for _, b := range heartbeats {
		var f raftwire.Builder
		f.Begin(src)
		if vouch {
			appendResignations(&f, b)
			f.Heartbeat(b.epoch, b.echo)
		}
		if full {
			f.DiskFull()
		}
		m.opt.Endpoint.Sender.Send(b.node, transport.Control, f.Take()...) // if it is lost, the next one follows
	}
	return lost
}

func appendResignations(f *raftwire.Builder, b nodeHeartbeat) {
	for _, r := range b.resigned {
		f.Status(r.group, r.from, r.to, r.term, 0, raftwire.LeaderResigned)
	}
	f.Status(0, 0, 0, ident.Term(b.epoch), ident.Index(b.before), raftwire.ResignationsEnd)
}

// HandleStatus takes what a peer says about itself, and ignores other codes. If it returns true, all replicas must be
// told of EpochChanged.
func (m *Monitor) HandleStatus(from ident.NodeID, it *raftwire.Item) (epochChanged bool) {
	switch it.Code {
	case raftwire.NodeHeartbeat:
		return m.contacts.onHeartbeat(from, uint64(it.Term), uint64(it.Index))
	case raftwire.ResignationsEnd:
		m.contacts.onList(from, uint64(it.Index), uint64(it.Term))
	case raftwire.NodeFull:
		m.contacts.onFull(from)
	default:
	}
	return false
}

// Epoch returns this node's epoch, which rises with each list of resignations.
func (m *Monitor) Epoch() uint64 { return m.contacts.ownEpoch() }

// Reachable reports whether a node is this one or connected.
func (m *Monitor) Reachable(node ident.NodeID) bool {
	return node == m.self || m.contacts.isConnected(node)
}

// IsSilent reports whether a connected node was in contact and is not any more.
func (m *Monitor) IsSilent(node ident.NodeID) bool { return m.contacts.isSilent(node) }

// IsCertain reports whether a member's node is in contact with the member's data directory, even without grace.
func (m *Monitor) IsCertain(member etcdraft.Member) bool {
	return m.contacts.isCertain(member, m.silence)
}

// IsFull reports whether a node, this one or a connected one, refuses records because its disk is full.
func (m *Monitor) IsFull(node ident.NodeID) bool {
	if node == m.self {
		return m.opt.RefusesRecords != nil && m.opt.RefusesRecords()
	}
	return m.contacts.isFull(node, m.silence)
}

// HasFullPeer returns false if IsFull does so for all other nodes. It takes no lock.
func (m *Monitor) HasFullPeer() bool { return m.contacts.anyFull.Load() }

// Fitness returns how well a node can lead, as far as this node knows.
func (m *Monitor) Fitness(node ident.NodeID) Fitness {
	f := Fit
	if m.opt.Fitness != nil {
		f = m.opt.Fitness(node)
	}
	if f < Full && m.IsFull(node) {
		return Full
	}
	return f
}

// OwnFitness returns how well this node can lead.
func (m *Monitor) OwnFitness() Fitness { return m.Fitness(m.self) }

// WithPresentFitness returns followers that were listed earlier, or a corrected copy. An idle group does not list them
// again when the Fitness of a node changes.
func (m *Monitor) WithPresentFitness(fs []Follower) []Follower {
	if !slices.ContainsFunc(fs, func(f Follower) bool { return f.Fitness != m.Fitness(f.Node) }) {
		return fs
	}

	fs = slices.Clone(fs)
	for i := range fs {
		fs[i].Fitness = m.Fitness(fs[i].Node)
		fs[i].Full = fs[i].Alive && m.IsFull(fs[i].Node)
	}
	return fs
}
