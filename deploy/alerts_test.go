//go:build integration

package deploy

import (
	"os/exec"
	"testing"
)

// TestAlertRules runs testdata/alerts_test.yaml with Prometheus's own tool: which values let an alert fire, and which
// do not.
func TestAlertRules(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("needs promtool, which is in Debian's package prometheus")
	}
	cmd := exec.Command(promtool, "test", "rules", "alerts_test.yaml")
	cmd.Dir = "testdata"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
