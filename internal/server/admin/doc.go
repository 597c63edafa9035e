// Package admin is a node's HTTP side: health, readiness, metrics, the state of the cluster as JSON, and the web
// console with its requests. Only POST requests change anything. TLS and HTTP share the port.
//
// Package adminapi declares the operations. For each of its files, the file of the same name here has the handlers.
// Each takes the one service that it needs. A function such as BackupRoutes binds the handlers to their service, and
// the component of the node that has this service registers the result. A component may also bring its own handler to
// Handle. The Server outlives a node that gets a new identity, and SetNode replaces all routes at once.
//
// routes.go does what a declaration says: it checks the permission and parses the request. changes.go surrounds each
// change: it first makes sure that the users and ACLs are current, and in the end writes the audit line.
//
// A POST request with anything that its operation does not declare is refused before the handler gets it, because a
// parameter that is ignored can turn a small change into a large one.
//
// The routes about topics, consumer groups, transactions and users have the permissions that the user has as a Kafka
// client. Package operate answers them. Without logins at the admin address, they serve only if Kafka clients need
// none either.
//
// A request that the cluster cannot carry out in its present state is answered with 409, the reason and the remedy.
//
// Every answer has the node's id in the header Chronik-Node, and that of its cluster in Chronik-Cluster. A request with
// one of these headers is refused by other nodes, or by those of other clusters.
package admin
