package sched

import (
	"container/list"
	"sync"
)

// Urgency orders the replicas that wait for a slot (rule B2).
type Urgency uint8

// The urgencies, from the highest to the lowest.
const (
	// ForClients is for any work in a group that clients use or wait for. SecondForClients is its SecondChoice.
	ForClients Urgency = iota
	SecondForClients
	// FirstChoice is for a hand-over, and for the election of the voter that should lead.
	FirstChoice
	// SecondChoice is for the election of another voter. The last one that came goes first: the node of the first
	// choice works through the same groups from the front, and two candidates at once would split the votes.
	SecondChoice
	// Routine is for wake-ups, and for elections that have failed several times.
	Routine
	urgencies
)

// Slots bounds the elections, hand-overs and wake-ups that a node has under way (rule B1). Each replica waits at most
// once, so the number of replicas bounds the queues.
type Slots struct {
	size int

	mu      sync.Mutex
	held    int
	waiting [urgencies]list.List // of *SlotClaim
}

// NewSlots returns size slots. Work for clients may use half as many again.
func NewSlots(size int) *Slots { return &Slots{size: size} }

// SlotClaim is the place of one replica in Slots.
type SlotClaim struct {
	slots   *Slots
	granted func()

	// Slots.mu guards these.
	held    bool
	queued  *list.Element
	urgency Urgency
}

// NewClaim returns the claim of one replica. granted is called when a wait ends. It must not block or use the slots.
func (s *Slots) NewClaim(granted func()) *SlotClaim { return &SlotClaim{slots: s, granted: granted} }

// admitsLocked reports whether work of this urgency may begin. Less urgent work leaves slots free, because it may keep
// its own for seconds.
func (s *Slots) admitsLocked(u Urgency) bool {
	half := (s.size + 1) / 2
	switch u {
	case ForClients, SecondForClients:
		return s.held < s.size+half
	case FirstChoice:
		return s.held < s.size
	case SecondChoice, Routine, urgencies:
	}
	return s.held < half
}

// Take reports whether the replica has a slot. If not, it waits for one.
func (c *SlotClaim) Take(u Urgency) bool {
	s := c.slots
	s.mu.Lock()
	defer s.mu.Unlock()

	// A claim that waits keeps its place, unless its work has become more urgent.
	if c.held || (c.queued != nil && c.urgency <= u) {
		return c.held
	}
	c.dequeueLocked()
	c.urgency = u

	switch {
	case s.admitsLocked(u):
		c.held = true
		s.held++
	case u == SecondChoice, u == SecondForClients:
		c.queued = s.waiting[u].PushFront(c)
	default:
		c.queued = s.waiting[u].PushBack(c)
	}
	return c.held
}

func (c *SlotClaim) dequeueLocked() {
	if c.queued != nil {
		c.slots.waiting[c.urgency].Remove(c.queued)
		c.queued = nil
	}
}

// Release ends the replica's wait, or passes its slot on.
func (c *SlotClaim) Release() {
	s := c.slots
	s.mu.Lock()
	defer s.mu.Unlock()

	c.dequeueLocked()
	if !c.held {
		return
	}
	c.held = false
	s.held--

	for u := range urgencies {
		if first := s.waiting[u].Front(); first != nil && s.admitsLocked(u) {
			next := first.Value.(*SlotClaim)
			next.dequeueLocked()
			next.held = true
			s.held++
			next.granted()
			return
		}
	}
}

// Count returns the number of replicas that have a slot, and of those that wait for one.
func (s *Slots) Count() (running, waiting int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for u := range urgencies {
		waiting += s.waiting[u].Len()
	}
	return s.held, waiting
}
