//go:build integration

package broker

import (
	"net"
	"strings"
	"testing"
	"time"

	"chronik/internal/raft/transport"
	"chronik/test/lib/harness/inproc"
)

// Clients find a node only by its name. So it serves at once, but leads only when a DNS cache would have expired.
func TestNodeWithAnOutdatedName(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.place(3, 1, 2)
		c.awaitLeaders("t", [3]int{0, 0, 1})

		c.Stop(3)
		c.env.Net.Hang(inproc.Everyone, c.RaftAddr(3))
		_, port, _ := net.SplitHostPort(c.RaftAddr(3))
		c.env.Net.Redirect(inproc.Everyone, net.JoinHostPort(c.ipOf(3), port), c.RaftAddr(3))
		time.Sleep(4 * time.Second)

		began := time.Now()
		c.Start(3)
		c.serving(3)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the node serves after %v", took)
		}
		c.awaitLeaders("t", [3]int{0, 0, 1})
		if took := time.Since(began); took < transport.NameLifetime || took > 2*transport.NameLifetime {
			t.Errorf("the node leads after %v", took)
		}
	})
}

// ipOf returns the address from which a node connects.
func (c *trio) ipOf(id int) string {
	c.t.Helper()
	l, err := c.env.Net.Host(c.Host(id)).Listen(c.Host(id) + ":1")
	if err != nil {
		c.t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	return l.Addr().(*net.TCPAddr).IP.String()
}

// The peers reach the node neither by its name nor by its source address. That is all that peers before 0.9 can do.
func TestAdviceAboutAnOutdatedName(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.Stop(3)
		c.env.Net.Hang(inproc.Everyone, c.RaftAddr(3))
		c.Start(3)

		time.Sleep(transport.NameLifetime)
		if logs := c.env.Logs(); !strings.Contains(logs, "a DNS cache may") || strings.Contains(logs, "level=ERROR") {
			t.Errorf("while a cache may have the name:\n%s", logs)
		}

		time.Sleep(2 * transport.NameLifetime)
		if logs := c.env.Logs(); !strings.Contains(logs, "correct the address") {
			t.Errorf("when no cache has the name any more:\n%s", logs)
		}
	})
}
