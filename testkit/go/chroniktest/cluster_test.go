package chroniktest

// These tests need chronik on the PATH. examples/testing.sh runs them.

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

// chronik runs a command for the cluster, and returns its output.
func chronik(t *testing.T, c *Cluster, line string) string {
	t.Helper()
	cmd := exec.Command("chronik", strings.Fields(line)...)
	for name, value := range c.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
	return string(out)
}

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %v, want %q in it", got, want)
	}
}

// fatal keeps the message of Fatalf.
type fatal struct {
	testing.TB
	message string
}

func (f *fatal) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func refusal(t *testing.T, fault func(testing.TB)) string {
	f, done := &fatal{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		fault(f)
	}()
	<-done
	return f.message
}

func TestFaults(t *testing.T) {
	file := filepath.Join(t.TempDir(), "topics.yaml")
	if err := os.WriteFile(file, []byte("topics: {orders: {records: [{value: one}]}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := Start(t, Apply(file), Set("topic.default_partitions", "2"), Set("cluster.balance_leaders", "false"))
	wantNode := func(got, want NodeID, state string) {
		t.Helper()
		if got != want {
			t.Errorf("node %d, want %d", got, want)
		}
		wantText(t, strings.Split(chronik(t, c, "dev ps"), "\n")[want], " "+state+" ")
	}
	if len(c.Brokers) != 3 || c.Registry != c.Nodes[0].Registry || c.Registry == "" {
		t.Errorf("brokers %v, registry %q", c.Brokers, c.Registry)
	}

	chronik(t, c, "group reset billing --topic orders --to earliest --create --yes")
	next := c.MoveCoordinator(t, "billing")
	wantNode(c.MoveCoordinatorTo(t, "billing", next), next, "ready")
	wantNode(c.SlowDown(t, Coordinator("billing"), 7*time.Millisecond), next, "slow+7ms")
	c.Heal(t, next)
	next = c.MoveLeader(t, "orders", 0)%3 + 1
	wantNode(c.MoveLeaderTo(t, "orders", 1, next), next, "ready")
	wantNode(c.Kill(t, Leader("orders", 1)), next, "dead")
	wantNode(c.Restart(t, c.Wipe(t, next)), next, "ready")
	wantNode(c.CutOff(t, next), next, "cut-off")
	wantNode(c.CutOffWithClients(t, next), next, "cut-off+clients")
	c.Heal(t)
	wantNode(c.Freeze(t, next), next, "frozen")
	c.FailNext(t, "Produce", "INVALID_RECORD", 2)
	wantText(t, chronik(t, c, "dev fail-next --request Produce --error INVALID_RECORD --json"), `"waiting": 3`)
	c.Reset(t)
	wantNode(next, next, "ready")
	wantText(t, c.Logs(1), "\nnode-3.log: ")
}

func TestRefusals(t *testing.T) {
	t.Setenv("CHRONIK_TOPIC_AUTOCREATE", "false")
	c := Start(t, Nodes(2), Secure())
	wantText(t, c.ClientFile, c.Dir)
	wantText(t, refusal(t, func(t testing.TB) { c.FailNext(t, "Prodce", "INVALID_RECORD", 1) }), "did you mean Produce")
	c.Kill(t, NodeID(1))
	wantText(t, refusal(t, func(t testing.TB) { c.RestartWithin(t, NodeID(2), time.Millisecond) }), "is not ready")

	if err := c.Stop(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(c.Dir); err == nil {
		t.Error("the directory is left")
	}
	wantText(t, c.Warnings(), "CHRONIK_TOPIC_AUTOCREATE")
	wantText(t, refusal(t, c.Reset), "the cluster is stopped")
}

func TestFailedStart(t *testing.T) {
	_, err := New(Set("no.such.setting", "1"))
	wantText(t, err, "no.such.setting")

	t.Setenv("PATH", t.TempDir())
	if _, err := New(); !errors.Is(err, ErrNoBinary) {
		t.Error(err)
	}
	t.Setenv(binaryVariable, "./from-the-environment")
	_, err = New()
	wantText(t, err, "cannot run ./from-the-environment")
	_, err = New(Program("./from-the-option"))
	wantText(t, err, "cannot run ./from-the-option")
}

func TestOldBinary(t *testing.T) {
	program := filepath.Join(t.TempDir(), "chronik")
	if err := os.WriteFile(program, []byte("#!/bin/sh\necho {}\nexec sleep 60\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := New(Program(program)); !errors.Is(err, ErrOldBinary) {
		t.Error(err)
	}
}

// TestUnusedErrors runs itself in a second process, which must pass, and name each error once without -v.
func TestUnusedErrors(t *testing.T) {
	if os.Getenv("WITH_UNUSED_ERRORS") != "" {
		c := Start(t, Nodes(1))
		c.FailNext(t, "EndTxn", "PRODUCER_FENCED", 1)
		wantText(t, refusal(t, func(t testing.TB) { c.AssertFiredWithin(t, 0) }), "PRODUCER_FENCED")
		c.Reset(t)
		c.AssertFired(t)
		c.FailNext(t, "Produce", "INVALID_RECORD", 1)
		return
	}

	t.Setenv("WITH_UNUSED_ERRORS", "1")
	out, err := exec.Command(os.Args[0], "-test.run=^TestUnusedErrors$").CombinedOutput()
	want := regexp.MustCompile(`^.*PRODUCER_FENCED.*TestUnusedErrors.*\n.*INVALID_RECORD.*TestUnusedErrors.*\nPASS`)
	if err != nil || !want.Match(out) {
		t.Errorf("%v: %s", err, out)
	}
}

func TestParallelTestsKeepTheirFaults(t *testing.T) {
	c := Start(t, Nodes(1))
	injected, checked, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		t.Run("first, with faults", func(t *testing.T) {
			defer func() {
				close(injected)
				<-checked
			}()
			c.FailNext(t, "EndTxn", "PRODUCER_FENCED", 1)
			c.Freeze(t, NodeID(1))
		})
	}()

	<-injected
	t.Run("first", func(t *testing.T) {
		c.AssertFiredWithin(t, 0)
		c.Heal(t)
		c.Reset(t)
		wantText(t, chronik(t, c, "dev ps"), " frozen ")
		wantText(t, chronik(t, c, "dev ps"), "PRODUCER_FENCED")
	})
	close(checked)
	<-ended

	reset := func(t *testing.T) {
		c.Reset(t)
		wantText(t, chronik(t, c, "dev ps"), " ready ")
	}
	t.Run("the faults of an ended test", reset)
	c.Freeze(t, NodeID(1))
	t.Run("the faults of the parent", reset)
}

// TestKilledTest runs itself in a second process, and kills that. The directory goes after the nodes.
func TestKilledTest(t *testing.T) {
	if os.Getenv("TO_BE_KILLED") != "" {
		fmt.Println(Start(t, Nodes(1)).Dir)
		_, _ = io.ReadAll(os.Stdin)
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestKilledTest$")
	cmd.Env = append(os.Environ(), "TO_BE_KILLED=1")
	_, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	dir, _ := bufio.NewReader(out).ReadString('\n')
	exists := func() bool { _, err := os.Stat(strings.TrimSpace(dir)); return err == nil }
	if !exists() {
		t.Errorf("no cluster: %s", dir)
	}
	_, _ = cmd.Process.Kill(), cmd.Wait()
	for deadline := time.Now().Add(time.Minute); exists(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s is left", dir)
		}
	}
}
