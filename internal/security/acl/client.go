package acl

import (
	"errors"
	"net/netip"
	"time"
)

// Client is the identity of the other end of a connection. It never changes: a login makes a new one, and requests that
// arrived earlier keep the old one.
type Client struct {
	// Listener is the name of the listener that accepted the connection.
	Listener string
	Addr     netip.Addr // the zero value without a socket, and for Local
	// HiddenHost is the address of the node's container, if the client has come through a published port. The client
	// gets the loopback address in its place.
	HiddenHost string
	// User is the name with which the client has logged in; empty without a login.
	User string
	// Groups are those of the token with which the client has logged in.
	Groups Groups
	// Password: the user was authenticated by its password in the metadata, and not by a certificate or a token.
	Password bool
	// Token: the name of the user comes from an OAuth token, or from single sign-on.
	Token bool
	// TLS: the connection is encrypted.
	TLS bool
	// Certificate is the serial number of the client's certificate, in lower-case hexadecimal; empty without one.
	Certificate string
	// Local: the client has opened the socket in the data directory. It may do everything.
	Local bool
	// Until is when the login ends. The zero value means that it does not.
	Until time.Time
	// Unconfirmed is set for one request, a change, if the node could not confirm that its users and ACLs are current.
	// Such a request is authorized for nothing.
	Unconfirmed bool
}

// ErrCredentialsRevoked means that a client's user was deleted, or its certificate revoked, after it authenticated.
var ErrCredentialsRevoked = errors.New("the user was deleted, or its certificate was revoked")

// MainListener is the name of the listener that kafka.listen describes.
const MainListener = "main"

// The HTTP ports have these names where others have the name of a listener.
const (
	AdminListener    = "admin"
	RegistryListener = "registry"
)

// Principal returns the identity that ACLs check. Its name is Anonymous without a login.
func (c *Client) Principal() Principal {
	if c.User == "" {
		return Principal{Name: Anonymous}
	}
	return Principal{Name: User(c.User), Groups: c.Groups}
}
