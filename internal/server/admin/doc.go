// Package admin is a node's HTTP side: health, readiness, metrics, the state of the cluster as JSON, and the web
// console with its requests. Only POST requests change anything. TLS and HTTP share the port.
//
// The tables of routes are in server.go, operator.go, records.go, mirrors.go and login.go. Each row has the right that
// the route needs with admin.security = "users". docs/reference/openapi.yaml describes all routes. test/reference makes
// it from these tables, from the parameters that the handlers read, and from the types that they return.
//
// The row of a POST route also names its parameters. A request with anything else is refused before the handler gets
// it, because a parameter that is ignored can turn a small change into a large one.
//
// The routes about topics, consumer groups, transactions and users have the rights that the user has as a Kafka client.
// Package operate answers them. Without logins at the admin address, they serve only if Kafka clients need none either.
//
// A request that the cluster cannot carry out in its present state is answered with 409, the reason and the remedy.
//
// Every answer has the node's id in the header Chronik-Node, and that of its cluster in Chronik-Cluster. A request with
// one of these headers is refused by other nodes, or by those of other clusters.
package admin
