package liveness

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
)

// contacts records this node's contact with its connected peers: whether they hear it and it hears them, now. Idle
// groups (Activity) rely on it, because they send nothing themselves.
//
// Every heartbeat interval each node sends each connected peer a node heartbeat: its own epoch, and the epoch that it
// last heard from the peer, 0 if it heard none within silence. A peer is in contact while it is connected, was heard
// within silence, and its node heartbeats show that it hears this node.
//
// When leaderships have ended on a node, its next heartbeat lists them, has a higher epoch, and names the epoch before.
// A peer that knows that one has missed nothing.
//
// Two events go to every replica: contact that ends, and an epoch that changes without a list. Both are recorded here
// before they are posted. So a replica that reads here that there is contact and becomes idle gets the event
// afterwards.
type contacts struct {
	mu sync.RWMutex
	// epoch is this node's. It differs after every start.
	epoch uint64
	peers map[ident.NodeID]*contact
	// updatedAt is when update last ran.
	updatedAt time.Time
	// anyFull spares each append the lock while no peer's disk is full. It is written with mu held.
	anyFull atomic.Bool
}

// contact is one connected peer.
type contact struct {
	dirID ident.DirectoryID
	// heardAt is the time of the last node heartbeat, echoedAt that of the last one which showed that the peer hears
	// this node. hearsUs: these are the same heartbeat.
	heardAt, echoedAt time.Time
	hearsUs           bool
	// epoch is the peer's, 0: no node heartbeat yet. No list of resignations was missed from completeSince on.
	epoch, completeSince uint64
	// listsResignations: the peer sends such lists. resigned is the next list for the peer.
	listsResignations bool
	resigned          []resignation
	fullAt            time.Time // when the peer last said that it refuses records
	// inContact: there was contact at the last update, everInContact: at any. certain: that needed no grace. Only
	// update sets them.
	inContact, everInContact, certain bool
}

// resignation tells a follower that the leadership of a term has ended.
type resignation struct {
	group    ident.RaftGroupID
	from, to ident.ReplicaID
	term     ident.Term
}

func newContacts() *contacts {
	return &contacts{epoch: uint64(time.Now().UnixNano()), peers: make(map[ident.NodeID]*contact)}
}

// connect begins a contact. An earlier one is forgotten.
func (c *contacts) connect(node ident.NodeID, dirID ident.DirectoryID) {
	c.mu.Lock()
	c.peers[node] = &contact{dirID: dirID}
	c.mu.Unlock()
}

// disconnect ends a contact.
func (c *contacts) disconnect(node ident.NodeID) {
	c.mu.Lock()
	delete(c.peers, node)
	c.mu.Unlock()
}

// isConnected reports whether a peer is connected.
func (c *contacts) isConnected(node ident.NodeID) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.peers[node] != nil
}

// epochOf returns the epoch of a peer that is in contact, 0 for any other.
func (c *contacts) epochOf(node ident.NodeID) uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if p := c.peers[node]; p != nil && p.inContact {
		return p.epoch
	}
	return 0
}

// hasDirectory reports whether a peer is connected with this data directory. The zero id stands for any.
func (c *contacts) hasDirectory(node ident.NodeID, dirID ident.DirectoryID) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.peers[node]
	return p != nil && (dirID.IsZero() || p.dirID == dirID)
}

// knowsAllSince reports whether a peer is in contact, and none of its resignations after an epoch was missed.
func (c *contacts) knowsAllSince(node ident.NodeID, epoch uint64) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.peers[node]
	return p != nil && p.inContact && p.completeSince <= epoch && epoch <= p.epoch
}

// listsResignations reports whether a peer is in contact, and lists the leaderships that end there.
func (c *contacts) listsResignations(node ident.NodeID) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.peers[node]
	return p != nil && p.inContact && p.listsResignations
}

// isCertain reports whether a member is in contact without grace. If update has not run within silence, this process
// stood still, and the contact may have ended meanwhile.
func (c *contacts) isCertain(m etcdraft.Member, silence time.Duration) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.peers[m.Node]
	return p != nil && p.dirID == m.DirectoryID && p.certain && time.Since(c.updatedAt) < silence
}

// isSilent reports whether a connected peer was in contact and is not any more. It returns false for a peer that never
// was: such a peer may be one that sends no node heartbeats.
func (c *contacts) isSilent(node ident.NodeID) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.peers[node]
	return p != nil && p.everInContact && !p.inContact
}

// onFull records that a peer refuses records, because its disk is full. The peer repeats it at each tick.
func (c *contacts) onFull(node ident.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[node]; p != nil {
		p.fullAt = time.Now()
		c.anyFull.Store(true)
	}
}

// isFull reports whether a connected peer said within the time lately that it refuses records.
func (c *contacts) isFull(node ident.NodeID, lately time.Duration) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.peers[node]
	return p != nil && !p.fullAt.IsZero() && time.Since(p.fullAt) < lately
}

func (c *contacts) ownEpoch() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.epoch
}

// resign adds to the next list for a peer. One that is not connected has forgotten the leaders on this node.
func (c *contacts) resign(node ident.NodeID, r resignation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[node]; p != nil {
		p.resigned = append(p.resigned, r)
	}
}

// onList records that a peer has listed all its resignations between two epochs.
func (c *contacts) onList(node ident.NodeID, before, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[node]; p != nil {
		p.listsResignations = true
		if p.epoch == before {
			p.epoch = epoch
		}
	}
}

// onHeartbeat records a node heartbeat. It reports whether the peer's epoch changed without a list.
func (c *contacts) onHeartbeat(node ident.NodeID, epoch, echo uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[node]
	if p == nil {
		return false // a node heartbeat from before the connection, or after it
	}

	changed := p.epoch != 0 && p.epoch != epoch
	if p.epoch != epoch {
		p.completeSince = epoch
	}

	p.heardAt = time.Now()
	p.epoch = epoch
	p.hearsUs = echo != 0
	if p.hearsUs {
		p.echoedAt = p.heardAt
	}
	return changed
}

// nodeHeartbeat is the heartbeat that this node sends to a peer.
type nodeHeartbeat struct {
	node                ident.NodeID
	before, epoch, echo uint64
	resigned            []resignation
}

// update judges every peer. It returns the node heartbeats to send and the peers with which contact has ended.
//
// A late node gives its peers the time grace on top of silence (rule B6). If the time between two updates is as long as
// silence, this process stood still, and that time does not count at all.
func (c *contacts) update(
	now time.Time, silence, grace time.Duration,
) (heartbeats []nodeHeartbeat, lost []ident.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	stoodStill := !c.updatedAt.IsZero() && now.Sub(c.updatedAt) >= silence
	c.updatedAt = now

	// All peers see the same epoch, also those whose list is empty.
	before := c.epoch
	anyFull := false
	for _, p := range c.peers {
		if len(p.resigned) > 0 {
			c.epoch = before + 1
		}
		anyFull = anyFull || now.Sub(p.fullAt) < silence
	}
	c.anyFull.Store(anyFull)

	for node, p := range c.peers {
		if stoodStill && p.inContact {
			p.heardAt = now
			p.echoedAt = now
			p.hearsUs = false
		}
		heardLately := p.epoch != 0 && now.Sub(p.heardAt) < silence+grace

		b := nodeHeartbeat{node: node, before: before, epoch: c.epoch, resigned: p.resigned}
		p.resigned = nil
		if heardLately {
			b.echo = p.epoch
		}
		heartbeats = append(heartbeats, b)

		p.certain = !stoodStill && p.hearsUs && now.Sub(p.heardAt) < silence

		// A peer may not hear this node only because this node is late. That keeps a contact, but begins none.
		mayHearUs := p.hearsUs || now.Sub(p.echoedAt) < grace
		inContact := heardLately && mayHearUs && (p.inContact || p.hearsUs)
		if p.inContact && !inContact {
			lost = append(lost, node)
		}
		p.inContact = inContact
		p.everInContact = p.everInContact || inContact
	}

	slices.SortFunc(heartbeats, func(a, b nodeHeartbeat) int { return int(a.node) - int(b.node) })
	slices.Sort(lost)
	return heartbeats, lost
}
