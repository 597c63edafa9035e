//go:build long

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestPrintedFileLogsIn: if only a second listener takes logins, the printed file has its address.
func TestPrintedFileLogsIn(t *testing.T) {
	t.Parallel()
	exe, dir, addr := harness.Binary(t), t.TempDir(), testkit.Addr(t)
	node := harness.Run(t, harness.NewNode(t, exe, dir, "--set", "kafka.listeners=login=sasl_plaintext://"+addr))
	testkit.NoErr(t, exec.Command(exe, "health", "--wait=1m", "--bootstrap", node.Kafka).Run())
	settings := testkit.Must(exec.Command(exe, "user", "create", "admin", "--superuser", "--local", dir,
		"--print=java").Output())
	file := filepath.Join(t.TempDir(), "admin.properties")
	testkit.NoErr(t, os.WriteFile(file, settings, 0o600))
	if out, err := exec.Command(exe, "topic", "list", "--client", file).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
