package admin

import (
	"context"
	"fmt"
	"net/http"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

var healthRoutes = []route{
	static(adminapi.CheckAlive{}, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") }),
	{adminapi.CheckReady{}, (*Server).ready},
	{adminapi.GetMetrics{}, (*Server).metrics},
	handle(withNode, getHealth),
	handle(withNode, getStatus),
	handle(withNode, getOverview),
	handle(withNode, getHistory),
	handle(withSender, complain),
}

func getHealth(ctx context.Context, src Source, _ adminapi.GetHealth) (api.Health, error) {
	return src.Health(ctx), nil
}

func getStatus(_ context.Context, src Source, r adminapi.GetStatus) (api.Status, error) {
	return src.Status(r.AllGroups), nil
}

func getOverview(ctx context.Context, src Source, _ adminapi.GetOverview) (api.Overview, error) {
	return src.Overview(ctx), nil
}

func getHistory(ctx context.Context, src Source, r adminapi.GetHistory) (api.History, error) {
	return src.History(ctx, r.Since), nil
}
