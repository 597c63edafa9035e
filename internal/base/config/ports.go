package config

import (
	"net"
	"slices"
	"strconv"
)

// address is one address on which a node listens. advertised is the address that others get for it.
type address struct {
	setting            string
	listen, advertised *string
}

// addresses returns all addresses on which the node listens.
func (c *Config) addresses() []address {
	all := []address{
		{"kafka.listen", &c.Kafka.Listen, &c.Kafka.Advertised},
		{"raft.listen", &c.Raft.Listen, new("")},
		{"admin.listen", &c.Admin.Listen, &c.Admin.Advertised},
	}
	for i := range c.Kafka.Listeners {
		all = append(all, address{"kafka.listeners", &c.Kafka.Listeners[i].Listen, &c.Kafka.Listeners[i].Advertised})
	}
	if c.Registry.Listen != "" {
		all = append(all, address{"registry.listen", &c.Registry.Listen, new("")})
	}
	return all
}

// ListenAddress is an address on which a node listens, with the name of its setting.
type ListenAddress struct{ Setting, Addr string }

// ListenAddresses returns all addresses on which the node listens.
func (c *Config) ListenAddresses() (all []ListenAddress) {
	for _, a := range c.addresses() {
		all = append(all, ListenAddress{a.setting, *a.listen})
	}
	return all
}

// RaftAddr returns the address for the other nodes: this node's entry among the peers, or the address where it listens.
func (c *Config) RaftAddr() string {
	for _, p := range c.Cluster.Peers {
		if p.ID == c.Node.ID {
			return p.Addr
		}
	}
	return c.Raft.Listen
}

// HasFreePort reports whether an address on which the node listens has port 0.
func (c *Config) HasFreePort() bool {
	return slices.ContainsFunc(c.addresses(), func(a address) bool { return wantsFreePort(*a.listen) })
}

// TakeFreePorts replaces each port 0 with the port that open gets for its address. It must run before anything else
// uses c.
func (c *Config) TakeFreePorts(open func(setting, addr string) (port int, err error)) error {
	for _, a := range c.addresses() {
		if !wantsFreePort(*a.listen) {
			continue
		}
		port, err := open(a.setting, *a.listen)
		if err != nil {
			return err
		}
		for _, addr := range []*string{a.listen, a.advertised} {
			if wantsFreePort(*addr) {
				*addr = withPort(*addr, strconv.Itoa(port))
			}
		}
	}
	return nil
}

func wantsFreePort(addr string) bool { return portOf(addr) == "0" }

func withPort(addr, port string) string {
	host, _, _ := net.SplitHostPort(addr) // the caller has found a port in it
	return net.JoinHostPort(host, port)
}

// checkListen is checkAddr for an address on which the node listens. There, port 0 means a free port.
func checkListen(text string) error {
	if wantsFreePort(text) {
		return checkHost(text)
	}
	return checkAddr(text)
}

// checkAdvertisedFor is checkAddr for the address that others get for listen. It has port 0 only if listen has.
func checkAdvertisedFor(listen, advertised string) error {
	if wantsFreePort(listen) {
		return checkListen(advertised)
	}
	return checkAddr(advertised)
}
