package operate

import (
	"context"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
)

// This file is for nodes of release 0.6.1, which take the hold of an upgrade for a quota. Later ones hide it.

// IsUpgradeHold reports whether a quota stores the hold.
func IsUpgradeHold(q api.Quota) bool { return q.ClientID == metadata.UpgradeHoldClient && q.User == "" }

// UpgradeHold returns nil if there is none.
func (c *Cluster) UpgradeHold(ctx context.Context) (*metadata.UpgradeHold, error) {
	all, err := c.storedQuotas(ctx)
	if at := slices.IndexFunc(all, IsUpgradeHold); at >= 0 {
		return metadata.UpgradeHoldOf(all[at].Limits), nil
	}
	return nil, err
}

// StoreUpgradeHold stores the result of metadata.UpgradeHold.AsQuota.
func (c *Cluster) StoreUpgradeHold(ctx context.Context, change metadata.QuotaChange) error {
	q := api.Quota{ClientID: metadata.UpgradeHoldClient, Limits: map[string]float64{}}
	var remove []string
	for name, value := range change.Limits {
		if value == nil {
			remove = append(remove, name)
		} else {
			q.Limits[name] = *value
		}
	}
	return c.SetQuota(ctx, &q, remove...)
}
