//go:build long && integration

package deploy

import (
	"bufio"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestUnitRestartsAfterPanic: with the environment of the unit, the Go runtime ends a failed program with a signal. Its
// usual exit code is that of a wrong command line, after which systemd does not restart the node.
func TestUnitRestartsAfterPanic(t *testing.T) {
	unit, err := os.ReadFile("chronik.service")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(harness.Binary(t), "start", "--node-id", "1", "--data-dir", t.TempDir(),
		"--kafka-addr", testkit.Addr(t), "--raft-addr", testkit.Addr(t), "--admin-addr", testkit.Addr(t))
	cmd.Dir = t.TempDir() // the system may write a core file there
	cmd.Env = os.Environ()
	for _, set := range regexp.MustCompile(`(?m)^Environment=(.*)$`).FindAllStringSubmatch(string(unit), -1) {
		cmd.Env = append(cmd.Env, strings.Fields(set[1])...)
	}
	out, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	lines.Scan()                                                // from the first line on, the runtime handles signals
	if err := cmd.Process.Signal(syscall.SIGQUIT); err != nil { // the runtime treats it like a panic
		t.Error(err)
	}
	first := lines.Text()
	for lines.Scan() { // until the process has ended
	}
	_ = cmd.Wait() // the state is checked
	if state := cmd.ProcessState.Sys().(syscall.WaitStatus); !state.Signaled() || state.Signal() != syscall.SIGABRT {
		t.Errorf("it ended with %v, its first line was %q", cmd.ProcessState, first)
	}
}
