package broker

import (
	"context"

	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

// Clients implements admin.Source.
func (v view) Clients(ctx context.Context, c *acl.Client, r adminapi.ListClients) (adminapi.ClientList, error) {
	s := v.b.session()
	return s.meter.List(ctx, s.self, r, func(typ acl.Resource, name string) bool {
		return c == nil || s.kafka.Sees(c, acl.Describe, typ, name)
	})
}
