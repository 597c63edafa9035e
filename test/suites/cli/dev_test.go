//go:build long

package cli

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// parent returns the pid of the parent process.
func parent(t *testing.T, pid int) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Skipf("no /proc here: %v", err)
	}
	f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	ppid, err := strconv.Atoi(f[1])
	if err != nil {
		t.Fatal(err)
	}
	return ppid
}

// TestDevKilled kills 'chronik dev' with SIGKILL. All its nodes must end too, also one that 'chronik dev restart' has
// started. After that, no node can be started, because no process would stop it.
func TestDevKilled(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	dev := parent(t, c.Node(1).PID)
	first := c.Node(2)
	refuses(t, c, "dev", "wipe", "2", "--data-dir", c.Dir)
	c.Kill(2)
	complains(t, c, 1, "", "dev", "kill", "2", "--data-dir", c.Dir)
	if c.Node(2).Alive() {
		t.Error("dev restarted a killed node")
	}
	failedRestart(t, c)
	before := c.NodeLog(2)
	c.Restart(2)
	if n := c.Node(2); n.PID == first.PID || strings.Join(n.Argv, " ") != strings.Join(first.Argv, " ") {
		t.Errorf("%+v became %+v", first, n)
	}
	c.Eventually(20*time.Second, "node 2 serves", func() error { return c.Ready(2) })
	if log := c.NodeLog(2); !strings.HasPrefix(log, before) || len(log) == len(before) {
		t.Error("the log of node 2 was not appended to")
	}
	nodes := c.Nodes()
	for _, args := range [][]string{
		{"dev", "--data-dir", c.Dir}, {"dev", "--data-dir", t.TempDir(), "--base-port", port(nodes[0].Kafka)},
	} {
		if r := runCLI(t, c, nil, args...); r.code != 1 || !strings.Contains(r.errs, "chronik: hint: ") {
			t.Errorf("a second %v: exit code %d, %s", args, r.code, r.errs)
		}
	}
	if err := syscall.Kill(dev, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	c.Eventually(10*time.Second, "the nodes end", func() error {
		for _, n := range nodes {
			if n.Alive() {
				return fmt.Errorf("node %d (pid %d) runs", n.ID, n.PID)
			}
		}
		return nil
	})
	complains(t, c, 1, "", "dev", "restart", "2", "--data-dir", c.Dir)
	if s := must(t, c, "", "dev", "ps", "--data-dir", c.Dir); strings.Count(s, "dead") != 3 {
		t.Errorf("%s", s)
	}
}

// failedRestart checks that 'chronik dev restart' reports a node that ends at its start, with the reason and the end of
// its log.
func failedRestart(t *testing.T, c *harness.Cluster) {
	t.Helper()
	id := filepath.Join(c.Node(2).Dir, "store.id")
	if err := os.Rename(id, id+".away"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(id, []byte("corrupt"), 0o600); err != nil {
		t.Fatal(err)
	}
	testkit.NoErr(t, os.Remove(id+".copy"))
	r := runCLI(t, c, nil, "dev", "restart", "2", "--data-dir", c.Dir)
	if r.code != 1 {
		t.Errorf("restart of a node with a corrupt directory: %+v", r)
	}
	golden(t, "restart with a corrupt directory", linesOf(t, r.errs, "^chronik: "), testkit.MaskValue(c.Dir, "<cluster>"))
	if err := os.Rename(id+".away", id); err != nil {
		t.Fatal(err)
	}
}

func port(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

// firstSteps yields the two commands that 'chronik dev' prints for a first message, and the start of their output.
func firstSteps(t *testing.T, out string) iter.Seq2[string, string] {
	t.Helper()
	steps := regexp.MustCompile(`(?m)^  .* (produce|consume) greetings .*$`).FindAllString(out, -1)
	if len(steps) != 2 {
		t.Fatalf("want two commands in %s", out)
	}
	return func(yield func(string, string) bool) {
		_ = yield(steps[0], "records=1 ") && yield(steps[1], "hello\n")
	}
}

// TestDevEphemeral checks that --ephemeral removes the data of the cluster, and refuses a directory with other data.
func TestDevEphemeral(t *testing.T) {
	t.Parallel()
	exe := harness.Binary(t)
	harness.Slot(t)
	base := harness.FreeBase(t, 1)
	dir := filepath.Join(t.TempDir(), "data")
	run := func() (*exec.Cmd, *bytes.Buffer) {
		cmd := exec.Command(exe, "dev", "--nodes", "1", "--ephemeral", "--data-dir", dir, "--base-port",
			strconv.Itoa(base))
		out := &bytes.Buffer{}
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		cmd.Stdout, cmd.Stderr = w, w
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		_ = w.Close()
		defer func() { _ = r.Close() }()
		late := time.AfterFunc(30*time.Second, func() { _ = cmd.Process.Kill() })
		defer late.Stop()
		buf := make([]byte, 4096)
		for !strings.Contains(out.String(), "Ctrl-C") {
			n, err := r.Read(buf)
			out.Write(buf[:n])
			if err != nil {
				break
			}
		}
		return cmd, out
	}
	cmd, out := run()
	if !strings.Contains(out.String(), "Ctrl-C") {
		_ = cmd.Wait()
		t.Fatalf("%s", out)
	}
	for command, want := range firstSteps(t, out.String()) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if b, err := exec.CommandContext(ctx, "sh", "-c", command).CombinedOutput(); err != nil ||
			!strings.Contains("\n"+string(b), "\n"+want) {
			t.Errorf("%s: %v, %s", command, err, b)
		}
		cancel()
	}
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // the exit code means nothing, because the output pipe is closed
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("data is left: %v", err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "node-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd, out = run()
	_ = cmd.Wait()
	golden(t, "a directory with other data", out.String())
	if _, err := os.Stat(filepath.Join(dir, "node-1")); err != nil {
		t.Error(err)
	}
}
