package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/fetchers"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// connState is what the handlers remember about a connection. It has no lock: only the connection's reading goroutine
// gets it, as a parameter (api.go).
type connState struct {
	wire      *wire.ConnState
	acls      aclCache
	referrals referrals
	vain      vainQuestions
	// asksListedNodes follows from the software that ApiVersions has named (nodes_named.go).
	asksListedNodes bool
	// hasProduced is true once a Produce request of the connection was metered (quota.go).
	hasProduced bool
	// readsBacklog: the last Fetch response had records of a backlog.
	readsBacklog bool
	// watch is nil before the first Fetch request that waits.
	watch *fetchWatch
	// positions is nil before the first Fetch request.
	positions *fetchers.Conn
}

// connStateOf returns the state of a connection, and an empty one for nil.
func connStateOf(w *wire.ConnState) *connState {
	if w == nil {
		w = new(wire.ConnState)
	}
	s, _ := w.Value.(*connState)
	if s == nil {
		s = &connState{wire: w}
		w.Value = s
	}
	return s
}

// aclCache has the operations on topics that the ACLs allow to the client of a connection, so that Produce and Fetch
// need not look them up each time. It is valid for one identity and as long as users and ACLs do not change. Denials
// are not cached, because each one is recorded.
type aclCache struct {
	client   *acl.Client
	security *metadata.Security
	allowed  map[metadata.TopicID]uint16 // bits of operations
}

// maxCachedTopics bounds the memory of a connection. Further topics are looked up each time.
const maxCachedTopics = 4096

// authorizeTopic is authorize for a topic that exists. cache may be nil.
func (a *access) authorizeTopic(cache *aclCache, r *wire.Request, t *metadata.Topic) error {
	s := a.cluster.Image().Security()
	if s.Mode == metadata.ACLOff {
		return nil
	}
	if s.Mode != metadata.ACLOn || cache == nil {
		return a.authorize(r, acl.Topic, t.Name)
	}

	if cache.client != r.Client() || cache.security != s {
		*cache = aclCache{client: r.Client(), security: s, allowed: map[metadata.TopicID]uint16{}}
	}
	bit, known := uint16(1)<<lookup(kmsg.Key(r.Key)).needs.topic, cache.allowed[t.ID]
	if known&bit != 0 {
		return nil
	}
	err := a.authorize(r, acl.Topic, t.Name)
	if err == nil && (known != 0 || len(cache.allowed) < maxCachedTopics) {
		cache.allowed[t.ID] = known | bit
	}
	return err
}
