package admin

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/health"
)

// Health judges the cluster. Each method asks all nodes for their state.
type Health interface {
	// Health returns the verdict.
	Health(ctx context.Context) api.Health
	// Status is Health with the nodes and the transfers. Without allGroups, a problem names only its first Raft groups.
	Status(allGroups bool) api.Status
	// Overview returns a short form of the state.
	Overview(ctx context.Context) adminapi.Overview
	// Moves returns the changes of replicas that have not ended.
	Moves(ctx context.Context) api.Moves
}

// HealthRoutes returns the routes that show the verdict.
func HealthRoutes(h Health) []Route {
	with := using(h)
	return []Route{
		handle(with, getHealth),
		handle(with, getStatus),
		handle(with, getOverview),
		handle(with, listMoves),
	}
}

func getHealth(ctx context.Context, h Health, _ adminapi.GetHealth) (adminapi.Verdict, error) {
	found := h.Health(ctx)
	return adminapi.Verdict{Triage: health.Triage(&found), Health: found}, nil
}

func getStatus(_ context.Context, h Health, r adminapi.GetStatus) (api.Status, error) {
	return h.Status(r.AllGroups), nil
}

func getOverview(ctx context.Context, h Health, _ adminapi.GetOverview) (adminapi.Overview, error) {
	return h.Overview(ctx), nil
}

func getHistory(ctx context.Context, history HistoryFunc, r adminapi.GetHistory) (api.History, error) {
	return history(ctx, r.Since), nil
}
