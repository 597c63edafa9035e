package config

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

var (
	// desktopNet is the default network between Docker Desktop's host and its virtual machine.
	desktopNet = netip.MustParsePrefix("192.168.65.0/24")
	// sharedNet is not public, but not private either (RFC 6598). Some clusters give its addresses to pods.
	sharedNet = netip.MustParsePrefix("100.64.0.0/10")
)

// containerNet is what a container knows of its network. The engine does not tell it which ports are published.
type containerNet struct {
	// own is the address for other containers. It is that of loopback if the container has no other.
	own netip.Addr
	// gateways are those of the IPv4 routes. On a bridge, the gateway is the host.
	gateways []netip.Addr
}

// readContainerNet leaves out what it cannot read. The warning about the guess names the result.
func readContainerNet() *containerNet {
	routes, _ := os.ReadFile("/proc/net/route")
	n := &containerNet{own: netip.AddrFrom4([4]byte{127, 0, 0, 1}), gateways: gatewaysOf(string(routes))}

	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.To4() != nil && ip.IP.IsGlobalUnicast() {
			n.own = netip.AddrFrom4([4]byte(ip.IP.To4()))
			break
		}
	}
	return n
}

// gatewaysOf reads the third column of /proc/net/route, which has hexadecimal numbers in the machine's byte order.
func gatewaysOf(routes string) (all []netip.Addr) {
	for line := range strings.Lines(routes) {
		columns := strings.Fields(line)
		if len(columns) < 3 {
			continue
		}
		if n, err := strconv.ParseUint(columns[2], 16, 32); err == nil && n != 0 {
			all = append(all, netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, uint32(n)))))
		}
	}
	return all
}

// isPublished reports whether a connection from this address has come through a port that the host publishes.
func (n *containerNet) isPublished(from netip.Addr) bool {
	switch {
	case slices.Contains(n.gateways, from), desktopNet.Contains(from) && !desktopNet.Contains(n.own):
		return true
	case from.IsLoopback(), from == n.own: // a forwarder in the container's network, as in rootless Podman
		return true
	default: // some versions of Docker Desktop put an unrelated public address in the place of the host's
		return n.own.IsPrivate() && from.Is4() && !from.IsPrivate() && !sharedNet.Contains(from)
	}
}

// HiddenHost returns the advertised host if it is only a guess, and if a client with this address comes through a
// published port. Such a client may be unable to reach the container's address. Otherwise the result is empty, and also
// with TLS, because the certificate is made for the advertised host.
func (c *Config) HiddenHost(client netip.Addr) string {
	if c.guessed == nil || c.Kafka.Security.TLS() || !c.guessed.isPublished(client) {
		return ""
	}
	return c.guessed.own.String()
}
