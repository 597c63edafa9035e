package harness

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// Process is one node that 'chronik dev' does not manage. It runs alone, or beside a Cluster.
type Process struct {
	Node
	// Began is the time just before the exec.
	Began time.Time

	tb    testing.TB
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
	err   error // how the process has ended, once ended is closed
}

// NewNode describes a node of the build exe with free addresses. more are further arguments of 'chronik start'.
func NewNode(tb testing.TB, exe, dir string, more ...string) Node {
	tb.Helper()
	n := Node{Kafka: testkit.Addr(tb), Raft: testkit.Addr(tb), Admin: testkit.Addr(tb), Dir: dir}
	n.Argv = slices.Concat([]string{
		exe, "start", "--data-dir", dir, "--kafka-addr", n.Kafka, "--raft-addr", n.Raft, "--admin-addr", n.Admin,
	}, FoundingFlags(tb, exe), more)
	return n
}

// FoundingFlags returns the flags with which a node of the build exe founds its cluster by itself. Earlier releases need
// none, and some would refuse them.
func FoundingFlags(tb testing.TB, exe string) []string {
	tb.Helper()
	if exe != Binary(tb) {
		return nil
	}
	return []string{"--set", "node.require_format=false"}
}

// Exec starts a node, and kills it when the test ends. It does not wait until the node listens. The test fails if the
// node's log contains a panic.
func Exec(tb testing.TB, n Node) *Process {
	tb.Helper()
	Slot(tb)
	p := &Process{Node: n, tb: tb, log: filepath.Join(tb.TempDir(), "node.log"), ended: make(chan struct{})}
	out, err := os.Create(p.log)
	testkit.NoErr(tb, err)
	defer func() { _ = out.Close() }() // the child has its own
	p.cmd = exec.Command(n.Argv[0], n.Argv[1:]...)
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.Began = time.Now()
	testkit.NoErr(tb, p.cmd.Start())
	p.PID = p.cmd.Process.Pid
	go func() {
		defer close(p.ended)
		p.err = p.cmd.Wait()
	}()
	tb.Cleanup(func() {
		p.Kill()
		CheckLogs(tb, "--- node-alone.log\n"+p.Log())
	})
	return p
}

// Run is like Exec, but waits until the node accepts connections of clients.
func Run(tb testing.TB, n Node) *Process {
	tb.Helper()
	p := Exec(tb, n)
	for ; ; time.Sleep(2 * time.Millisecond) { // often, because tests measure the time of a start
		conn, err := net.Dial("tcp", n.Kafka)
		if err == nil {
			_ = conn.Close()
			return p
		}
		if p.Ended() || time.Since(p.Began) > time.Minute {
			tb.Fatalf("the node does not listen: %v", err)
		}
	}
}

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Kill sends SIGKILL and waits until the process is gone.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // it may have ended already
	<-p.ended
}

// Stop sends SIGTERM and waits until the process is gone. It returns an error unless the exit code is 0.
func (p *Process) Stop() error {
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.ended:
		return p.err
	case <-time.After(time.Minute):
		return errors.New("the node does not stop")
	}
}

// Log returns what the node has printed so far.
func (p *Process) Log() string {
	b, _ := os.ReadFile(p.log)
	return string(b)
}

// CopyDir replaces the directory to with a copy of from, as an operator does who restores a disk.
func CopyDir(tb testing.TB, from, to string) {
	tb.Helper()
	testkit.NoErr(tb, os.RemoveAll(to))
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		tb.Fatalf("cp: %v %s", err, out)
	}
}
