//go:build long

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chronik/test/lib/harness"
)

// exampleOrder has the commands whose examples work on the cluster of 'chronik dev'. Some need the topics and groups of
// those before them.
var exampleOrder = []string{
	"dev ps", "topic create", "topic list", "produce", "consume", "topic describe", "topic alter", "verify", "status",
	"health", "group list", "group describe",
	"group reset", "group delete", "quota set", "quota list", "quota remove", "txn list", "txn describe", "txn abort",
	"snapshot create", "snapshot list", "cluster rebalance", "bench produce", "topic delete",
	"dev slow-down", "dev cut-off", "dev fail-next", "dev heal", "dev reset", "dev assert-fired",
	"dev kill", "dev wipe", "dev restart", "config print", "config check", "config reference", "version",
}

// TestExamples runs the examples of --help as a user pastes them, in the directory in which 'chronik dev' was
// started.
func TestExamples(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Faults: true})
	dir := t.TempDir()
	err1 := os.Mkdir(filepath.Join(dir, "data"), 0o700)
	err2 := os.Symlink(c.Dir, filepath.Join(dir, "data", "dev"))
	err3 := os.Symlink(c.Exe, filepath.Join(dir, "chronik"))
	if err1 != nil || err2 != nil || err3 != nil {
		t.Fatal(err1, err2, err3)
	}
	for _, command := range exampleOrder {
		help := must(t, c, "", append(strings.Fields(command), "--help")...)
		_, text, _ := strings.Cut(help, "\nExamples:\n")
		text, _, ok := strings.Cut(text, "\n\n")
		if !ok {
			t.Errorf("%s has no example: %s", command, help)
		}
		for line := range strings.Lines(text) {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
			cmd.Dir = dir
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"),
				"CHRONIK_BOOTSTRAP="+strings.Join(c.Bootstrap(), ","))
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", strings.TrimSpace(line), err, out)
			}
		}
	}
}
