//go:build long

package mirror

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// atTerminal runs a command of the mirror whose input is a terminal, at which the answer was typed.
func (m *mirror) atTerminal(answer, action string, args ...string) (string, error) {
	m.t.Helper()
	keyboard, terminal := harness.Terminal(m.t)
	testkit.Must(keyboard.WriteString(answer + "\n"))
	args = append([]string{"mirror", action, m.name, "--bootstrap", m.bootstrap()}, args...)
	cmd := exec.CommandContext(m.t.Context(), harness.Binary(m.t), args...)
	cmd.Stdin = terminal
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// obstacle returns the first reason why a topic is not ready for a step.
func (m *mirror) obstacle(step, topic string) string {
	m.t.Helper()
	var check api.MirrorCheck
	m.CLIJSON(&check, "mirror", "check", m.name, topic)

	i := slices.IndexFunc(check.Steps, func(s api.CheckedStep) bool { return s.Step == step })
	if i < 0 || check.Steps[i].Result != api.CheckNotReady || len(check.Steps[i].Findings) == 0 {
		m.t.Fatalf("the step %s has no obstacle: %+v", step, check)
	}
	return check.Steps[i].Findings[0].Text
}

// lastLines returns the result of a command, without the progress before it.
func lastLines(out string, n int) string {
	lines := strings.Split(strings.TrimSpace(out), "\n")
	return strings.Join(lines[max(len(lines)-n, 0):], "\n")
}

// TestQuestions checks that the irreversible steps warn and ask at a terminal, and only there.
func TestQuestions(t *testing.T) {
	t.Parallel()
	east := startChronik(t, harness.Options{Nodes: 1})
	for _, topic := range []string{"a", "b", "c", "d"} {
		east.create(topic, 1)
	}
	west := &mirror{startChronik(t, harness.Options{Nodes: 1}), "east"}
	west.run("create", "--from", east.bootstrap())
	west.await(api.MirrorStateMirroring)
	for _, line := range []string{"promote --all --close-source", "failover a --accept-loss", "delete", "recopy a"} {
		words := strings.Fields(line)
		out, err := west.atTerminal("no", words[0], words[1:]...)
		if err == nil {
			t.Fatalf("%s goes on after a no:\n%s", line, out)
		}

		// The report of a promotion depends on the time and on the disk.
		testkit.Golden(t, line, out, testkit.MaskPattern(`(?s)^copy: .*\n(cluster: )`, "${1}"),
			testkit.MaskPattern(`(?m)^cluster: .*`, "cluster: <cluster>"))
	}
	testkit.Golden(t, "promote --all --dry-run", west.run("promote", "--all", "--dry-run"))
	testkit.Golden(t, "recopy a --dry-run", west.run("recopy", "a", "--dry-run"))
	west.run("pause", "d")
	paused := west.obstacle(api.StepCopy, "d")
	testkit.Golden(t, "a paused topic", paused)
	for _, line := range []string{
		"check", "check d --json", "promote --all --if-ready",
		"promote d --if-ready --dry-run",
	} {
		words := strings.Fields(line)
		out, err := west.try(words[0], words[1:]...)
		if err == nil || !strings.Contains(out+err.Error(), paused) {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	if out, _ := west.atTerminal("no", "promote", "--all"); !strings.Contains(out, api.StepCopy+": "+api.CheckNotReady) {
		t.Fatal(out)
	}
	west.run("check", "a", "--step", "consumers,way-back")
	west.run("resume", "d")
	west.await(api.MirrorStateMirroring, "a", "b", "c", "d")
	_, err := west.atTerminal("yes", "failover", "a", "--accept-loss")
	testkit.NoErr(t, err)
	_, err = west.atTerminal("no", "failover", "b", "--yes", "--accept-loss")
	testkit.NoErr(t, err)
	if out, err := west.try("failover", "c"); err == nil {
		t.Fatalf("a failover goes on while the source runs:\n%s", out)
	}
	west.run("failover", "c", "--accept-loss")
	west.await(api.MirrorStateFailedOver, "a", "b", "c")
	eventually(t, "d is promoted", func() error {
		out, err := west.try("promote", "--all", "--if-ready")
		if err == nil {
			testkit.Golden(t, "promote --all --if-ready", lastLines(out, 1))
		}
		return err
	})
	west.run("delete")
}

// TestLateRecords checks that the printed command reads late records, whichever client file this cluster needs,
// and that a script gets the warning of them.
func TestLateRecords(t *testing.T) {
	t.Parallel()
	east := startChronik(t, harness.Options{Nodes: 1})
	east.create("pay", 1)
	west := &mirror{startChronik(t, harness.Options{Nodes: 1}), "east"}
	west.run("create", "--from", east.bootstrap())
	west.await(api.MirrorStateMirroring)
	west.run("failover", "pay", "--accept-loss")
	testkit.NoErr(t, east.write("pay", "late-", 1))
	var command string
	eventually(t, "the late record is noticed", func() error {
		out, err := west.try("status", "pay")
		command = regexp.MustCompile(`chronik consume .*`).FindString(out)
		if command == "" {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	shell := newManual(t)
	shell.replace = strings.NewReplacer()
	testkit.Golden(t, "delete", shell.run("chronik mirror delete east --bootstrap "+west.bootstrap()))
	shell.write("west.properties", "security.protocol=SSL\n")
	shell.run("CHRONIK_CLIENT=west.properties "+command, "late-0\n")
}

// throughRelay is the flag with which a mirror connects to a relay instead of the brokers.
const throughRelay = "--resolve=127.0.0.1=" + relayHost

const relayHost = "127.0.0.2"

// relay stands before a cluster. It has the brokers' ports at another loopback address.
type relay struct {
	mu      sync.Mutex
	open    context.Context // ends with the next cut
	end     context.CancelFunc
	instead string // the address to which all ports lead; empty: the brokers
}

func startRelay(t *testing.T, addrs []string) *relay {
	r := &relay{}
	r.mend()
	var tasks sync.WaitGroup
	t.Cleanup(func() {
		r.cut()
		tasks.Wait()
	})
	for _, addr := range addrs {
		_, port, err := net.SplitHostPort(addr)
		testkit.NoErr(t, err)
		l, err := net.Listen("tcp", relayHost+":"+port)
		testkit.NoErr(t, err)
		t.Cleanup(func() { _ = l.Close() })
		tasks.Go(func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				tasks.Go(func() { r.serve(conn, addr) })
			}
		})
	}
	return r
}

func (r *relay) serve(client net.Conn, addr string) {
	defer func() { _ = client.Close() }()
	r.mu.Lock()
	ctx, cancel := context.WithCancel(r.open)
	addr = cmp.Or(r.instead, addr)
	r.mu.Unlock()
	defer cancel()
	broker, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _, _ = client.Close(), broker.Close() })
	var directions sync.WaitGroup
	for _, ends := range [][2]net.Conn{{client, broker}, {broker, client}} {
		directions.Go(func() {
			defer cancel()
			_, _ = ends[0].(*net.TCPConn).WriteTo(ends[1]) // each error ends the connection
		})
	}
	directions.Wait()
}

// cut ends all connections, and refuses new ones until mend.
func (r *relay) cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.end()
}

// redirect ends all connections, and leads new ones to another address.
func (r *relay) redirect(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.end()
	r.instead = addr
	r.open, r.end = context.WithCancel(context.Background())
}

func (r *relay) mend() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open, r.end = context.WithCancel(context.Background())
}

func TestResumeFailsIfARollbackStaysStopped(t *testing.T) {
	t.Parallel()
	east := startChronik(t, harness.Options{Nodes: 1})
	east.create("pay", 1)
	west := &mirror{startChronik(t, harness.Options{Nodes: 1}), "east"}
	west.run("create", "--from", east.bootstrap())
	west.run("promote", "pay", "--keep-source", "1h")
	testkit.NoErr(t, errors.Join(east.write("pay", "late-", 1), west.write("pay", "own-", 1)))
	eventually(t, "the rollback copy has stopped", func() error {
		return onlyIf(west.topics()[0].RollbackCopy.Reason == "", "it has not")
	})
	out, err := west.try("resume", "--all")
	if err == nil {
		t.Fatalf("the command has not failed:\n%s", out)
	}
	testkit.Golden(t, "resume --all", out+harness.ErrorLines(err.Error()))
	west.run("resume", "pay", "--accept-loss")
}
