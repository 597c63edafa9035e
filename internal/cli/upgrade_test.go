//go:build integration

package cli

import (
	"testing"

	"chronik/internal/base/testkit"
)

func TestHoldForTheNextUpgrade(t *testing.T) {
	o := newOperator(t)
	status := func() {
		const line = "cluster upgrade status"
		o.golden(line, o.shows(line), testkit.MaskPattern(`(?m)^1 .*`, "1 <version>"))
	}

	o.says("cluster upgrade hold --dry-run")
	status()
	o.says("cluster upgrade hold")
	o.says("cluster upgrade finalize --dry-run")
	o.saysOf("status", "upgrade", testkit.MaskDurations)
	o.says("cluster upgrade finalize")
	o.says("cluster upgrade finalize")

	o.says("cluster upgrade hold --release 0.7")
	status()
}
