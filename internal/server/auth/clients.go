package auth

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/security/oidc"
	"chronik/internal/server/wire"
)

// Options of the Clients. All are needed.
type Options struct {
	peers.Self
	Config       *config.Config
	Certificates *Certificates
	Logins       *Logins
	Audit        *audit.Log
	Wire         *wire.Server
	// May decides whether a client has access.
	May func(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	// Gone is transport.Transport.Gone.
	Gone func(node ident.NodeID, patience time.Duration) bool
}

// Clients has the connections of clients, and ends those of clients that have lost their access.
type Clients struct {
	opt      Options
	closing  sync.WaitGroup
	sessions sessions
	signOn   *oidc.Client // nil: there is no single sign-on

	firstUserTried chan struct{}
}

// NewClients returns Clients that watch nothing before Run.
func NewClients(opt Options) *Clients {
	return &Clients{opt: opt, signOn: newSignOn(opt.Config, opt.Log), firstUserTried: make(chan struct{})}
}

// Run creates the first superuser and closes connections until ctx ends.
func (c *Clients) Run(ctx context.Context) {
	defer c.opt.Metadata.Watch(c.closeDeleted)()
	defer c.opt.Metadata.Watch(c.closeNamesakes)()
	defer c.opt.Metadata.Watch(c.closeOutdatedGroups)()
	task.Run(ctx, c.watchRevoked, c.watchCAs, c.warnOfOutdatedPasswords, c.awaitFirstUser, c.readKeys,
		c.reportAuthentication)
}

// Wait returns when all connections are closed that Run has begun to close. The metadata must not change any more.
func (c *Clients) Wait() { c.closing.Wait() }

// methodDisconnect closes a user's connections on a node.
var methodDisconnect = peers.Method[disconnectRequest, disconnectAnswer]{
	Name: "security.disconnect", Timeout: disconnectWait,
}

// disconnectWait is the time that a node has for its answer.
const disconnectWait = 5 * time.Second

type disconnectRequest struct {
	User string `json:"user"`
}

type disconnectAnswer struct {
	Closed    int      `json:"closed"`
	Sessions  int      `json:"sessions"`
	Namesakes []string `json:"namesakes,omitempty"`
}

// closeDeleted closes the connections of users that a change of the metadata has deleted (A4). It does not block.
func (c *Clients) closeDeleted(old, cur *metadata.Image) {
	before, now := old.Security(), cur.Security()
	if before == now {
		return
	}
	for name := range before.Users {
		if now.Users[name] == nil {
			c.closing.Go(func() { c.opt.Wire.CloseUser(name) })
		}
	}
}

// AddMethods adds the methods that the Clients answer.
func (c *Clients) AddMethods(m peers.Methods) {
	methodDisconnect.Handle(m, c.serveDisconnect)
	methodSession.Handle(m, c.serveSession)
	methodSessions.Handle(m, c.serveSessions)
	methodDenied.Handle(m, c.serveDenied)
	methodDeniedSince.Handle(m, c.serveDeniedSince)
}

// serveDisconnect ends a user's connections and sessions on this node. Its Image is then as new as the caller's, so a
// deleted user cannot log in again.
func (c *Clients) serveDisconnect(ctx context.Context, r disconnectRequest) (disconnectAnswer, error) {
	if err := c.opt.ReadMetadata(ctx); err != nil {
		return disconnectAnswer{}, err
	}

	users, now := c.opt.Metadata.Image().Security(), time.Now()
	return disconnectAnswer{
		Sessions:  c.sessions.endAllOf(r.User, users, now),
		Closed:    c.opt.Wire.CloseUser(r.User),
		Namesakes: namesakes(c.sessions.list(c.opt.Node, users, now), r.User),
	}, nil
}

// Disconnect implements admin.Security.
func (c *Clients) Disconnect(ctx context.Context, user string) api.Disconnected {
	ctx, cancel := context.WithTimeout(ctx, disconnectWait) // for this node, too
	defer cancel()

	all := api.Disconnected{Silent: []int32{}}
	for _, r := range methodDisconnect.AskAll(ctx, c.opt.Self, disconnectRequest{user}) {
		all.Closed += r.Answer.Closed
		all.Sessions += r.Answer.Sessions
		all.Namesakes = append(all.Namesakes, r.Answer.Namesakes...)
		if r.Err != nil {
			c.opt.Log.Warn("a node did not close a user's connections",
				"peer", int32(r.Node), "user", user, "err", r.Err)
			all.Silent = append(all.Silent, int32(r.Node))
		}
	}
	all.Namesakes = slices.Compact(slices.Sorted(slices.Values(all.Namesakes)))
	return all
}

// Collect writes the number of clients by listener and protocol, and the counters of their connections.
func (c *Clients) Collect(ch chan<- prometheus.Metric) {
	st := c.opt.Wire.Stats()
	metric.Gauge(ch, "chronik_wire_connections", "Open Kafka connections.", st.Connections)
	metric.Counter(ch, "chronik_wire_connections_refused_total",
		"Kafka connections refused because of a limit or a quota.", st.Refused)
	metric.Counter(ch, "chronik_wire_connections_stalled_total",
		"Kafka connections closed because the client was too slow while others waited for memory.", st.StalledClosed)
	metric.Counter(ch, "chronik_wire_requests_total", "Kafka requests received.", st.Requests)
	metric.Counter(ch, "chronik_wire_tls_handshakes_failed_total",
		"TLS handshakes of Kafka clients that failed. The log has the reasons.", st.HandshakesFailed)
	counts := map[[2]string]int{}
	for _, client := range c.opt.Wire.Clients() {
		counts[[2]string{client.Listener, c.opt.Logins.protocol(client)}]++
	}
	for key, n := range counts {
		metric.Gauge(ch, "chronik_wire_clients{listener,protocol}",
			"Open connections of Kafka clients by listener and protocol.", n, key[0], key[1])
	}
}

// protocol returns the protocol of a connection in Kafka's words, or LOCAL.
func (l *Logins) protocol(c *acl.Client) string {
	name := "PLAINTEXT"
	if c.TLS {
		name = "SSL"
	}
	switch {
	case c.Local:
		return "LOCAL"
	case l.Required(c):
		return "SASL_" + name
	}
	return name
}

// watchRevoked closes the connections of clients whose certificate was revoked.
func (c *Clients) watchRevoked(ctx context.Context) {
	closed := 0 // revoked certificates whose connections are closed; none is ever removed
	for range task.Changes(ctx, c.opt.Metadata.Changed) {
		if revoked := c.opt.Metadata.Image().Security().Revoked; len(revoked) > closed {
			closed = len(revoked)
			if n := c.opt.Wire.CloseIf(func(client *acl.Client) bool { return revoked[client.Certificate] }); n > 0 {
				c.opt.Log.Warn("closed connections of clients whose certificate was revoked", "connections", n)
			}
		}
	}
}

// checkCAsEvery is the interval at which the certificates of open connections are compared with the CAs.
const checkCAsEvery = 2 * time.Second

// watchCAs closes the connections of clients whose CA was removed. It also looks while the CAs stay the same, because a
// handshake that has begun with the old ones may end much later.
func (c *Clients) watchCAs(ctx context.Context) {
	if c.opt.Config.Kafka.ClientCert == "none" {
		return
	}
	for range task.Every(ctx, checkCAsEvery) {
		if n := c.opt.Wire.CloseUntrusted(c.opt.Certificates.Trusts); n > 0 {
			c.opt.Log.Warn("closed connections of clients whose CA is not trusted any more", "connections", n)
		}
	}
}

// warnOfOutdatedPasswords names the users who have lost a mechanism by an upgrade (rule A42). It ends when the node
// knows the users.
func (c *Clients) warnOfOutdatedPasswords(ctx context.Context) {
	for range task.Changes(ctx, c.opt.Metadata.Changed) {
		users := c.opt.Metadata.Image().Security().Users
		for name, u := range users {
			if u.HasOutdatedPassword() {
				c.opt.Log.Warn("a Kafka tool has changed a password for one SCRAM mechanism, so the other is refused",
					"user", name, "hint", "'chronik user password' sets a password for both")
			}
		}
		if len(users) > 0 {
			return
		}
	}
}
