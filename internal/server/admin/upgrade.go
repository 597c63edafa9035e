package admin

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/upgrade"
)

func getUpgrade(ctx context.Context, src Source, _ adminapi.GetUpgrade) (api.Upgrade, error) {
	return src.Upgrade(ctx, (*upgrade.State).Keep, false)
}

func holdUpgrade(ctx context.Context, src Source, r adminapi.HoldUpgrade) (api.Upgrade, error) {
	return src.Upgrade(ctx, upgrade.HoldAt(r.Release), r.DryRun)
}

func finalizeUpgrade(ctx context.Context, src Source, r adminapi.FinalizeUpgrade) (api.Upgrade, error) {
	return src.Upgrade(ctx, (*upgrade.State).Finalize, r.DryRun)
}
