package broker

import (
	"context"
	"slices"
	"sync"

	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/server/validation"
)

// Clients implements admin.Source.
func (v view) Clients(ctx context.Context, c *acl.Client, r adminapi.ListClients) (adminapi.ClientList, error) {
	s := v.b.session()
	sees := func(typ acl.Resource, name string) bool { return c == nil || s.kafka.Sees(c, acl.Describe, typ, name) }

	// Both questions wait for the same silent nodes, so they run side by side.
	var invalid adminapi.ClientList
	var asking sync.WaitGroup
	if r.Topic != "" && sees(acl.Topic, r.Topic) {
		asking.Go(func() { invalid = validation.InvalidWriters(ctx, s.self, r) })
	}
	list, err := s.meter.List(ctx, s.self, r, sees)
	asking.Wait()

	list.InvalidWriters = invalid.InvalidWriters
	for _, m := range invalid.Missing {
		if !slices.ContainsFunc(list.Missing, func(known adminapi.MissingNode) bool { return known.Node == m.Node }) {
			list.Missing = append(list.Missing, m)
		}
	}
	return list, err
}
