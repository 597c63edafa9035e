package raftgroup

import (
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

// contacts records this node's contact with its connected peers: whether they hear it and it hears them, now. Idle
// groups (idleState) rely on it, because they send nothing themselves.
//
// Every heartbeat interval each node sends each connected peer a node heartbeat: its own epoch, and the epoch that it
// last heard from the peer, 0 if it heard none within silence. A peer is in contact while it is connected, was heard
// within silence, and its node heartbeats show that it hears this node. Releases before 0.4 ignore node heartbeats and
// send none, so groups become idle only after the last node is upgraded.
//
// Two events always wake every group with a member on the peer: contact that
// ends, and an epoch that changes. Both are recorded here before the wakes are posted. So a replica that reads
// here that there is contact and becomes idle gets the wake afterwards.
type contacts struct {
	mu sync.RWMutex
	// epoch is this node's. It differs after every start, and is raised when a leader whose followers are idle loses
	// its leadership: they learn that from the next node heartbeat, even if all other messages were lost.
	epoch uint64
	peers map[ident.NodeID]*contact
	// checked is when check last ran.
	checked time.Time
}

// contact is one connected peer.
type contact struct {
	heard time.Time // the last node heartbeat
	epoch uint64    // the peer's, 0: no node heartbeat yet
	hears bool      // the peer hears this node
	full  time.Time // when the peer last said that it refuses records
	// inContact: there was contact at the last check, everInContact: at any. Only check sets them.
	inContact, everInContact bool
}

func newContacts() *contacts {
	return &contacts{epoch: uint64(time.Now().UnixNano()), peers: make(map[ident.NodeID]*contact)}
}

// connect begins a contact. An earlier one is forgotten.
func (c *contacts) connect(node ident.NodeID) {
	c.mu.Lock()
	c.peers[node] = &contact{}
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

// isCurrent reports whether check has run within silence. Otherwise this process stood still, and the contacts may have
// ended meanwhile.
func (c *contacts) isCurrent(silence time.Duration) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return time.Since(c.checked) < silence
}

// isSilent reports whether a connected peer was in contact and is not any more. It returns false for a peer that never
// was, or not since this process stood still: such a peer may be one that sends no node heartbeats.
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
		p.full = time.Now()
	}
}

// isFull reports whether a connected peer said within the time lately that it refuses records.
func (c *contacts) isFull(node ident.NodeID, lately time.Duration) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p := c.peers[node]
	return p != nil && !p.full.IsZero() && time.Since(p.full) < lately
}

func (c *contacts) ownEpoch() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.epoch
}

func (c *contacts) raiseEpoch() {
	c.mu.Lock()
	c.epoch++
	c.mu.Unlock()
}

// onHeartbeat records a node heartbeat. It reports whether the peer's epoch changed.
func (c *contacts) onHeartbeat(node ident.NodeID, epoch, echo uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[node]
	if p == nil {
		return false // a node heartbeat from before the connection, or after it
	}
	changed := p.epoch != 0 && p.epoch != epoch
	p.heard, p.epoch, p.hears = time.Now(), epoch, echo != 0
	return changed
}

// nodeHeartbeat is the heartbeat that this node sends to a peer.
type nodeHeartbeat struct {
	node        ident.NodeID
	epoch, echo uint64
}

// check updates every peer. It returns the node heartbeats to send and the peers with which contact has ended. If the
// time between two checks is as long as silence, this process stood still: then nothing is known of any peer.
func (c *contacts) check(now time.Time, silence time.Duration) (heartbeats []nodeHeartbeat, lost []ident.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	stood := !c.checked.IsZero() && now.Sub(c.checked) >= silence
	c.checked = now
	for node, p := range c.peers {
		if stood {
			p.heard, p.hears, p.everInContact = time.Time{}, false, false
		}
		lately := p.epoch != 0 && now.Sub(p.heard) < silence
		b := nodeHeartbeat{node: node, epoch: c.epoch}
		if lately {
			b.echo = p.epoch
		}
		heartbeats = append(heartbeats, b)
		good := lately && p.hears
		if p.inContact && !good {
			lost = append(lost, node)
		}
		p.inContact, p.everInContact = good, p.everInContact || good
	}
	slices.SortFunc(heartbeats, func(a, b nodeHeartbeat) int { return int(a.node) - int(b.node) })
	slices.Sort(lost)
	return heartbeats, lost
}
