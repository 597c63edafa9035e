//go:build integration

package cli

import "testing"

func TestHoldForTheNextUpgrade(t *testing.T) {
	o := newOperator(t)
	o.shows("cluster upgrade hold --dry-run", "would hold the upgrade at the formats of 0.9")
	o.shows("cluster upgrade status", "the upgrade is not held")
	o.shows("cluster upgrade hold", "does not allow a downgrade to 0.8")
	o.shows("cluster upgrade finalize --dry-run", "would finalize")
	o.shows("status", "the upgrade is held at the formats of 0.9")
	o.shows("cluster upgrade finalize", "finalized the upgrade")
	o.shows("cluster upgrade finalize", "nothing to finalize")

	o.shows("cluster upgrade hold --release 0.7", "held at the formats of 0.7", "chronik snapshot create")
	o.shows("cluster upgrade status", "the cluster version is 14")
}
