package config

import (
	"fmt"
	"net"
	"slices"

	"chronik/internal/base/hint"
)

// Warnings returns errors that do not prevent a start, because there are rare setups in which the values are right.
// Each has advice.
func (c *Config) Warnings() []*hint.Error {
	all := slices.Concat(c.ignored, c.OAuth.MissingChecks())
	for _, check := range []func() *hint.Error{
		c.warnAdmin, c.warnRaft, c.warnGuessed, c.warnReplicas, c.warnRate, c.warnInflight,
	} {
		if w := check(); w != nil {
			all = append(all, w)
		}
	}
	return all
}

// warnAdmin finds an admin address that only this machine reaches, although other nodes are on other machines. All
// nodes may then have the same admin address, and commands reach only one of them.
func (c *Config) warnAdmin() *hint.Error {
	name := "admin.listen"
	if c.Admin.Advertised != "" {
		name = "admin.advertised"
	}
	if host, _, _ := net.SplitHostPort(c.AdminAddr()); !isLoopback(host) || !c.hasRemotePeers() {
		return nil
	}
	return &hint.Error{
		Msg: fmt.Sprintf("%s is %s, which only this machine reaches: 'chronik status' on other machines cannot ask "+
			"this node", c.at(name), c.AdminAddr()),
		Hint: "set admin.listen to an address in a private network, for example 10.0.0.1:9292; it has no " +
			"authentication",
	}
}

// leastSnapshotRate is the rate in bytes a second below which the unit was probably forgotten.
const leastSnapshotRate = 64 << 10

// warnRate finds a limit for snapshots with which a wiped node would hardly return.
func (c *Config) warnRate() *hint.Error {
	rate := c.Snapshot.MaxBytesPerSecond
	if rate == 0 || rate >= leastSnapshotRate {
		return nil
	}
	return &hint.Error{
		Msg: fmt.Sprintf("%s is only %d bytes a second: a node that needs a snapshot may never catch up",
			c.at("snapshot.max_bytes_per_second"), int64(rate)),
		Hint: "check the unit; a usual limit is 50MiB",
	}
}

// LeastInflightBytes is the lowest raft.max_inflight_bytes that has an effect: the size of one Raft message.
const LeastInflightBytes = 1 << 20

// warnInflight finds a limit that the node has to raise.
func (c *Config) warnInflight() *hint.Error {
	if c.Raft.MaxInflightBytes >= LeastInflightBytes {
		return nil
	}
	return &hint.Error{
		Msg:  c.at("raft.max_inflight_bytes") + " is below 1MiB, the size of one Raft message: the node uses 1MiB",
		Hint: "set it to 1MiB or more",
	}
}

// hasRemotePeers reports whether another node is on another machine, as far as the addresses show.
func (c *Config) hasRemotePeers() bool {
	return slices.ContainsFunc(c.Cluster.Peers, func(p Peer) bool {
		host, _, _ := net.SplitHostPort(p.Addr)
		return p.ID != c.Node.ID && !isLoopback(host)
	})
}

// warnRaft finds a raft.listen to which this node's own entry in cluster.peers does not lead. That is right only if a
// port mapping connects the two.
func (c *Config) warnRaft() *hint.Error {
	i := slices.IndexFunc(c.Cluster.Peers, func(p Peer) bool { return p.ID == c.Node.ID })
	if i < 0 {
		return nil
	}
	entry := c.Cluster.Peers[i].Addr
	host, port, _ := net.SplitHostPort(entry)
	listenHost, listenPort, _ := net.SplitHostPort(c.Raft.Listen)
	a, b := net.ParseIP(host), net.ParseIP(listenHost)
	otherHost := a != nil && b != nil && !b.IsUnspecified() && !a.Equal(b)
	if port == listenPort && !otherHost {
		return nil
	}
	return &hint.Error{
		Msg: fmt.Sprintf("%s is %s, but %s tells the other nodes to connect to %s: without a port mapping they do "+
			"not reach this node",
			c.at("raft.listen"), c.Raft.Listen, c.at("cluster.peers"), entry),
		Hint: "leave raft.listen empty, or correct the entry of this node in cluster.peers on every node",
	}
}
