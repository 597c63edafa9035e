package broker

import (
	"context"

	"chronik/internal/admin"
	"chronik/internal/wire"
)

// This file has the methods of view that only the web console uses.

func (v view) LagHistory(ctx context.Context, group *string) admin.LagHistory {
	return v.b.session().lag.History(ctx, group, v.b.opt.Wall())
}

func (v view) OpenSession(ctx context.Context, c admin.Credentials) (string, *wire.Client, error) {
	return v.b.session().clients.OpenSession(ctx, c)
}

func (v view) CloseSession(key string) { v.b.session().clients.CloseSession(key) }
