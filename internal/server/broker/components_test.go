//go:build integration

package broker

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/localsocket"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/server/lifecycle"
)

func TestEachOperationHasAHandler(t *testing.T) {
	t.Parallel()
	names := func(all []*adminapi.Operation) (names []string) {
		for _, op := range all {
			names = append(names, op.Name)
		}
		return names
	}
	served, declared := names(unstarted(t, testConfig(t, nil)).admin.Operations()), names(adminapi.Operations())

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

func TestWaitJoinsAllGoroutines(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		c.Start(1)
		c.serving(1)

		// One goroutine of the node and one of the process end late, one after the other.
		var ended atomic.Int32
		b, n := c.broker(1), c.parts(1)
		for i, group := range []*lifecycle.Group{n.Group, b.tasks} {
			group.Spawn(func() {
				<-n.Life().Done()
				time.Sleep(time.Duration(i+1) * time.Second) // in a bubble
				ended.Add(1)
			})
		}

		c.Stop(1)
		if got := ended.Load(); got != 2 {
			t.Errorf("%d of 2 goroutines have ended", got)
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

// Several components have routes on the control socket. It is closed when Wait returns.
func TestControlSocket(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := testConfig(t, map[string]string{"node.data_dir": dir})
	b, err := Start(t.Context(), Options{Config: cfg, Log: slog.New(slog.DiscardHandler)})
	testkit.NoErr(t, err)

	dial := func(context.Context, string, string) (c net.Conn, err error) {
		err = vfs.WithShortPath(filepath.Join(dir, "local", localsocket.Control), func(short string) error {
			c, err = net.Dial("unix", short)
			return err
		})
		return c, err
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	ask := func(method, path string, want int) error {
		resp, err := client.Do(testkit.Must(http.NewRequest(method, "http://localhost"+path, nil)))
		if err != nil {
			return err
		}
		if err := resp.Body.Close(); err != nil || resp.StatusCode != want {
			return fmt.Errorf("%s: status %d, want %d", path, resp.StatusCode, want)
		}
		return nil
	}
	eventually(t, "the node is ready", func() error { return ask(http.MethodGet, "/readyz", http.StatusOK) })
	testkit.NoErr(t, ask(http.MethodPost, "/advertise?kafka=no-port", http.StatusBadRequest))

	b.Stop()
	testkit.NoErr(t, b.Wait(t.Context()))
	if c, err := dial(t.Context(), "", ""); err == nil {
		t.Errorf("the socket is open after the stop: %v", c.Close())
	}
}
