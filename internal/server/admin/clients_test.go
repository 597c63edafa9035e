package admin

import (
	"context"

	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

func (f *fake) Clients(_ context.Context, _ *acl.Client, r adminapi.ListClients) (adminapi.ClientList, error) {
	if r.Limit < 1 {
		f.t.Errorf("at most %d clients", r.Limit)
	}
	return adminapi.ClientList{}, nil
}
