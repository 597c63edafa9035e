package operate

import (
	"context"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/cluster/feature"
)

// This file is for nodes of release 0.6.1, which take the hold of an upgrade for a quota. Later ones hide it.

// IsUpgradeHold reports whether a quota stores the hold.
func IsUpgradeHold(q api.Quota) bool { return q.ClientID == feature.HoldClientID && q.User == "" }

// UpgradeHold returns nil if there is none.
func (c *Cluster) UpgradeHold(ctx context.Context) (*feature.Hold, error) {
	all, err := c.storedQuotas(ctx)
	if at := slices.IndexFunc(all, IsUpgradeHold); at >= 0 {
		return feature.HoldFromQuota(all[at].Limits), nil
	}
	return nil, err
}

// StoreUpgradeHold stores a hold, or ends it for nil.
func (c *Cluster) StoreUpgradeHold(ctx context.Context, hold *feature.Hold) error {
	q := api.Quota{ClientID: feature.HoldClientID, Limits: map[string]float64{}}
	var remove []string
	for name, value := range hold.QuotaLimits() {
		if value == nil {
			remove = append(remove, name)
		} else {
			q.Limits[name] = *value
		}
	}
	return c.AlterQuota(ctx, &q, remove, false)
}
