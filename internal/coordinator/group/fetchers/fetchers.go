// Package fetchers remembers where the connections of a node have recently fetched. This tells where a consumer began
// in a partition in which its group has committed nothing.
//
// A Fetch request names no group. So a fetch is matched by its client id, its host and its time: a consumer asks for
// its committed offsets just before it first fetches.
package fetchers

import (
	"hash/fnv"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
)

const (
	// Memory is the time for which a fetch is remembered.
	Memory = 2 * time.Minute
	// maxPositions bounds the positions of all connections, about 30 MB. A connection counts for connCost more.
	maxPositions, connCost = 250_000, 4
)

// Client has the hashes of a client id and a host. They are the same on all nodes.
type Client struct {
	ID   uint64 `json:"id"`
	Host uint64 `json:"host"`
}

// ClientOf returns the Client with a client id and a host.
func ClientOf(id, host string) Client { return Client{Hash(id), Hash(host)} }

// Hash stands in for a name whose length a client chooses.
func Hash(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return h.Sum64()
}

// Table has the positions of a node's connections.
type Table struct {
	// All times count from began.
	began time.Time
	// conns has each *Conn with positions as a key.
	conns sync.Map
	size  atomic.Int64
	// completeAt is the time from which no position is missing for lack of room.
	completeAt atomic.Int64
}

// NewTable returns an empty Table.
func NewTable() *Table { return &Table{began: time.Now()} }

// position has the lowest and the last fetch offset of a connection in a partition, with their times.
type position struct {
	first, last     int64
	firstAt, lastAt time.Duration
}

// Conn has the positions of one connection. It needs no closing. Connections share no lock.
type Conn struct {
	table  *Table
	client Client

	mu sync.Mutex
	of map[ident.RaftGroupID]*position
}

// Open returns the Conn for a new connection.
func (t *Table) Open(client Client) *Conn { return &Conn{table: t, client: client} }

// Note notes a request with n partitions. part returns a negative offset for one that was not served.
func (c *Conn) Note(n int, part func(i int) (_ ident.RaftGroupID, offset int64)) {
	now := time.Since(c.table.began)
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range n {
		partition, offset := part(i)
		switch p := c.of[partition]; {
		case offset < 0:
		case p == nil:
			c.add(partition, offset, now)
		case offset < p.first:
			*p = position{offset, offset, now, now}
		default:
			p.last, p.lastAt = offset, now
		}
	}
}

func (c *Conn) add(partition ident.RaftGroupID, offset int64, now time.Duration) {
	t := c.table
	if t.size.Load() >= maxPositions {
		t.completeAt.Store(int64(now + Memory))
		return
	}

	if c.of == nil {
		c.of = map[ident.RaftGroupID]*position{}
		t.conns.Store(c, nil)
		t.size.Add(connCost)
	}
	c.of[partition] = &position{offset, offset, now, now}
	t.size.Add(1)
}

// locked yields the connections, each with its lock held.
func (t *Table) locked(yield func(*Conn) bool) {
	t.conns.Range(func(key, _ any) bool {
		c := key.(*Conn)
		c.mu.Lock()
		defer c.mu.Unlock()
		return yield(c)
	})
}

// Sweep forgets old positions. Only one goroutine may call it.
func (t *Table) Sweep() {
	now := time.Since(t.began)
	for c := range t.locked {
		before := len(c.of)
		maps.DeleteFunc(c.of, func(_ ident.RaftGroupID, p *position) bool { return now-p.lastAt > Memory })
		t.size.Add(int64(len(c.of) - before))

		switch {
		case len(c.of) == 0:
			c.of = nil
			t.conns.Delete(c)
			t.size.Add(-connCost)
		case len(c.of) < before:
			c.of = maps.Collect(maps.All(c.of)) // a map does not shrink
		}
	}
}
