package broker

import (
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/server/admin"
)

func TestEachOperationHasAHandler(t *testing.T) {
	t.Parallel()
	names := func(all []*adminapi.Operation) (names []string) {
		for _, op := range all {
			names = append(names, op.Name)
		}
		return names
	}
	served, declared := names(unstarted(t, testConfig(t, nil)).admin.Operations()), names(admin.Operations())

	for _, name := range declared {
		if !slices.Contains(served, name) {
			t.Errorf("no component has a route for adminapi.%s", name)
		}
	}
	for _, name := range served {
		if !slices.Contains(declared, name) {
			t.Errorf("adminapi.%s is missing in the list of declared operations", name)
		}
	}
}

// An open that fails half way releases the ports and the data directory, so that the next start succeeds.
func TestFailedOpenReleasesEverything(t *testing.T) {
	t.Parallel()
	opt := Options{Config: testConfig(t, nil), Log: slog.New(slog.DiscardHandler), FS: vfs.NewCrashableMem()}

	broken := opt
	broken.Raft = func(o *raftgroup.Options) { o.Log = nil }
	if _, err := Start(t.Context(), broken); err == nil {
		t.Fatal("a Host without a raftlog is accepted")
	}

	b, err := Start(t.Context(), opt)
	testkit.NoErr(t, err)
	b.Stop()
	testkit.NoErr(t, b.Wait(t.Context()))
}

// lingeringListener notices its end late.
type lingeringListener struct {
	net.Listener
	accepting *atomic.Int32
}

func (l lingeringListener) Accept() (net.Conn, error) {
	l.accepting.Add(1)
	defer l.accepting.Add(-1)
	c, err := l.Listener.Accept()
	if err != nil {
		time.Sleep(time.Minute) // in a bubble
	}
	return c, err
}

func TestWaitJoinsAllGoroutines(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		var accepting atomic.Int32
		listen := c.Node(1).Net.Listen
		c.Node(1).Net.Listen = func(addr string) (net.Listener, error) {
			l, err := listen(addr)
			return lingeringListener{l, &accepting}, err
		}
		c.Start(1)
		c.serving(1)

		c.Stop(1)
		if n := accepting.Load(); n > 0 {
			t.Errorf("%d goroutines still accept connections", n)
		}
	})
}

func TestLateReferenceMustBeBound(t *testing.T) {
	n := newNode(&process{opt: Options{Config: testConfig(t, nil)}})
	first, second := newLate[int](n, "first"), newLate[int](n, "second")
	first.bind(1)

	if _, bound := second.lookup(); bound || first.get() != 1 || !slices.Equal(n.unbound, []string{"second"}) {
		t.Errorf("unbound: %q", n.unbound)
	}
}
