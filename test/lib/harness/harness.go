// Package harness is the one way in which tests start real nodes. It builds the chronik binary once. Start runs a
// Cluster with 'chronik dev', whose nodes a test can kill, restart, wipe and query. Run starts a single Process.
//
// Tests that use it have the build tag long, so that 'go test ./...' does not even compile them. 'make verify' runs them.
package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness/hosts"
)

// Node is a node as dev.json names it.
type Node struct {
	ID    int      `json:"id"`
	PID   int      `json:"pid"`
	Kafka string   `json:"kafka"`
	Raft  string   `json:"raft"`
	Admin string   `json:"admin"`
	Dir   string   `json:"dir"`
	Argv  []string `json:"argv"`
	// Registry is host:port of the schema registry. It is empty for a node that has started with an earlier release.
	Registry string `json:"registry,omitempty"`
}

const registrySetting = "registry.listen="

// Options of a cluster.
type Options struct {
	Nodes     int // 3 when 0
	Threshold int // snapshot.threshold_entries
	Set       []string
	// SetFor returns further settings of one node, such as its rack.
	SetFor func(id int) []string
	// DirFor returns the data directory of one node, for a test that has its own disks.
	DirFor func(id int) string
	Exe    string // the build to start with; if empty, a build of this source tree
	// Namespaces gives each node a network namespace, so that Cluster.Net can cut connections. Needs root.
	Namespaces bool
	// Hosts is like Namespaces, and also gives each node a disk for its data and one for its raftlog. Cluster.Hosts has
	// their faults. Not with DiskBytes.
	Hosts bool
	// Proxied puts a proxy between any two nodes, so that Cluster.Proxy can disturb them. Not with Namespaces.
	Proxied bool
	// Secure starts 'chronik dev --secure'. The methods of Cluster log in as its administrator.
	Secure bool
	// Faults lets the nodes take the faults of 'chronik dev'. Other tests need the sockets of production.
	Faults bool
	// DiskBytes gives each node a file system of that size, so that FillDisk can fill it. Needs root.
	DiskBytes int64
}

// Cluster is a running 'chronik dev'.
type Cluster struct {
	TB   testing.TB
	Dir  string
	Exe  string
	base int
	cmd  *exec.Cmd
	// Hosts, Net and Proxy are set if Options asked for them.
	Hosts *hosts.Hosts
	Net   *Net
	Proxy *Proxy
	admin *clientconfig.File // nil without Options.Secure
}

// slots is how many test processes may run clusters at the same time. The clusters mostly wait, for elections and
// timeouts. Benchmarks judge times, so they have only one.
const slots = 3

// slot is the place of this test process among those that run clusters.
var slot struct {
	sync.Mutex
	users int   // tests that run a cluster now
	bases []int // base ports of their clusters
	file  *os.File
	index int
}

// Slot waits until this test process may run a cluster, and keeps its place until the test ends.
func Slot(tb testing.TB) {
	tb.Helper()
	slot.Lock()
	defer slot.Unlock()
	for slot.users == 0 && !takeSlot(tb) {
		time.Sleep(50 * time.Millisecond)
	}
	slot.users++
	tb.Cleanup(func() {
		slot.Lock()
		defer slot.Unlock()
		slot.users--
		if slot.users == 0 {
			_ = slot.file.Close() // this releases the lock
		}
	})
}

// takeSlot locks the file of a free slot, if there is one.
func takeSlot(tb testing.TB) bool {
	tb.Helper()
	n := slots
	if testkit.JudgesTimes {
		n = 1
	}
	for i := range n {
		f, err := os.OpenFile(filepath.Join(os.TempDir(), fmt.Sprintf("chronik-test-%d.lock", i)),
			os.O_CREATE|os.O_RDWR, 0o666)
		if err != nil {
			tb.Fatal(err)
		}
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			slot.file, slot.index = f, i
			return true
		}
		_ = f.Close()
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			tb.Fatal(err)
		}
	}
	return false
}

// AtMost fails a benchmark if something took longer than limit. In other tests, it only logs such a time.
func AtMost(tb testing.TB, what string, took, limit time.Duration) {
	tb.Helper()
	switch {
	case took <= limit:
	case !testkit.JudgesTimes:
		tb.Logf("%s: %v, longer than %v; with CHRONIK_TEST_TIMES=1, that is a failure", what, took, limit)
	default:
		tb.Errorf("%s: %v, the limit is %v", what, took, limit)
	}
}

// Start runs a cluster until the test ends. The test fails if a node's log contains a panic.
func Start(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	exe := o.Exe
	if exe == "" {
		exe = Binary(tb) // build before taking the lock, so that other tests do not wait for the compiler
	}
	Slot(tb)
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	c := &Cluster{TB: tb, Dir: tb.TempDir(), Exe: exe, base: FreeBase(tb, o.Nodes+2)} // room for two more nodes
	if o.Hosts || o.Namespaces || o.Proxied || o.DiskBytes > 0 || o.SetFor != nil || o.DirFor != nil {
		c.startOwn(tb, o)
		return c
	}
	args := []string{"dev", "--nodes", fmt.Sprint(o.Nodes), "--data-dir", c.Dir, "--base-port", fmt.Sprint(c.base)}
	if o.Threshold > 0 {
		args = append(args, "--snapshot-threshold", fmt.Sprint(o.Threshold))
	}
	for _, s := range o.Set {
		args = append(args, "--set", s)
	}
	if o.Secure {
		args = append(args, "--secure")
	}
	if !o.Faults && o.Exe == "" { // releases lack the flag
		args = append(args, "--faults=false")
	}
	c.cmd = exec.Command(c.Exe, args...)
	out, err := os.Create(filepath.Join(c.Dir, "dev.out"))
	if err != nil {
		tb.Fatal(err)
	}
	c.cmd.Stdout, c.cmd.Stderr = out, out
	if err := c.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		c.stop()
		_ = out.Close()
		CheckLogs(tb, c.Logs())
	})
	c.Eventually(60*time.Second, "dev says ready", func() error {
		b, err := os.ReadFile(out.Name())
		if err != nil {
			return err
		}
		if strings.Contains(string(b), "chronik: error") {
			tb.Fatalf("dev failed: %s\n%s", b, c.Logs())
		}
		if !strings.Contains(string(b), "ready after") {
			return fmt.Errorf("dev printed: %s", b)
		}
		return nil
	})
	if o.Secure {
		c.LogIn(c.ClientFile())
	}
	return c
}

// FreeBase finds a base port whose node ports are all free. They lie below the ports that the system gives to outgoing
// connections, so that a stopped node finds its ports free when it starts again. Each slot has its own range. The
// caller holds a slot.
func FreeBase(tb testing.TB, nodes int) int {
	tb.Helper()
	const first, all = 10_000, 22_000
	const block = 400 // the ports of a cluster: 100 each for Kafka, Raft, admin and the schema registry
	slot.Lock()
	defer slot.Unlock()
	for range 500 {
		base := first + slot.index*all/slots + rand.IntN(all/slots-block)
		if slices.ContainsFunc(slot.bases, func(other int) bool { return max(base-other, other-base) < block }) ||
			!allFree(base, nodes) {
			continue
		}
		slot.bases = append(slot.bases, base)
		tb.Cleanup(func() {
			slot.Lock()
			defer slot.Unlock()
			slot.bases = slices.DeleteFunc(slot.bases, func(b int) bool { return b == base })
		})
		return base
	}
	tb.Fatal("no free ports")
	return 0
}

func allFree(base, nodes int) bool {
	for i := range nodes {
		for _, p := range []int{base + i, base + 100 + i, base + 200 + i, base + 300 + i} {
			l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", p))
			if err != nil {
				return false
			}
			_ = l.Close()
		}
	}
	return true
}

func (c *Cluster) stop() {
	_ = c.cmd.Process.Signal(syscall.SIGTERM)
	done := make(chan struct{})
	go func() { _ = c.cmd.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		_ = c.cmd.Process.Kill()
		<-done
	}
}

// CheckLogs fails the test if a node panicked, and prints the logs of a failed test.
func CheckLogs(tb testing.TB, logs string) {
	for _, bad := range []string{"panic:", "fatal error:", "DATA RACE", "invariant broken"} {
		if strings.Contains(logs, bad) {
			tb.Errorf("a node's log shows %q", bad)
		}
	}
	if !tb.Failed() {
		return
	}
	if keep := os.Getenv("CHRONIK_TEST_KEEP"); keep != "" {
		name := filepath.Join(keep, strings.ReplaceAll(tb.Name(), "/", "_")+".log")
		before, _ := os.ReadFile(name) // a test may have several clusters
		_ = os.WriteFile(name, append(before, logs...), 0o644)
	}
	// Only the end of each log, so that a long one does not hide the others.
	for log := range strings.SplitSeq(logs, "--- node-") {
		if log != "" {
			tb.Logf("log of node-%s", log[:min(len(log), 6)]+log[max(min(len(log), 6), len(log)-15_000):])
		}
	}
}

// Logs returns all nodes' logs.
func (c *Cluster) Logs() string {
	var sb strings.Builder
	files, _ := filepath.Glob(filepath.Join(c.Dir, "node-*.log"))
	for _, f := range files {
		b, _ := os.ReadFile(f)
		fmt.Fprintf(&sb, "--- %s\n%s", filepath.Base(f), b)
	}
	return sb.String()
}

// NodeLog returns node id's log.
func (c *Cluster) NodeLog(id int) string {
	b, _ := os.ReadFile(filepath.Join(c.Dir, fmt.Sprintf("node-%d.log", id)))
	return string(b)
}

// Nodes reads dev.json.
func (c *Cluster) Nodes() []Node {
	c.TB.Helper()
	b, err := os.ReadFile(filepath.Join(c.Dir, "dev.json"))
	if err != nil {
		c.TB.Fatal(err)
	}
	var dev struct {
		Nodes []Node `json:"nodes"`
	}
	if err := json.Unmarshal(b, &dev); err != nil {
		c.TB.Fatal(err)
	}
	return dev.Nodes
}

// Node returns node id.
func (c *Cluster) Node(id int) Node {
	c.TB.Helper()
	for _, n := range c.Nodes() {
		if n.ID == id {
			return n
		}
	}
	c.TB.Fatalf("no node %d", id)
	return Node{}
}

// Bootstrap returns every node's Kafka address.
func (c *Cluster) Bootstrap() []string {
	c.TB.Helper()
	var addrs []string
	for _, n := range c.Nodes() {
		addrs = append(addrs, n.Kafka)
	}
	return addrs
}

// CLI runs chronik with args against the cluster and returns its standard output.
func (c *Cluster) CLI(args ...string) (string, error) {
	return c.CLIInput("", args...)
}

// CLIInput is CLI with standard input.
func (c *Cluster) CLIInput(stdin string, args ...string) (string, error) {
	cmd := exec.Command(c.Exe, args...)
	cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+strings.Join(c.Bootstrap(), ","))
	if c.admin != nil {
		cmd.Env = append(cmd.Env, "CHRONIK_CLIENT="+c.admin.Path)
	}
	cmd.Stdin = strings.NewReader(stdin)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("chronik %s: %w: %s", strings.Join(args, " "), err, errs.String())
	}
	return out.String(), nil
}

// Must is CLI for a command that must succeed.
func (c *Cluster) Must(args ...string) string {
	c.TB.Helper()
	out, err := c.CLI(args...)
	if err != nil {
		c.TB.Fatalf("%v\n%s", err, out)
	}
	return out
}

// Kill sends node id SIGKILL and waits until it is gone.
func (c *Cluster) Kill(id int) {
	c.TB.Helper()
	c.Must("dev", "kill", fmt.Sprint(id), "--data-dir", c.Dir)
}

// KillAll ends all nodes at the same moment. Between two calls of Kill, the others have time to elect and to back up.
func (c *Cluster) KillAll() {
	c.TB.Helper()
	for _, n := range c.SignalAll(syscall.SIGSTOP) {
		c.Kill(n.ID)
	}
}

// SignalAll sends a signal to the nodes that run, and returns them.
func (c *Cluster) SignalAll(sig syscall.Signal) []Node {
	c.TB.Helper()
	nodes := slices.DeleteFunc(c.Nodes(), func(n Node) bool { return !n.Alive() })
	for _, n := range nodes {
		if err := syscall.Kill(n.PID, sig); err != nil {
			c.TB.Fatalf("signal node %d: %v", n.ID, err)
		}
	}
	return nodes
}

// Restart starts node id and does not wait until it is ready. Earlier releases never wait, and have no flag for it.
func (c *Cluster) Restart(id int) {
	c.TB.Helper()
	args := []string{"dev", "restart", fmt.Sprint(id), "--data-dir", c.Dir}
	if out, err := c.CLI(append(args, "--wait=0s")...); err != nil &&
		strings.Contains(out+err.Error(), "unknown flag: --wait") {
		c.Must(args...)
	} else if err != nil {
		c.TB.Fatalf("%v\n%s", err, out)
	}
}

// Swap makes node id start with the build exe from now on.
func (c *Cluster) Swap(id int, exe string) {
	c.TB.Helper()
	c.change(id, func(n *Node) { n.Argv[0] = exe })
}

// Set makes node id start with these settings, each key=value, from now on.
func (c *Cluster) Set(id int, settings ...string) {
	c.TB.Helper()
	c.change(id, func(n *Node) {
		for _, s := range settings {
			n.Argv = append(n.Argv, "--set", s)
		}
	})
}

// Unset takes a setting of Set back.
func (c *Cluster) Unset(id int, setting string) {
	c.TB.Helper()
	c.change(id, func(n *Node) {
		i := slices.Index(n.Argv, setting)
		if i < 1 {
			c.TB.Fatalf("node %d does not start with %s", id, setting)
		}
		n.Argv = slices.Delete(n.Argv, i-1, i+1)
	})
}

// change changes the description of node id in dev.json.
func (c *Cluster) change(id int, f func(*Node)) {
	c.TB.Helper()
	nodes := c.Nodes()
	for i := range nodes {
		if nodes[i].ID == id {
			f(&nodes[i])
		}
	}
	c.save(nodes)
}

// Wipe empties node id's directory.
func (c *Cluster) Wipe(id int) {
	c.TB.Helper()
	c.Must("dev", "wipe", fmt.Sprint(id), "--data-dir", c.Dir)
}

// Join starts one more node with the same peers and settings, and waits until it is ready.
func (c *Cluster) Join() Node {
	c.TB.Helper()
	nodes := c.Nodes()
	last := nodes[len(nodes)-1]
	i := last.ID // nodes are numbered from 1
	n := Node{
		ID: i + 1, Kafka: fmt.Sprintf("127.0.0.1:%d", c.base+i), Raft: fmt.Sprintf("127.0.0.1:%d", c.base+100+i),
		Admin: fmt.Sprintf("127.0.0.1:%d", c.base+200+i), Dir: filepath.Join(c.Dir, fmt.Sprintf("node-%d", i+1)),
	}
	own := map[string]string{
		fmt.Sprint(last.ID): fmt.Sprint(n.ID), last.Kafka: n.Kafka, last.Raft: n.Raft, last.Admin: n.Admin,
		last.Dir: n.Dir,
	}
	if last.Registry != "" {
		n.Registry = fmt.Sprintf("127.0.0.1:%d", c.base+300+i)
		own[registrySetting+last.Registry] = registrySetting + n.Registry
	}
	for _, arg := range last.Argv {
		if a, ok := own[arg]; ok {
			arg = a
		}
		n.Argv = append(n.Argv, arg)
	}
	c.save(append(nodes, n))
	c.Restart(n.ID) // 'chronik dev' then stops it with the others
	c.Eventually(60*time.Second, "the new node serves", func() error { return c.Ready(n.ID) })
	return c.Node(n.ID)
}

// Stop sends node id SIGTERM and waits until it is gone.
func (c *Cluster) Stop(id int) {
	c.TB.Helper()
	n := c.Node(id)
	if err := syscall.Kill(n.PID, syscall.SIGTERM); err != nil {
		c.TB.Fatal(err)
	}
	c.Eventually(15*time.Second, "node stops", func() error {
		if n.Alive() {
			return fmt.Errorf("node %d still runs", id)
		}
		return nil
	})
}

// Alive reports whether the node's process runs or still holds its ports.
func (n Node) Alive() bool {
	if runtime.GOOS != "linux" {
		return n.PID > 0 && syscall.Kill(n.PID, 0) == nil
	}
	proc := fmt.Sprintf("/proc/%d/", n.PID)
	b, err := os.ReadFile(proc + "cmdline")
	if err != nil {
		return false
	}
	if len(b) > 0 {
		return strings.Contains(string(b), n.Dir) // otherwise another process has this id now
	}
	// The process is ending. The kernel closes its files after its last thread, and then only a zombie is left.
	threads, err := os.ReadDir(proc + "task")
	if err != nil || len(threads) > 1 {
		return err == nil
	}
	stat, err := os.ReadFile(proc + "stat")
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

// Deadline returns how long a test waits for something that takes at most limit on an idle machine. Only benchmarks
// judge the limit itself. Other tests just guard against a hang.
func Deadline(limit time.Duration) time.Duration {
	if testkit.JudgesTimes {
		return limit
	}
	return max(4*limit, time.Minute)
}

// Eventually waits until f returns nil. It calls f every 20 ms, or less often if f is slow: then it leaves most of a
// processor to the nodes. It fails the test after the Deadline for limit.
func (c *Cluster) Eventually(limit time.Duration, what string, f func() error) time.Duration {
	c.TB.Helper()
	limit = Deadline(limit)
	for began := time.Now(); ; {
		asked := time.Now()
		err := f()
		if err == nil {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			c.TB.Fatalf("%s: not within %v: %v", what, limit, err)
		}
		time.Sleep(min(max(20*time.Millisecond, 4*time.Since(asked)), time.Second))
	}
}

// Client returns a franz-go client of the cluster.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.TB.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Bootstrap()...), kgo.MetadataMinAge(50 * time.Millisecond), kgo.DialTimeout(2 * time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		// a node that is killed right after the connection looks to the client like one that wants TLS
		kgo.AlwaysRetryEOF(),
	}, append(c.admin.Options(), opts...)...)...)
	if err != nil {
		c.TB.Fatal(err)
	}
	c.TB.Cleanup(cl.Close)
	return cl
}

// CheckRecords reads a partition from its start and returns an error unless each offset n below end holds value(n).
func (c *Cluster) CheckRecords(topic string, partition, end int, value func(n int) string, opts ...kgo.Opt) error {
	c.TB.Helper()
	start := map[string]map[int32]kgo.Offset{topic: {int32(partition): kgo.NewOffset().AtStart()}}
	cl := c.Client(append(opts, kgo.ConsumePartitions(start), kgo.FetchMaxWait(100*time.Millisecond))...)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for next := 0; next < end; {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("%s-%d: read %d of %d records: %w", topic, partition, next, end,
				errors.Join(ctx.Err(), fs.Err()))
		}
		for _, r := range fs.Records() {
			if r.Offset != int64(next) || string(r.Value) != value(next) {
				return fmt.Errorf("%s-%d: offset %d holds %.30q, where record %d belongs", topic, partition, r.Offset,
					r.Value, next)
			}
			next++
		}
	}
	return nil
}

// CreateTopic creates a topic with three replicas per partition, or one per node if there are fewer nodes.
func (c *Cluster) CreateTopic(topic string, partitions int, configs ...string) {
	c.TB.Helper()
	c.CreateReplicated(topic, partitions, -1, configs...)
}

// CreateReplicated is CreateTopic with a replication factor.
func (c *Cluster) CreateReplicated(topic string, partitions, replicas int, configs ...string) {
	c.TB.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	kv := map[string]*string{}
	for _, s := range configs {
		k, v, _ := strings.Cut(s, "=")
		kv[k] = &v
	}
	cl := c.Client()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, int32(partitions), int16(replicas), kv, topic); err != nil {
		c.TB.Fatalf("create topic %s: %v", topic, err)
	}
}
