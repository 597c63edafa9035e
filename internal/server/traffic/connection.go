package traffic

import (
	"container/list"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// connection links a socket with its client. It gets that client only after its login. Otherwise each client would
// also be listed without a user.
type connection struct {
	m        *Meter
	identity func() *acl.Client
	openedAt time.Duration

	// Only the reading goroutine uses these. cached is the client for the sender and the id of the last request.
	cached   *client
	sender   *acl.Client
	requests int64

	// These change under the lock of the table. Only the reading goroutine changes id.
	id, library string
	client      *client
	inUnnamed   *list.Element
	early       []int16 // the keys of the requests before it had a client
}

// Observe is wire.Options.Observe.
func (m *Meter) Observe(identity func() *acl.Client) wire.Observer {
	c := &connection{m: m, identity: identity, openedAt: m.now()}
	m.table.mu.Lock()
	defer m.table.mu.Unlock()
	c.inUnnamed = m.table.unnamed.PushBack(c)
	return c
}

// Closed implements wire.Observer.
func (c *connection) Closed() {
	named := c.named()
	c.m.table.mu.Lock()
	defer c.m.table.mu.Unlock()
	c.m.table.detach(named, c.m.now())
}

// clientOf returns the client that counts a request. It returns nil for a request that it has added to early.
func (c *connection) clientOf(r *wire.Request) *client {
	c.requests++
	same := c.cached != nil && c.sender == r.Client() && c.id == r.ClientID
	if same && c.requests != busyRequests {
		return c.cached
	}
	c.m.table.mu.Lock()
	defer c.m.table.mu.Unlock()
	if c.id != r.ClientID {
		c.id, c.requests = r.ClientID, 1
	}
	if v, ok := r.Body.(*kmsg.ApiVersionsRequest); ok && v.ClientSoftwareName != "" {
		c.library = clip(v.ClientSoftwareName + " " + v.ClientSoftwareVersion)
	}
	if c.client == nil && r.BelongsToLogin() && len(c.early) < maxLoginRequests {
		c.early = append(c.early, r.Key)
		return nil
	}
	c.attach(c.requests >= busyRequests)
	c.cached, c.sender = c.client, r.Client()
	return c.cached
}

// named returns the connection's client, and does not wait for a login any longer.
func (c *connection) named() *client {
	c.m.table.mu.Lock()
	defer c.m.table.mu.Unlock()
	if c.client == nil {
		c.attach(false)
	}
	return c.client
}

// attach moves the connection to the client of its present name. It needs the lock of the table.
func (c *connection) attach(busy bool) {
	t, now, old := &c.m.table, c.m.now(), c.client
	c.client = t.attach(nameOf(c.identity(), c.id), busy, now)
	c.client.mu.Lock()
	defer c.client.mu.Unlock()
	if c.library != "" {
		c.client.library = c.library
	}
	if old != nil {
		t.detach(old, now)
		return
	}
	t.unnamed.Remove(c.inUnnamed)
	c.client.advance(now, c.m.metadata.Image())
	c.client.connected(c.openedAt, c.early)
}

// clients returns all clients of the node, also those of connections that have stayed silent.
func (m *Meter) clients() []*client {
	t, now := &m.table, m.now()
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.unnamed.Len() > 0 {
		oldest := t.unnamed.Front().Value.(*connection)
		if now-oldest.openedAt < loginTime {
			break
		}
		oldest.attach(false)
	}
	t.expire(now)
	return slices.Collect(maps.Values(t.clients))
}
