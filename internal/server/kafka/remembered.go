package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// connMemory is what the handlers remember about a connection. Only its reading goroutine uses it.
type connMemory struct {
	rights    remembered
	referrals referrals
	vain      vainQuestions
	// asksListedNodes follows from the software that ApiVersions has named (nodes_named.go).
	asksListedNodes bool
}

// memoryOf returns the memory of a request's connection, and an empty one for a request without a connection.
func memoryOf(r *wire.Request) *connMemory {
	if r.Conn == nil {
		return new(connMemory)
	}
	m, _ := r.Conn.Memory.(*connMemory)
	if m == nil {
		m = new(connMemory)
		r.Conn.Memory = m
	}
	return m
}

// remembered has the operations on topics that the ACLs allow to the client of a connection, so that Produce and Fetch
// need not look them up each time. It is valid for one login and as long as users and ACLs do not change. Refusals are
// not remembered, because each one is recorded.
type remembered struct {
	client   *acl.Client
	security *metadata.Security
	allowed  map[metadata.TopicID]uint16 // bits of operations
}

// maxRemembered bounds the memory of a connection. Further topics are looked up each time.
const maxRemembered = 4096

// authorizeTopic is authorize for a topic that exists. Only the connection's reading goroutine calls it.
func (a *access) authorizeTopic(r *wire.Request, t *metadata.Topic) error {
	s := a.cluster.Image().Security()
	if s.Mode == metadata.ACLOff {
		return nil
	}
	if s.Mode != metadata.ACLOn || r.Conn == nil {
		return a.authorize(r, acl.Topic, t.Name)
	}
	m := &memoryOf(r).rights
	if m.client != r.Client() || m.security != s {
		*m = remembered{client: r.Client(), security: s, allowed: map[metadata.TopicID]uint16{}}
	}
	bit, known := uint16(1)<<lookup(kmsg.Key(r.Key)).needs.topic, m.allowed[t.ID]
	if known&bit != 0 {
		return nil
	}
	err := a.authorize(r, acl.Topic, t.Name)
	if err == nil && (known != 0 || len(m.allowed) < maxRemembered) {
		m.allowed[t.ID] = known | bit
	}
	return err
}
