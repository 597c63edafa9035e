package broker

import (
	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/admin"
	"chronik/internal/server/auth"
)

// addSecurity authenticates the users of the HTTP ports, creates the first user, and closes the connections of users
// and certificates that are revoked.
func addSecurity(
	n *node, self peers.Self, network *network, access *clientAccess, requests *kafkaHandler, server *kafkaServer,
) *auth.Clients {
	certs := n.process.certs
	clients := auth.NewClients(auth.Options{
		Self: self, Config: n.cfg, Certificates: certs, Logins: server.logins, Audit: access.audit, Wire: server.wire,
		May: access.authorizer.May, Gone: network.transport.Gone,
	})
	requests.security.bind(clients)
	n.admin.Access, n.admin.SingleSignOn = clients, clients

	clients.AddMethods(n.methods)
	n.health.AddFacts(func(r *api.Replicas) { r.CertificateFiles = certs.Files() })
	n.health.AddFacts(func(r *api.Replicas) { r.LacksOAuthKeys = clients.CheckKeys() != nil })
	n.health.AddReadiness(clients.CheckKeys)
	n.addMetrics(func(ch chan<- prometheus.Metric) {
		if n.serving.Load() {
			clients.Collect(ch)
		}
	})
	n.addRoutes(admin.SecurityRoutes(clients)...)

	n.Go(clients.Run)
	n.OnStart(clients.AwaitStart)

	// A renewal that finds no users and no ACL mode grants an endless lease, so the first one must follow that step.
	n.Go(n.runJob(access.lease.Job()))

	n.OnClose(func() error {
		clients.Wait()
		return nil
	})
	return clients
}
