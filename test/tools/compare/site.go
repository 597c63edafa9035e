//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chronik/test/lib/harness/hosts"
)

// site is where the nodes of a cluster run.
type site struct {
	port  int          // the first one
	net   *hosts.Net   // nil: all nodes share the loopback address
	hosts *hosts.Hosts // nil: all nodes share a disk
}

// The distances of a cluster's ports from its first one.
const (
	forClients = 0
	forTLS     = portStep / 2
	forNodes   = 100
	forAdmins  = 200
)

func (s site) host(id int) string {
	if s.net == nil {
		return "127.0.0.1"
	}
	return s.net.Addr(id)
}

func (s site) addr(id, purpose int) string {
	return fmt.Sprintf("%s:%d", s.host(id), s.port+purpose+id-1)
}

// members lists the first nodes with their addresses for other nodes.
func (s site) members(nodes int) string {
	var all []string
	for id := 1; id <= nodes; id++ {
		all = append(all, fmt.Sprintf("%d@%s", id, s.addr(id, forNodes)))
	}
	return strings.Join(all, ",")
}

// place returns the nodes of a new cluster at this site.
func (s site) place(ctx context.Context, p peer, dir string, count int) ([]*node, error) {
	nodes, err := p.layout(ctx, dir, count, s)
	for _, n := range nodes {
		n.net = s.net
	}
	return nodes, err
}

// dataDir returns that of a node, whose cluster has its other files in dir.
func (s site) dataDir(dir string, id int) string {
	if s.hosts != nil {
		dir = s.hosts.Disk(id, hosts.Data).Dir()
	}
	return filepath.Join(dir, fmt.Sprint("node-", id))
}

// onHosts is like fresh, but each node has a host of its own, with disks of these sizes.
func (b *bench) onHosts(ctx context.Context, p peer, dataBytes, raftlogBytes int64,
	f func(*cluster, *hosts.Hosts) error,
) (err error) {
	dir, err := os.MkdirTemp(b.dir, p.name()+"-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	h, err := hosts.New(dir, replicas, dataBytes, raftlogBytes)
	if err != nil {
		return err
	}
	c := &cluster{peer: p, dir: dir}
	defer func() {
		healed := h.Heal()
		if healed == nil { // otherwise the wait for a node may never end
			c.stop()
		}
		err = errors.Join(err, healed, h.Close())
	}()
	if c.nodes, err = (site{b.port, h.Net, h}).place(ctx, p, dir, replicas); err != nil {
		return err
	}
	return f(c, h)
}

// onNetwork runs f while new clusters get a network namespace for each node, and one for a node that joins.
func (b *bench) onNetwork(f func() error) (err error) {
	if b.net, err = hosts.NewNet(replicas + 1); err != nil {
		return err
	}
	defer func() { b.net = nil }()
	return errors.Join(f(), b.net.Close())
}

// networked reports whether the parts that can do without a network shall have one.
func (b *bench) networked() bool { return !b.loopback && hosts.NetMissing() == nil }

// where is for the sentence about a method.
func (b *bench) where() string {
	if b.net == nil {
		return "on loopback"
	}
	return "between network namespaces"
}

// atDistance runs f while a packet and its answer take so much longer between the hosts.
func atDistance(net *hosts.Net, roundTrip time.Duration, f func() error) error {
	if roundTrip <= 0 {
		return f()
	}
	end, err := net.Delay(roundTrip / 2)
	if err != nil {
		return err
	}
	return errors.Join(f(), end())
}
