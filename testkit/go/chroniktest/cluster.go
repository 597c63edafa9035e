// Package chroniktest starts a Kafka-compatible cluster for tests, and makes it fail on request.
//
//	cluster := chroniktest.Start(t)
//	// connect a client to cluster.Brokers
//	cluster.Kill(t, chroniktest.Leader("orders", 0))
//
// It runs the binary chronik, on Linux or macOS. The cluster and its data go away when the test process ends, even if
// that is killed.
package chroniktest

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

const (
	binaryVariable = "CHRONIK_TEST_BINARY"
	stopTimeout    = time.Minute
	warningPrefix  = "chronik: warning: "
	// apiVersion is the lowest api_version of "chronik dev" that has all that this package uses.
	apiVersion = 1
)

// ErrNoBinary means that the binary chronik was not found.
var ErrNoBinary = errors.New("the chronik binary is not on the PATH: install it, or name its file in " + binaryVariable)

// ErrOldBinary means that the binary chronik lacks something that this package uses.
var ErrOldBinary = errors.New("the chronik binary is too old for this package")

// Cluster is a running cluster on free ports. Its methods are safe for concurrent use.
type Cluster struct {
	// Bootstrap is the value for a client's setting bootstrap.servers. Brokers has the same addresses as a list.
	Bootstrap string   `json:"bootstrap"`
	Brokers   []string `json:"-"`
	// Registry is the URL of the schema registry on node 1.
	Registry string `json:"registry"`
	// Admin is the URL of the admin API and the web console.
	Admin string `json:"admin"`
	// Control is the URL that takes requests for faults.
	Control string `json:"control"`
	// Dir has the data and the logs of the nodes.
	Dir string `json:"dir"`
	// ClientFile is the client properties file with the administrator's credentials, if the cluster is secure.
	ClientFile string `json:"client_file"`
	Nodes      []Node `json:"nodes"`
	// Env has the environment variables that "chronik dev run" gives to its command.
	Env map[string]string `json:"env"`

	process  *exec.Cmd
	messages messages
	owners   owners
	test     string // the name of the test that has called Start
	stopped  atomic.Bool
	stop     func() error
}

// Node has the addresses of one node. They stay the same when the node starts again.
type Node struct {
	ID       NodeID `json:"id"`
	Kafka    string `json:"kafka"`
	Admin    string `json:"admin"`
	Registry string `json:"registry"`
}

// Option changes the cluster that Start or New starts.
type Option func(*options)

type options struct {
	program string
	flags   []string
}

func withFlag(text string) Option { return func(o *options) { o.flags = append(o.flags, text) } }

// Nodes sets the number of nodes. The default is 3.
func Nodes(count int) Option { return withFlag("--nodes=" + strconv.Itoa(count)) }

// Apply adds a file with topics, schemas and sample records.
func Apply(file string) Option { return withFlag("--apply=" + file) }

// Set changes a setting of the nodes.
func Set(key, value string) Option { return withFlag("--set=" + key + "=" + value) }

// Secure turns on TLS, authentication and ACLs.
func Secure() Option { return withFlag("--secure") }

// Program names the binary. The default is the file in CHRONIK_TEST_BINARY, or else chronik on the PATH.
func Program(file string) Option { return func(o *options) { o.program = file } }

// Start starts a cluster, waits until it is ready, and removes it at the end of the test. A failed test shows the end
// of the nodes' logs.
func Start(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	c, err := New(opts...)
	if err != nil {
		t.Fatal(err)
	}
	c.test = t.Name()
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the logs of Chronik end with:\n" + c.Logs(10))
		}
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// New is Start for a cluster that outlives a test, as in TestMain. The caller stops it.
func New(opts ...Option) (*Cluster, error) {
	o := options{program: os.Getenv(binaryVariable), flags: []string{"dev", "--base-port=0", "--json"}}
	for _, opt := range opts {
		opt(&o)
	}
	if o.program == "" {
		var err error
		if o.program, err = exec.LookPath("chronik"); err != nil {
			return nil, fmt.Errorf("%w (%w)", ErrNoBinary, err)
		}
	}

	c := &Cluster{process: exec.Command(o.program, o.flags...), owners: owners{ended: map[string]bool{}}}
	c.process.Stderr, c.stop = &c.messages, sync.OnceValue(c.end)
	out, err := c.process.StdoutPipe()
	if err == nil {
		err = c.process.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot run %s: %w", o.program, err)
	}

	var has struct {
		Version int `json:"api_version"`
	}
	line, err := bufio.NewReader(out).ReadBytes('\n')
	if err != nil || json.Unmarshal(line, c) != nil || json.Unmarshal(line, &has) != nil {
		_ = c.Stop() // its messages have the cause
		return nil, fmt.Errorf("the cluster has not started:\n%s%s", line, &c.messages)
	}
	if has.Version < apiVersion {
		_ = c.Stop() // the version matters more
		return nil, fmt.Errorf("%w: replace %s with that of the package's release", ErrOldBinary, o.program)
	}
	c.Brokers = strings.Split(c.Bootstrap, ",")
	return c, nil
}

// Stop stops the nodes, removes their data, and prints the warnings. A second call only repeats the result.
func (c *Cluster) Stop() error { return c.stop() }

func (c *Cluster) end() error {
	c.stopped.Store(true)
	_ = c.process.Process.Signal(syscall.SIGTERM) // an error means that it has ended
	late := time.AfterFunc(stopTimeout, func() { _ = c.process.Process.Kill() })
	defer late.Stop()
	if err := c.process.Wait(); err != nil {
		return fmt.Errorf("chronik dev has ended with %w:\n%s", err, &c.messages)
	}

	for _, warning := range c.Warnings() {
		printWarning(c.test, warning)
	}
	return nil
}

// printWarning does not use t.Log, which shows nothing of a test that passes, except with -v.
func printWarning(test, line string) {
	if test != "" {
		line += " (in " + test + ")"
	}
	fmt.Fprintln(os.Stderr, line)
}

// Logs returns the last lines of "chronik dev" and of each node.
func (c *Cluster) Logs(lines int) string {
	var out []string
	add := func(name, text string) {
		all := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
		for _, line := range all[max(0, len(all)-max(0, lines)):] {
			out = append(out, name+": "+line)
		}
	}
	add("chronik dev", c.messages.String())
	for _, n := range c.Nodes {
		name := fmt.Sprintf("node-%d.log", n.ID)
		text, _ := os.ReadFile(filepath.Join(c.Dir, name)) // it is gone after Stop
		add(name, string(text))
	}
	return strings.Join(out, "\n")
}

// Warnings returns the warnings so far, such as one about an ignored environment variable, or a node that has exited.
func (c *Cluster) Warnings() (all []string) {
	for _, line := range strings.Split(c.messages.String(), "\n") {
		if strings.HasPrefix(line, warningPrefix) {
			all = append(all, line)
		}
	}
	return all
}

// messages has the last MiB that the process has written to stderr.
type messages struct {
	mu   sync.Mutex
	text []byte
}

func (m *messages) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.text = append(m.text, p...)
	m.text = m.text[max(0, len(m.text)-1<<20):]
	return len(p), nil
}

func (m *messages) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.TrimSpace(string(m.text))
}
