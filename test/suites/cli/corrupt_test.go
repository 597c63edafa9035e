//go:build long

package cli

import (
	"bufio"
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestConsumeNamesCorruption: the library repeats the fetch of a corrupt batch, so the command must say why it waits.
func TestConsumeNamesCorruption(t *testing.T) {
	t.Parallel()
	exe, dir := harness.Binary(t), t.TempDir()
	node := harness.Run(t, harness.NewNode(t, exe, dir))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	chronik := func(args ...string) *exec.Cmd {
		return exec.CommandContext(ctx, exe, append(args, "--bootstrap", node.Kafka)...)
	}
	testkit.NoErr(t, chronik("health", "--wait=1m").Run())
	produce := chronik("produce", "orders")
	produce.Stdin = strings.NewReader("needle\n")
	testkit.NoErr(t, produce.Run())
	for _, name := range testkit.Must(filepath.Glob(filepath.Join(dir, "replicas", "*", "*", "0*"))) {
		if data := testkit.Must(os.ReadFile(name)); bytes.Contains(data, []byte("needle")) {
			testkit.NoErr(t, os.WriteFile(name, bytes.Replace(data, []byte("needle"), []byte("noodle"), 1), 0o600))
		}
	}

	consume := chronik("consume", "orders", "--from-beginning", "--exit-at-end")
	messages := bufio.NewReader(testkit.Must(consume.StderrPipe()))
	testkit.NoErr(t, consume.Start())
	line, err := messages.ReadString('\n')
	cancel()
	_ = consume.Wait() // it reports the signal
	testkit.NoErr(t, err)
	golden(t, "consume", line, testkit.MaskPattern(`orders-\d+`, "orders-<n>"))
}
