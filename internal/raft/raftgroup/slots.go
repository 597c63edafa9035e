package raftgroup

import (
	"container/list"
	"sync"
)

// urgency orders the replicas that wait for a slot (rule B2).
type urgency uint8

const (
	// forClients is for any work in a group that clients use or wait for. secondForClients is its secondChoice.
	forClients urgency = iota
	secondForClients
	// firstChoice is for a hand-over, and for the election of the voter that should lead.
	firstChoice
	// secondChoice is for the election of another voter. The last one that came goes first: the node of the first
	// choice works through the same groups from the front, and two candidates at once would split the votes.
	secondChoice
	// routine is for wake-ups, and for elections that have failed several times.
	routine
	urgencies
)

// slots bounds the elections, hand-overs and wake-ups that a node has under way (rule B1). Each replica waits at most
// once, so the number of replicas bounds the queues.
type slots struct {
	size int // Options.RecoverySlots

	mu      sync.Mutex
	held    int
	waiting [urgencies]list.List // of *mailbox
}

// slotClaim is the place of one replica in slots, whose mutex guards it.
type slotClaim struct {
	held    bool
	waits   *list.Element
	urgency urgency
}

// hasRoom reports whether work of this urgency may begin. Less urgent work leaves slots free, because it may keep its
// own for seconds.
func (s *slots) hasRoom(u urgency) bool {
	half := (s.size + 1) / 2
	switch u {
	case forClients, secondForClients:
		return s.held < s.size+half
	case firstChoice:
		return s.held < s.size
	case secondChoice, routine, urgencies:
	}
	return s.held < half
}

// take reports whether the replica has a slot. If not, it waits for one, and gets flagSlot then.
func (s *slots) take(b *mailbox, u urgency) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &b.claim
	if c.held || c.waits != nil && c.urgency <= u {
		return c.held
	}
	s.leaveQueue(c)
	c.urgency = u
	switch {
	case s.hasRoom(u):
		c.held = true
		s.held++
	case u == secondChoice, u == secondForClients:
		c.waits = s.waiting[u].PushFront(b)
	default:
		c.waits = s.waiting[u].PushBack(b)
	}
	return c.held
}

func (s *slots) leaveQueue(c *slotClaim) {
	if c.waits != nil {
		s.waiting[c.urgency].Remove(c.waits)
		c.waits = nil
	}
}

// release ends the replica's wait, or passes its slot on.
func (s *slots) release(b *mailbox) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaveQueue(&b.claim)
	if !b.claim.held {
		return
	}
	b.claim.held = false
	s.held--
	for u := range urgencies {
		if first := s.waiting[u].Front(); first != nil && s.hasRoom(u) {
			next := first.Value.(*mailbox)
			s.leaveQueue(&next.claim)
			next.claim.held = true
			s.held++
			next.raise(flagSlot)
			return
		}
	}
}

// count returns the figures of Recovery that the slots know.
func (s *slots) count() Recovery {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := Recovery{Running: s.held}
	for u := range urgencies {
		r.Waiting += s.waiting[u].Len()
	}
	return r
}
