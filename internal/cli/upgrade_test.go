//go:build integration

package cli

import (
	"net/http"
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
	o.refuses("cluster upgrade finalize --dry-run")
	o.refuses("cluster upgrade finalize --yes")
	if status := o.post("/v1/cluster/upgrade/finalize", new(any)); status != http.StatusConflict {
		t.Errorf("the admin API answers with the status %d", status)
	}
	o.says("cluster upgrade finalize --without-upgrade --dry-run")
	o.saysOf("status", "upgrade", testkit.MaskDurations)
	o.says("cluster upgrade finalize --without-upgrade")
	o.says("cluster upgrade finalize")

	o.refuses("cluster upgrade hold --release 0.9")
	o.says("cluster upgrade hold --release 0.10")
	status()
}
