//go:build long

package defaults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a host: a data directory, a settings file, and perhaps a running process.
type node struct {
	t                  *testing.T
	id                 int
	dir                string
	kafka, raft, admin string
	// lines are those of its settings file.
	lines   []string
	process *harness.Process
}

// cluster has the nodes that the operator's commands ask.
type cluster struct {
	t     *testing.T
	nodes []*node
	// client is the properties file of the commands, or "".
	client string
}

// newCluster describes nodes at free addresses, and starts none. All their files have the given lines.
func newCluster(t *testing.T, size int, lines ...string) *cluster {
	c := &cluster{t: t}
	var peers []string
	for id := 1; id <= size; id++ {
		n := newNode(t, id)
		c.nodes = append(c.nodes, n)
		peers = append(peers, fmt.Sprintf(`"%d@%s"`, id, n.raft))
	}
	for _, n := range c.nodes {
		n.lines = append(slices.Clone(lines), "cluster.peers = ["+strings.Join(peers, ", ")+"]")
	}
	return c
}

func newNode(t *testing.T, id int) *node {
	return &node{
		t: t, id: id, dir: filepath.Join(t.TempDir(), "data"),
		kafka: testkit.Addr(t), raft: testkit.Addr(t), admin: testkit.Addr(t),
	}
}

// start does not wait until the node is ready. env has further environment variables.
func (n *node) start(env ...string) {
	n.t.Helper()
	file := n.dir + ".toml"
	testkit.NoErr(n.t, os.WriteFile(file, []byte(strings.Join(n.lines, "\n")), 0o600))

	n.process = harness.Exec(n.t, harness.Node{Argv: slices.Concat([]string{"env"}, env, []string{
		harness.Binary(n.t), "start", "--config", file, "--node-id", fmt.Sprint(n.id), "--data-dir", n.dir,
		"--kafka-addr", n.kafka, "--raft-addr", n.raft, "--admin-addr", n.admin,
	})})
}

func (n *node) stop() {
	n.t.Helper()
	testkit.NoErr(n.t, n.process.Stop())
}

// forget removes the lines of these settings from the node's file. It returns a function that puts them back.
func (n *node) forget(settings ...string) (remember func()) {
	n.t.Helper()
	before := n.lines
	n.lines = slices.DeleteFunc(slices.Clone(before), func(line string) bool {
		return slices.Contains(settings, strings.Fields(line)[0])
	})
	if len(n.lines) != len(before)-len(settings) {
		n.t.Fatalf("the file does not have %v: %q", settings, before)
	}
	return func() { n.lines = before }
}

// unmount leaves the stopped node with an empty mount point. It returns a function that mounts the volume again.
func (n *node) unmount() (mount func()) {
	n.t.Helper()
	testkit.NoErr(n.t, os.Rename(n.dir, n.dir+".volume"))
	testkit.NoErr(n.t, os.Mkdir(n.dir, 0o755))
	return func() {
		testkit.NoErr(n.t, os.RemoveAll(n.dir))
		testkit.NoErr(n.t, os.Rename(n.dir+".volume", n.dir))
	}
}

// awaitLog waits until the node's log has the text.
func (n *node) awaitLog(text string) {
	n.t.Helper()
	await(n.t, fmt.Sprintf("node %d logs %q", n.id, text), func() bool {
		return strings.Contains(n.process.Log(), text)
	})
}

// mustRefuse checks that the process exits with a message that has the text.
func (n *node) mustRefuse(text string) {
	n.t.Helper()
	await(n.t, fmt.Sprintf("node %d exits", n.id), n.process.Ended)
	if log := n.process.Log(); !strings.Contains(log, text) {
		n.t.Errorf("node %d does not name %s:\n%s", n.id, text, log)
	}
}

func (c *cluster) start() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.start()
	}
}

func (c *cluster) stop() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.stop()
	}
}

// found starts the nodes, and founds their cluster as the manual says.
func (c *cluster) found() {
	c.t.Helper()
	c.start()
	for _, n := range c.nodes {
		n.awaitLog("chronik cluster init")
	}
	c.must("", "cluster", "init", "--local", c.nodes[0].dir)
	c.awaitReady()
}

func (c *cluster) awaitReady() {
	c.t.Helper()
	for _, n := range c.nodes {
		c.must("", "ready", "--wait", "2m", "--data-dir", n.dir)
	}
}

func (c *cluster) awaitHealth() {
	c.t.Helper()
	c.must("", "health", "--wait", "2m")
}

// run runs a command, and ends it after the limit. It returns the standard output.
func (c *cluster) run(limit time.Duration, input string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, harness.Binary(c.t), args...)

	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.kafka)
	}
	cmd.Env = []string{"CHRONIK_BOOTSTRAP=" + strings.Join(addrs, ","), "HOME=" + filepath.Dir(c.nodes[0].dir)}
	if c.client != "" {
		cmd.Env = append(cmd.Env, "CHRONIK_CLIENT="+c.client)
	}

	var out, errs strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("chronik %s: %w\n%s%s", strings.Join(args, " "), err, &out, &errs)
	}
	return out.String(), nil
}

func (c *cluster) must(input string, args ...string) string {
	c.t.Helper()
	out, err := c.run(3*time.Minute, input, args...)
	testkit.NoErr(c.t, err)
	return out
}

// mustFail checks that a command has no success within ten seconds, and returns its standard output.
func (c *cluster) mustFail(input string, args ...string) string {
	c.t.Helper()
	out, err := c.run(10*time.Second, input, args...)
	if err == nil {
		c.t.Errorf("chronik %s succeeds:\n%.300s", strings.Join(args, " "), out)
	}
	return out
}

// records returns the input for so many distinct records.
func records(prefix string, count int) string {
	var b strings.Builder
	for i := range count {
		fmt.Fprintf(&b, "%s-%04d-%s\n", prefix, i, strings.Repeat("x", 1000))
	}
	return b.String()
}

// read returns the sorted records of a topic.
func (c *cluster) read(topic string) []string {
	c.t.Helper()
	return slices.Sorted(strings.Lines(c.must("", "consume", topic, "--from-beginning", "--exit-at-end")))
}

// mustHave checks that the topic has exactly the acknowledged records.
func (c *cluster) mustHave(topic, acknowledged string) {
	c.t.Helper()
	if got, want := c.read(topic), slices.Sorted(strings.Lines(acknowledged)); !slices.Equal(got, want) {
		c.t.Errorf("%s has %d records, which are not the %d acknowledged ones", topic, len(got), len(want))
	}
}

func await(t *testing.T, what string, isDone func() bool) {
	t.Helper()
	for began := time.Now(); !isDone(); time.Sleep(500 * time.Millisecond) {
		if time.Since(began) > 3*time.Minute {
			t.Fatalf("not within three minutes: %s", what)
		}
	}
}
