//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"chronik/test/harness/hosts"
)

// site is where the nodes of a cluster run.
type site struct {
	port  int          // the first one
	hosts *hosts.Hosts // nil: all nodes share the loopback address and a disk
}

// The distances of a cluster's ports from its first one.
const (
	forClients = 0
	forNodes   = 100
	forAdmins  = 200
)

func (s site) addr(id, purpose int) string {
	host := "127.0.0.1"
	if s.hosts != nil {
		host = s.hosts.Addr(id)
	}
	return fmt.Sprintf("%s:%d", host, s.port+purpose+id-1)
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
	if c.nodes, err = p.layout(ctx, dir, replicas, site{b.port, h}); err != nil {
		return err
	}
	for _, n := range c.nodes {
		n.argv = h.On(n.id, n.argv...)
	}
	return f(c, h)
}
