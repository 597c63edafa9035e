package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// A node that is cut off from others cannot name the leaders that are there, although its clients may reach them. A
// client asks on the connection that it has used last, or on its only one, so it would ask this node for ever. Only the
// end of the connection makes it try another node.
//
// The node does not know whether it is cut off or the others are down. So it answers each request, and closes the
// connection afterwards. Tools that ask once see no difference, and partitions that are led here go on.

const (
	// noLeaderTimeout is how long a client may ask in vain. Most elections end sooner. It is also how long a connection
	// must have been without requests for records.
	noLeaderTimeout = 2 * time.Second
	// busyNoLeaderTimeout is that time for a connection with requests for records. It is long, because clients wait up
	// to 10 s before they connect again if connections end often.
	busyNoLeaderTimeout = 30 * time.Second
	// vainGap is the pause after which a question begins a new series. Clients that wait for a leader ask more often.
	vainGap = 15 * time.Second
)

// vainQuestions is a series of questions on one connection that another node might answer better.
type vainQuestions struct {
	first, last time.Time // zero: there is no series
	// records is when the last request for records of this series arrived.
	records time.Time
}

// noteRecords notes a request that writes or reads records.
func noteRecords(conn *connState, r *wire.Request) {
	key := kmsg.Key(r.Key)
	if !slices.Contains([]kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch}, key) {
		return
	}
	if v := &conn.vain; !v.first.IsZero() {
		v.records = r.Received
	}
}

// sendAwayIfCutOff closes the connection after the response to r if its client has asked in vain for long enough.
// leaderless is true if the response lacks a leader or a coordinator. While this node knows no leader of the
// metadata, each answer may be out of date.
func (n *nodes) sendAwayIfCutOff(conn *connState, r *wire.Request, leaderless bool) {
	if r.Conn == nil || r.Client().Local {
		return
	}
	v := &conn.vain
	away := func(b *metadata.Broker) bool { return !n.alive(b.Node) }
	if !slices.ContainsFunc(n.cluster.Image().JoinedBrokers(), away) {
		*v = vainQuestions{}
		return
	}
	leader, _, known := n.cluster.Leader(ident.MetaRaftGroup)
	cutOff := !known || !n.alive(leader)
	if !cutOff && !leaderless {
		return
	}
	now := time.Now()
	if now.Sub(v.last) > vainGap {
		*v = vainQuestions{first: now}
	}
	v.last = now
	waited, idle := now.Sub(v.first), now.Sub(v.records) >= noLeaderTimeout
	if (idle && waited >= noLeaderTimeout) || (cutOff && waited >= busyNoLeaderTimeout) {
		r.Conn.Drain()
	}
}
