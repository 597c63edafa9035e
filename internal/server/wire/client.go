package wire

import (
	"net"
	"net/netip"

	"chronik/internal/security/acl"
	"chronik/internal/server/usage"
)

// anonymous is the Client of a request without a connection.
var anonymous = &acl.Client{Listener: acl.MainListener}

// Client returns the identity of the request's sender. It is never nil.
func (r *Request) Client() *acl.Client {
	if r.client == nil {
		return anonymous
	}
	return r.client
}

// Sender returns the client as package usage counts it.
func (r *Request) Sender() usage.Client {
	c := r.Client()
	return usage.Client{User: c.User, Host: c.Addr, ID: r.ClientID}
}

// SetClient sets the sender of a request that did not arrive on a connection.
func (r *Request) SetClient(c *acl.Client) { r.client = c }

// isLocal reports whether a connection comes through a socket in the file system.
func isLocal(nc net.Conn) bool {
	_, ok := nc.LocalAddr().(*net.UnixAddr)
	return ok
}

// addrOf returns the address of a peer, an IPv4 address also if it arrived inside an IPv6 address.
func addrOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		ip, _ := netip.AddrFromSlice(tcp.IP)
		return ip.Unmap()
	}
	return netip.Addr{}
}
