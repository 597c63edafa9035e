package wire

import (
	"net/netip"
	"testing"
	"time"

	"chronik/internal/security/acl"
)

// TestInsecureClients checks that a server remembers the clients without TLS or a user, and only the latest of very
// many.
func TestInsecureClients(t *testing.T) {
	s := NewServer(Options{})
	start := time.Unix(1_000_000, 0)
	addr := netip.MustParseAddr("10.0.0.9")
	send := func(c *Conn, client *acl.Client, key int16, id string, at time.Time) {
		c.note(&Request{client: client, Key: key, ClientID: id, Received: at})
	}
	plain, safe := &acl.Client{Listener: "main", Addr: addr}, &acl.Client{
		Listener: "main", Addr: addr, User: "billing", TLS: true,
	}
	c := &Conn{srv: s}
	send(c, plain, keyAPIVersions, "app", start)
	if got := s.InsecureClients(start); len(got) != 0 {
		t.Errorf("before its login: %v", got)
	}
	send(c, safe, keyProduce, "app", start)
	send(&Conn{srv: s}, &acl.Client{Local: true}, keyProduce, "app", start)
	if got := s.InsecureClients(start); len(got) != 0 {
		t.Errorf("protected clients: %v", got)
	}
	for i := range maxInsecureClients + 5 {
		send(&Conn{srv: s}, plain, keyProduce, string(rune('a'+i)), start.Add(time.Duration(i)*time.Second))
	}
	got := s.InsecureClients(start)
	if _, oldest := got[InsecureClient{Listener: "main", Addr: addr, ClientID: "a"}]; len(got) != maxInsecureClients ||
		oldest {
		t.Errorf("%d visitors, the oldest is kept: %t", len(got), oldest)
	}
}
