package traffic

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// table has the clients of a node. Its methods need mu.
type table struct {
	mu      sync.Mutex
	clients map[name]*client
	// similar counts the clients of each pattern, and ofSource those of each user at an address.
	similar, ofSource map[name]int
	// closed has each *client without a connection, and unnamed each *connection without a client, the oldest first.
	closed, unnamed list.List
	// borrowed is the part of sharedTopics that clients use. It needs no lock.
	borrowed atomic.Int64
}

// attach adds a connection to the client that counts for a name.
func (t *table) attach(n name, busy bool, now time.Duration) *client {
	t.expire(now)
	if t.clients[n] == nil {
		n = t.shorten(n, busy)
	}
	if t.clients[n] == nil && !t.makeRoom() {
		n = name{User: wildcard, Address: wildcard, ClientID: wildcard, Pattern: true}
	}
	c := t.clients[n]
	if c == nil {
		c = &client{name: n, borrowed: &t.borrowed}
		t.clients[n] = c
		t.similar[patternOf(n)]++
		t.ofSource[sourceOf(n)]++
	}
	if c.inClosed != nil {
		t.closed.Remove(c.inClosed)
		c.inClosed = nil
	}
	c.connections.Add(1)
	return c
}

// shorten returns a new name itself, or a pattern if too many clients are like it.
func (t *table) shorten(n name, busy bool) name {
	pattern, source := patternOf(n), sourceOf(n)
	switch {
	case busy && t.ofSource[source] < maxBusyOfSource:
		return n
	case t.clients[pattern] != nil:
		return pattern
	case t.ofSource[source] >= maxOfSource:
		return source
	case t.similar[pattern] >= maxOfPattern:
		return pattern
	}
	return n
}

// detach takes a connection from a client.
func (t *table) detach(c *client, now time.Duration) {
	if c.connections.Add(-1) == 0 {
		c.inClosed, c.closedAt = t.closed.PushBack(c), now
	}
}

// makeRoom reports whether another client fits. It may remove one without a connection.
func (t *table) makeRoom() bool {
	if len(t.clients) < maxClients {
		return true
	}
	oldest := t.closed.Front()
	if oldest != nil {
		t.remove(oldest.Value.(*client))
	}
	return oldest != nil
}

func (t *table) expire(now time.Duration) {
	for t.closed.Len() > 0 {
		oldest := t.closed.Front().Value.(*client)
		if now-oldest.closedAt < keepClosed {
			return
		}
		t.remove(oldest)
	}
}

func (t *table) remove(c *client) {
	t.closed.Remove(c.inClosed)
	delete(t.clients, c.name)
	decrement(t.similar, patternOf(c.name))
	decrement(t.ofSource, sourceOf(c.name))
	c.release()
}

func decrement(counts map[name]int, n name) {
	counts[n]--
	if counts[n] == 0 {
		delete(counts, n)
	}
}
