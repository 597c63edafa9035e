package adminapi

import "chronik/internal/base/api"

// GetUpgrade gets the release of each node, and says whether the nodes can go back to an earlier one.
type GetUpgrade struct {
	Op[api.Upgrade] `route:"GET /v1/cluster/upgrade" needs:"describe"`
}

// HoldUpgrade keeps the cluster at the formats of the oldest release that a node runs. All nodes must answer.
type HoldUpgrade struct {
	Op[api.Upgrade] `route:"POST /v1/cluster/upgrade/hold" needs:"alter" repeatable:"true"`

	// Release names an earlier release, such as 0.10. The cluster version is lowered to it, which prepares a downgrade.
	Release string `query:"release"`
	DryRun  bool   `query:"dry_run"`
}

// FinalizeUpgrade ends the hold, so that the nodes may write new formats. All nodes must answer, and be upgraded.
type FinalizeUpgrade struct {
	Op[api.Upgrade] `route:"POST /v1/cluster/upgrade/finalize" needs:"alter" repeatable:"true"`

	// End the hold although no node runs a release with newer formats yet.
	WithoutUpgrade bool `query:"without_upgrade"`
	DryRun         bool `query:"dry_run"`
}
