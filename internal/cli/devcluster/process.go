package devcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/devnode"
)

// Start starts the process of c.Nodes[i] and saves its pid. The process has its own process group,
// so that Ctrl-C in a terminal reaches only 'chronik dev'.
func (c *Cluster) Start(i int) error {
	n := &c.Nodes[i]
	log, err := os.OpenFile(c.LogPath(n.ID), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the child has its own copy
	if n.LogFrom, err = log.Seek(0, io.SeekEnd); err != nil {
		return err
	}
	cmd := exec.Command(n.Argv[0], n.Argv[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = ownGroup()
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return c.Isolated && strings.HasPrefix(strings.TrimPrefix(v, "\ufeff"), "CHRONIK_")
	})
	cmd.Env = append(cmd.Env, heldVariable+"=1")
	if c.Faults {
		cmd.Env = append(cmd.Env, n.faultsEnv())
	}
	release, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer func() { _ = release.Close() }()
	if err := cmd.Start(); err != nil {
		return err
	}
	n.PID = cmd.Process.Pid
	go func() { _ = cmd.Wait() }() // reaps the process; the reason for its end is in the node's log
	if err := c.save(); err != nil {
		return err
	}
	_, _ = io.WriteString(release, c.releaseText()) // if the node has ended, its log has the reason
	return nil
}

// StartAll starts all nodes, without the injected errors of an earlier run.
func (c *Cluster) StartAll() error {
	if err := devnode.FailuresOf(c.dir).Clear(); err != nil {
		return err
	}
	for i := range c.Nodes {
		if err := c.Start(i); err != nil {
			return err
		}
	}
	return nil
}

// restart starts node id again. It kills the node first if it runs. The caller has the lock of the cluster.
func (c *Cluster) restart(id int) (Node, error) {
	n, err := c.Node(id)
	if err != nil {
		return Node{}, err
	}
	if !c.running() {
		return Node{}, hint.With(fmt.Errorf("no dev cluster runs on %s", c.dir),
			"no process would stop the node later: start 'chronik dev' again")
	}
	if n.Alive() {
		if err := n.Kill(); err != nil {
			return Node{}, err
		}
	}
	if err := n.checkPorts(); err != nil { // another program would answer instead of the node
		return Node{}, hint.With(err, "another process uses this port: stop it")
	}
	n.Notice = n.dropBlockedRegistry()
	for i := range c.Nodes {
		if c.Nodes[i].ID == id {
			err = c.Start(i)
		}
	}
	return *n, err
}

// Node returns node id.
func (c *Cluster) Node(id int) (*Node, error) {
	for i := range c.Nodes {
		if c.Nodes[i].ID == id {
			return &c.Nodes[i], nil
		}
	}
	return nil, hint.With(fmt.Errorf("no node %d in %s: it has %d, whose ids begin at 1", id, c.File(), len(c.Nodes)),
		"'chronik dev ps' shows the nodes")
}

// WaitReady waits until every node serves clients, and writes a line for each to out.
func (c *Cluster) WaitReady(ctx context.Context, out io.Writer, limit time.Duration) error {
	deadline := time.Now().Add(limit)
	for i := range c.Nodes {
		n := &c.Nodes[i]
		switch err := c.WaitNode(ctx, n, time.Until(deadline)); {
		case errors.Is(err, ErrNotReady):
			return hint.With(fmt.Errorf("node %d is not ready after %v", n.ID, limit), "see its log: "+c.LogPath(n.ID))
		case err != nil:
			return err
		}
		fmt.Fprintf(out, "node %d  pid %-7d kafka %s  admin %s://%s\n", n.ID, n.PID, n.Kafka, c.AdminScheme(), n.Admin)
	}
	return nil
}

// ErrNotReady means that a node runs and does not serve clients yet.
var ErrNotReady = errors.New("not ready yet")

// WaitNode waits until a node serves clients. It returns ErrNotReady at the limit, and another error if the process has
// ended.
func (c *Cluster) WaitNode(ctx context.Context, n *Node, limit time.Duration) error {
	began := time.Now()
	for !n.Ready(ctx) {
		if !n.Alive() {
			return hint.With(fmt.Errorf("node %d ended at start%s", n.ID, c.LastError(n)),
				"see its log: "+c.LogPath(n.ID))
		}
		if time.Since(began) > limit {
			return ErrNotReady
		}
		// Most nodes are ready within a moment. One that is not gets fewer and fewer requests.
		if !task.Sleep(ctx, min(2*time.Millisecond+time.Since(began)/20, 50*time.Millisecond)) {
			return ctx.Err()
		}
	}
	return nil
}

// Ready reports whether the node answers /readyz with 200.
func (n *Node) Ready(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := n.Get(ctx, "/readyz")
	return err == nil
}

// Get returns a page of the node's admin address.
func (n *Node) Get(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Admin+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("node %d: %s: %s: %s", n.ID, path, resp.Status, bytes.TrimSpace(body))
	}
	return body, err
}

// Wipe removes the data of a node that does not run. If its directory is a mount point, the empty directory stays.
func (n *Node) Wipe() error {
	err := os.RemoveAll(n.Dir)
	if left, readErr := os.ReadDir(n.Dir); readErr == nil && len(left) == 0 {
		return nil
	}
	return err
}

// recentLog returns at most the last MiB that the node logged since its start. The file also holds earlier runs.
func (c *Cluster) recentLog(n *Node) string {
	f, err := os.Open(c.LogPath(n.ID))
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }() // read only
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return ""
	}
	from := max(n.LogFrom, end-1<<20)
	b := make([]byte, max(end-from, 0))
	if _, err := f.ReadAt(b, from); err != nil {
		return ""
	}
	return string(b)
}

// LogEnd returns at most the last ten lines that the node logged since its start.
func (c *Cluster) LogEnd(n *Node) string {
	lines := strings.SplitAfter(c.recentLog(n), "\n")
	return strings.Join(lines[max(0, len(lines)-11):], "")
}

// LastError returns ": " and the last error that the node logged since its start, or "".
func (c *Cluster) LastError(n *Node) string {
	found := fatalLine.FindAllString(c.recentLog(n), -1)
	if found == nil {
		return ""
	}
	return ": " + strings.TrimPrefix(found[len(found)-1], "chronik: error: ")
}

// fatalLine matches the line with which a node or Go's runtime ends.
var fatalLine = regexp.MustCompile(`(?m)(chronik: error|^panic|^fatal error): .*`)

// Died reports whether the node's process has ended although Kill was not called.
func (c *Cluster) Died(n *Node) bool {
	return n.PID > 0 && !n.Alive() && !strings.Contains(c.recentLog(n), n.killNote())
}

// killNote is the line that Kill adds to the node's log.
func (n *Node) killNote() string { return fmt.Sprintf("chronik dev kills pid %d\n", n.PID) }

// Alive reports whether the node's process runs. It compares the command line, because the system
// may have given the pid to another process.
func (n *Node) Alive() bool { return n.PID > 0 && alive(n.PID, n.Dir) }

// Kill sends SIGKILL and waits until the process has ended.
func (n *Node) Kill() error {
	if log, err := os.OpenFile(n.Dir+".log", os.O_APPEND|os.O_WRONLY, 0); err == nil {
		_, _ = log.WriteString(n.killNote()) // without it, the user gets a needless warning
		_ = log.Close()
	}
	if err := send(n.PID, syscall.SIGKILL); err != nil {
		return err
	}
	for range 2500 {
		if !n.Alive() {
			return nil
		}
		time.Sleep(2 * time.Millisecond)
	}
	return fmt.Errorf("node %d (pid %d) does not go away", n.ID, n.PID)
}

// KillAll kills the nodes that run and waits until they have ended, so that their files can be removed.
func (c *Cluster) KillAll() {
	for _, n := range c.Nodes {
		if n.Alive() {
			_ = send(n.PID, syscall.SIGKILL) // an error means that it has just ended
		}
	}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.Alive() {
			_ = n.Kill() // the guard process tries again later
		}
	}
}

// StopAll asks every node to stop and waits up to ten seconds. It kills the nodes that still run then.
func (c *Cluster) StopAll() error {
	if cur, err := Load(c.dir); err == nil {
		c.Nodes = cur.Nodes // 'chronik dev restart' may have started other processes
	}
	for _, n := range c.Nodes {
		if n.Alive() {
			_ = send(n.PID, syscall.SIGTERM) // an error means that it has just ended
			_ = resume(n.PID)                // it may be frozen
		}
	}
	deadline := time.Now().Add(10 * time.Second)
	for time.Now().Before(deadline) {
		if !slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Alive() }) {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	c.KillAll()
	return errors.New("some nodes did not stop within 10s and were killed")
}
