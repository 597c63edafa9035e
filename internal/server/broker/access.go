package broker

import (
	"chronik/internal/security/audit"
	"chronik/internal/server/auth"
	"chronik/internal/server/kafka"
)

// clientAccess decides what the users of Kafka clients and of the HTTP ports may do.
type clientAccess struct {
	audit *audit.Log
	// lease is renewed by addSecurity.
	lease      *auth.Lease
	authorizer *kafka.Authorizer
}

func addAccess(n *node, cl *cluster, auditLog *audit.Log) *clientAccess {
	lease := auth.NewLease(&cl.self)
	lease.AddMethods(n.methods)

	authorizer := kafka.NewAuthorizer(cl.client, auditLog, lease.Expired)
	n.admin.Permissions = authorizer
	return &clientAccess{audit: auditLog, lease: lease, authorizer: authorizer}
}
