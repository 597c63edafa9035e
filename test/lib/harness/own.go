package harness

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/test/lib/harness/hosts"
)

// This file starts clusters whose nodes differ in more than their numbers: each node in a network namespace, behind
// proxies, or on a small disk. 'chronik dev' cannot start these. For everything else they are the same:
// dev.json names the nodes, and 'chronik dev' kills, restarts and wipes them.

// startOwn starts the nodes of a cluster as o describes them.
func (c *Cluster) startOwn(tb testing.TB, o Options) {
	tb.Helper()
	if o.Hosts {
		c.Hosts = newHosts(tb, c.Dir, o.Nodes)
		c.Net = &Net{tb, c.Hosts.Net}
	} else if o.Namespaces {
		c.Net = newNet(tb, o.Nodes)
	}
	nodes := c.describe(o)
	if o.Proxied {
		c.Proxy = newProxy(tb, nodes)
	}
	var peers []string
	for _, n := range nodes {
		addr := n.Raft
		if c.Proxy != nil {
			addr = c.Proxy.Addr(n.ID)
		}
		peers = append(peers, fmt.Sprintf("%d@%s", n.ID, addr))
	}
	for i := range nodes {
		nodes[i].Argv = append(nodes[i].Argv, "--peers", strings.Join(peers, ","))
		if o.DiskBytes > 0 {
			mountDisk(tb, filepath.Dir(nodes[i].Dir), o.DiskBytes)
		}
	}
	c.save(nodes)
	lock, guard := c.lock(), c.guard()
	tb.Cleanup(func() {
		c.stopOwn() // gracefully, before the guard kills them
		_ = guard.Close()
		_ = lock.Close()
		CheckLogs(tb, c.Logs())
	})
	for _, n := range nodes {
		c.Restart(n.ID)
	}
	for _, n := range nodes {
		c.Eventually(60*time.Second, "every node serves", func() error { return c.Ready(n.ID) })
	}
}

// describe chooses the nodes' addresses, directories and commands, without the peers.
func (c *Cluster) describe(o Options) []Node {
	var nodes []Node
	for id := 1; id <= o.Nodes; id++ {
		n := Node{
			ID:    id,
			Dir:   filepath.Join(c.Dir, fmt.Sprintf("node-%d", id)),
			Kafka: fmt.Sprintf("127.0.0.1:%d", c.base+id-1),
			Raft:  fmt.Sprintf("127.0.0.1:%d", c.base+99+id),
			Admin: fmt.Sprintf("127.0.0.1:%d", c.base+199+id),
		}
		registry := fmt.Sprintf("127.0.0.1:%d", c.base+299+id)
		if o.DiskBytes > 0 { // below the mount point, so that a wipe can remove it
			n.Dir = filepath.Join(c.Dir, fmt.Sprintf("disk-%d", id), "node")
		}
		if c.Hosts != nil {
			n.Dir = filepath.Join(c.Hosts.Disk(id, hosts.Data).Dir(), "node")
		}
		if o.DirFor != nil {
			n.Dir = o.DirFor(id)
		}
		if c.Net != nil {
			addr := c.Net.net.Addr(id)
			n.Kafka, n.Raft, n.Admin = addr+":9092", addr+":9192", addr+":9292"
			registry = addr + ":8081"
			n.Argv = c.Net.net.On(id)
		}
		n.Argv = append(n.Argv, c.Exe, "start", "--node-id", strconv.Itoa(id), "--data-dir", n.Dir, "--kafka-addr",
			n.Kafka,
			"--raft-addr", n.Raft, "--admin-addr", n.Admin)
		if o.Exe == "" { // earlier releases refuse the setting
			n.Registry = registry
			n.Argv = append(n.Argv, "--set", registrySetting+registry)
		}
		if c.Hosts != nil {
			n.Argv = append(n.Argv, "--set", "raftlog.dir="+c.Hosts.Disk(id, hosts.Raftlog).Dir())
		}
		if o.Threshold > 0 {
			n.Argv = append(n.Argv, "--set", "snapshot.threshold_entries="+strconv.Itoa(o.Threshold))
		}
		settings := o.Set
		if o.SetFor != nil {
			settings = slices.Concat(settings, o.SetFor(id))
		}
		for _, s := range settings {
			n.Argv = append(n.Argv, "--set", s)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// save writes dev.json.
func (c *Cluster) save(nodes []Node) {
	c.TB.Helper()
	b, err := json.Marshal(map[string][]Node{"nodes": nodes})
	if err != nil {
		c.TB.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(c.Dir, "dev.json"), b, 0o644); err != nil {
		c.TB.Fatal(err)
	}
}

// lock takes the lock that shows 'chronik dev restart' that another process will stop the nodes.
func (c *Cluster) lock() io.Closer {
	c.TB.Helper()
	f, err := os.OpenFile(filepath.Join(c.Dir, "dev.lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		c.TB.Fatal(err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		c.TB.Fatal(err)
	}
	return f
}

// guard starts a process that kills the nodes when this process has ended in any way:
// the pipe between them closes then.
func (c *Cluster) guard() io.Closer {
	c.TB.Helper()
	cmd := exec.Command(c.Exe, "dev", "guard", "--data-dir", c.Dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	w, err := cmd.StdinPipe()
	if err != nil {
		c.TB.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		c.TB.Fatal(err)
	}
	return closer(func() error { return errors.Join(w.Close(), cmd.Wait()) })
}

type closer func() error

func (f closer) Close() error { return f() }

// stopOwn stops the nodes gracefully, and kills those that do not stop.
func (c *Cluster) stopOwn() {
	if c.Hosts != nil {
		if err := c.Hosts.Heal(); err != nil {
			c.TB.Error(err)
		}
	}
	nodes := c.Nodes()
	for _, n := range nodes {
		if n.Alive() {
			_ = syscall.Kill(n.PID, syscall.SIGCONT)
			_ = syscall.Kill(n.PID, syscall.SIGTERM) // it may have ended already
		}
	}
	deadline := time.Now().Add(15 * time.Second)
	for _, n := range nodes {
		for n.Alive() && time.Now().Before(deadline) {
			<-time.After(20 * time.Millisecond)
		}
		if n.Alive() {
			c.TB.Errorf("node %d does not end", n.ID)
			_ = syscall.Kill(n.PID, syscall.SIGKILL)
		}
	}
}
