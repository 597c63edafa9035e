//go:build long

package upgrade

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestCopyOfRelease09Ends starts this build on a copy of a node of 0.9.0, with other addresses. That release answers the
// probe only as a Hello of another cluster.
func TestCopyOfRelease09Ends(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Exe: programOf(t, "0.9.0")})
	dir := filepath.Join(t.TempDir(), "copy")
	c.Stop(3)
	testkit.NoErr(t, exec.CommandContext(t.Context(), "cp", "-a", c.Node(3).Dir, dir).Run())
	c.Restart(3)
	c.Must("health", "--wait", "1m")

	base := harness.FreeBase(t, 3)
	addr := func(offset int) string { return fmt.Sprintf("127.0.0.1:%d", base+offset) }
	program := harness.Binary(t) // before the deadline begins
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, _ := exec.CommandContext(ctx, program, "start", "--node-id", "3", "--data-dir", dir,
		"--kafka-addr", addr(2), "--raft-addr", addr(102), "--admin-addr", addr(202), "--set", "registry.listen=",
		"--peers", fmt.Sprintf("1@%s,2@%s,3@%s", addr(100), addr(101), addr(102))).CombinedOutput()
	if !strings.Contains(string(out), "this node is a copy") {
		t.Errorf("the copy says:\n%s", out)
	}

	c.Must("health", "--wait", "1m")
	if strings.Contains(c.Logs(), "new identity") {
		t.Error("a node of the original has given up its identity")
	}
}
