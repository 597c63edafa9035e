package wire

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// hostPipe is a pipe that comes from 127.0.0.host.
type hostPipe struct {
	net.Conn
	host byte
}

func (p hostPipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, p.host)} }

type limitedServer struct {
	*Server
	t    *testing.T
	logs *logs
}

func withLimits(t *testing.T, opt Options, test func(limitedServer)) {
	synctest.Test(t, func(t *testing.T) {
		lines := &logs{}
		opt.Logger = slog.New(slog.NewTextHandler(lines, nil))
		opt.Handler = &testHandler{func(_ context.Context, r *Request, reply func(kmsg.Response)) { reply(echo(r)) }}
		s := NewServer(opt)
		test(limitedServer{s, t, lines})
		_ = s.Close(t.Context())
		a := s.admission
		if a.total+len(a.byAddress)+len(a.byHolder)+len(a.undecided)+len(a.operators) != 0 {
			t.Errorf("left after the last connection: %+v", a)
		}
	})
}

func (s limitedServer) dial(host byte) net.Conn {
	near, far := net.Pipe()
	s.add(hostPipe{far, host}, plaintext)
	return near
}

func isServed(c net.Conn, id string) bool {
	_, _ = c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(id)).AppendRequest(nil, metadata(1, "t"), 1))
	_, err := c.Read(make([]byte, 1000))
	return err == nil
}

// leak opens n connections and keeps them.
func (s limitedServer) leak(host byte, id string, n, want int) {
	s.t.Helper()
	served := 0
	for i := range n {
		if isServed(s.dial(host), strings.ReplaceAll(id, "*", fmt.Sprint(i))) {
			served++
		}
	}
	if served != want {
		s.t.Errorf("%s at %d got %d connections, want %d", id, host, served, want)
	}
}

// reports compares the problems of the server with the golden file.
func (s limitedServer) reports() {
	s.t.Helper()
	var texts []string
	for _, p := range append(s.ConnectionUsage().Problems, s.LogUsage().Problems...) {
		texts = append(texts, p.Text)
	}
	testkit.Golden(s.t, "problems", strings.Join(texts, "\n"))
}

func TestLeakLocksOutNobodyElse(t *testing.T) {
	withLimits(t, Options{MaxConns: 200}, func(s limitedServer) {
		s.leak(7, "producer-*", 220, 180)
		s.reports()
		s.leak(7, "billing", 8, 8)
		s.leak(8, "producer-*", 8, 8)
		s.leak(9, "shipping", 8, 4)
		s.leak(7, operatorID, 2*maxOperators, 2*maxOperators)

		slow := s.dial(1)
		for range 3 * maxUndecided {
			s.dial(7) // it sends nothing
		}
		if n := s.Stats().Connections; n > 200+maxOperators+maxUndecided {
			s.t.Errorf("%d connections", n)
		}
		if !isServed(slow, operatorID) {
			s.t.Error("silent connections have displaced the operator")
		}
		time.Sleep(2 * firstRequestTime)
		if n := s.Stats().Connections; n != 200+maxOperators {
			s.t.Errorf("%d connections stay", n)
		}
	})
}

func TestLimitOfAnAddress(t *testing.T) {
	overrides := map[netip.Addr]int{netip.MustParseAddr("127.0.0.8"): 7, netip.MustParseAddr("127.0.0.9"): 0}
	withLimits(t, Options{MaxConnsPerIP: 5, MaxConnsOf: overrides}, func(s limitedServer) {
		s.leak(9, "a", 2, 0)
		s.leak(8, "a", 9, 7)
		s.leak(7, "b", 9, 5)
		s.leak(7, operatorID, 1, 1)
		s.leak(7, "chronik-probe", 1, 1)
		s.reports()
		time.Sleep(time.Minute)
		if conns, log := s.ConnectionUsage().Problems, s.LogUsage().Problems; len(conns)+len(log) > 0 {
			s.t.Errorf("after a minute: %v, %v", conns, log)
		}
	})
}

func TestLeakIsNamedFarFromTheLimit(t *testing.T) {
	withLimits(t, Options{MaxConns: 100_000}, func(s limitedServer) {
		for range 45 {
			s.leak(7, "leaky", 25, 25)
			for range 30 {
				c := s.dial(8)
				isServed(c, "brief")
				_ = c.Close()
			}
			time.Sleep(time.Second)
		}
		s.reports()
		if p := s.ConnectionUsage().Problems; len(p) != 1 {
			s.t.Errorf("%+v", p)
		}
	})
}

func TestLinesAboutClientsAreBounded(t *testing.T) {
	withLimits(t, Options{}, func(s limitedServer) {
		for i := range 250 { // each reason has another size
			_, _ = s.dial(7).Write([]byte{0x7f, 0, 0, byte(i)})
			time.Sleep(200 * time.Millisecond)
		}
		lines, omitted := strings.Count(s.logs.String(), "\n"), s.LogUsage().Refused
		if lines != maxExplained || omitted != 250-maxExplained {
			s.t.Errorf("%d lines, and %d omitted", lines, omitted)
		}
		s.reports()
	})
}
