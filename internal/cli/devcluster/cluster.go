// Package devcluster runs a local cluster of real node processes. The file dev.json in the
// cluster's directory names the processes, so that another command can kill a node and start it again.
package devcluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
)

// Node is one process of the cluster, as dev.json describes it.
type Node struct {
	ID    int      `json:"id"`
	PID   int      `json:"pid"`
	Kafka string   `json:"kafka"`
	Raft  string   `json:"raft"`
	Admin string   `json:"admin"`
	Dir   string   `json:"dir"`
	Argv  []string `json:"argv"`
	// Registry is the address of the schema registry. It is empty if the node has none.
	Registry string `json:"registry,omitempty"`
	// LogFrom is the size of the log file when this process was started.
	LogFrom int64 `json:"log_from,omitempty"`

	// Notice is the reason why a restart has started the node without its registry.
	Notice error `json:"-"`
}

// Cluster is the content of dev.json.
type Cluster struct {
	Nodes []Node `json:"nodes"`
	// Faults, Isolated and Unsynced are those of Options.
	Faults   bool   `json:"faults,omitempty"`
	Isolated bool   `json:"isolated,omitempty"`
	Unsynced bool   `json:"unsynced,omitempty"`
	dir      string // absolute
	// published is that of Options. Only the process that has described the cluster knows it.
	published bool
}

// Options describe a new cluster.
type Options struct {
	Dir   string
	Nodes int
	// BasePort determines all ports: node i serves Kafka clients on BasePort+i-1, other nodes
	// on BasePort+99+i, and administrators on BasePort+199+i.
	BasePort int
	// Registry gives node i a schema registry on BasePort+299+i, or on 8080+i with DefaultBasePort.
	Registry bool
	// SnapshotThreshold is snapshot.threshold_entries of the nodes; 0 means the default.
	SnapshotThreshold int
	// Set holds further settings as key=value.
	Set []string
	// Faults lets the nodes take faults. Without it, they use their sockets directly, as in production.
	Faults bool
	// Isolated hides the variables that begin with CHRONIK_ from the nodes, so that they take no settings from them.
	Isolated bool
	// Unsynced makes the nodes leave out all syncs in Dir. It is only for a directory that no cluster will open after
	// this one. A node that is killed loses nothing, because the operating system has its writes.
	Unsynced bool
	// Published makes the ports for clients listen on all addresses, because a port that a container publishes does
	// not lead to its loopback address. The ports for Raft and for faults stay there.
	Published bool
}

// MaxBasePort returns the highest base port for a cluster of this many nodes.
func MaxBasePort(nodes int) int { return 65535 - 199 - nodes }

// New describes a cluster. It starts nothing and writes nothing.
func New(o Options) (*Cluster, error) { return describe(o, o.ports) }

// ports are those of one node.
type ports struct{ kafka, raft, admin, registry int }

// ports returns the ports of a node that follow from the base port.
func (o Options) ports(id int) ports {
	p := ports{o.BasePort + id - 1, o.BasePort + 99 + id, o.BasePort + 199 + id, o.BasePort + 299 + id}
	if o.BasePort == DefaultBasePort {
		p.registry = defaultRegistryPort - 1 + id
	}
	return p
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// listen returns the address at which a port for clients listens.
func (o Options) listen(port int) string {
	if o.Published {
		return "0.0.0.0:" + strconv.Itoa(port)
	}
	return loopback(port)
}

func describe(o Options, portsOf func(id int) ports) (*Cluster, error) {
	if err := supported(); err != nil {
		return nil, err
	}
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	var peers []string
	for i := 1; i <= o.Nodes; i++ {
		peers = append(peers, fmt.Sprintf("%d@%s", i, loopback(portsOf(i).raft)))
	}
	c := &Cluster{dir: dir, Faults: o.Faults, Isolated: o.Isolated, Unsynced: o.Unsynced, published: o.Published}
	for i := 1; i <= o.Nodes; i++ {
		p := portsOf(i)
		n := Node{
			ID: i, Dir: filepath.Join(dir, fmt.Sprintf("node-%d", i)),
			Kafka: loopback(p.kafka), Raft: loopback(p.raft), Admin: loopback(p.admin),
		}
		n.Argv = []string{
			exe, "start", "--node-id", strconv.Itoa(i), "--data-dir", n.Dir, "--kafka-addr", o.listen(p.kafka),
			"--raft-addr", n.Raft, "--admin-addr", o.listen(p.admin),
		}
		if o.Nodes > 1 {
			n.Argv = append(n.Argv, "--peers", strings.Join(peers, ","))
		}
		if o.SnapshotThreshold > 0 {
			n.Argv = append(n.Argv, "--set", "snapshot.threshold_entries="+strconv.Itoa(o.SnapshotThreshold))
		}
		if o.Registry {
			n.addRegistry(o, p.registry)
		}
		for _, s := range o.Set {
			n.Argv = append(n.Argv, "--set", s)
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c, nil
}

// CheckPorts returns an error if a port of the cluster is in use.
func (c *Cluster) CheckPorts() error {
	for i := range c.Nodes {
		if err := c.Nodes[i].checkPorts(); err != nil {
			return hint.With(err, "another process uses this port: stop it, or choose another --base-port")
		}
	}
	return nil
}

// checkPorts returns an error if another program uses a port that the node needs.
func (n *Node) checkPorts() error {
	for _, addr := range []string{n.Kafka, n.Raft, n.Admin} {
		if err := checkPort(addr); err != nil {
			return fmt.Errorf("node %d cannot listen on %s: %w", n.ID, addr, err)
		}
	}
	return nil
}

// checkPort returns an error if another program uses the address. A node in another network namespace has addresses
// that this process does not have: then the node itself reports a port in use.
func checkPort(addr string) error {
	if runtime.GOOS != "linux" { // there, a program may listen on one address while another listens on all
		if conn, err := net.DialTimeout("tcp", addr, 100*time.Millisecond); err == nil {
			return errors.Join(syscall.EADDRINUSE, conn.Close())
		}
	}
	l, err := net.Listen("tcp", addr)
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return nil
	}
	if err != nil {
		return err
	}
	return l.Close()
}

// Load reads the dev.json of dir.
func Load(dir string) (*Cluster, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	c := &Cluster{dir: abs}
	b, err := os.ReadFile(c.File())
	if err != nil {
		return nil, hint.With(fmt.Errorf("no dev cluster in %s: %w", dir, err),
			"'chronik dev' starts a cluster; --data-dir names its directory")
	}
	if err := json.Unmarshal(b, c); err != nil {
		return nil, fmt.Errorf("%s: %w", c.File(), err)
	}
	return c, nil
}

// save replaces dev.json atomically.
func (c *Cluster) save() error {
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(c.File(), append(b, '\n'), 0o644, nil)
}

// Dir returns the absolute path of the cluster's directory.
func (c *Cluster) Dir() string { return c.dir }

// File returns the path of dev.json.
func (c *Cluster) File() string { return filepath.Join(c.dir, "dev.json") }

// LogPath returns the path of the file that receives the output of node id.
func (c *Cluster) LogPath(id int) string {
	return filepath.Join(c.dir, fmt.Sprintf("node-%d.log", id))
}

// Bootstrap returns the Kafka addresses of all nodes, separated by commas.
func (c *Cluster) Bootstrap() string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Kafka)
	}
	return strings.Join(addrs, ",")
}
