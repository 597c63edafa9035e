package cluster

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/localsocket"
	"chronik/internal/base/testkit"
)

func runMayStop(t *testing.T, args ...string) error {
	c := newMayStop()
	c.SetArgs(args)
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	return c.ExecuteContext(t.Context())
}

// A platform stops the node when its hook ends, so the hook must use all its time.
func TestHookWithoutANodeWaits(t *testing.T) {
	t.Setenv("CHRONIK_NODE_ID", "3")
	closed := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	testkit.NoErr(t, closed.Close())
	empty, addr := t.TempDir(), closed.Addr().String()

	for _, args := range [][]string{{"--stopping", "--data-dir", empty}, {"--self", "--admin", addr}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := runMayStop(t, append(args, "--allow-fragile", "--wait=40s")...)
			if took := time.Since(began); err == nil || took < 40*time.Second {
				t.Errorf("%v: %v after %v", args, err, took)
			}
		})
	}
}

func TestHookEndsOnlyAtAYes(t *testing.T) {
	answers := []struct {
		status int
		body   string
	}{
		{http.StatusConflict, "refused"},
		{http.StatusOK, `{"safe":true,"risks":7}`},
		{http.StatusOK, `{"risks":[{"fragile":true}]}`},
		{http.StatusOK, `{"safe":true}`},
	}
	var asked atomic.Int32
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		answer := answers[asked.Add(1)-1]
		w.WriteHeader(answer.status)
		fmt.Fprint(w, answer.body)
	})}

	dir := t.TempDir()
	socket := testkit.Must(localsocket.Listen(dir, localsocket.Control))
	go func() { _ = server.Serve(socket) }()
	defer func() { _ = server.Close() }()

	t.Setenv("CHRONIK_NODE_DATA_DIR", dir)
	for _, other := range []string{"2", "--zone a", "--destroy"} {
		if err := runMayStop(t, strings.Fields("--stopping "+other)...); err == nil || asked.Load() > 0 {
			t.Fatalf("--stopping is accepted with %s", other)
		}
	}
	if err := runMayStop(t, "--stopping", "--wait=5m"); err != nil || int(asked.Load()) != len(answers) {
		t.Errorf("%v after %d answers", err, asked.Load())
	}
}

// A node before release 0.10 answers without all checks.
func TestYesToARestartDestroysNoDisk(t *testing.T) {
	var m mayStop
	m.req.Destroy = true
	testkit.WantErr(t, m.conclude(io.Discard, api.StopCheck{Safe: true}), errNoDestroyCheck)
	testkit.WantErr(t, m.conclude(io.Discard, api.StopCheck{Safe: true, Destroy: true}), errNoDestroyCheck)
	testkit.NoErr(t, m.conclude(io.Discard, api.StopCheck{Safe: true, Destroy: true, ChecksPeers: true}))
}
