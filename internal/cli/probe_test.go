//go:build integration

package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// wantAnswer runs a command line, and checks its exit code and a part of its output.
func wantAnswer(t *testing.T, line string, code int, text string) {
	t.Helper()
	var out strings.Builder
	got := Run(t.Context(), strings.Fields(line), strings.NewReader(""), &out, &out)
	if got != code || !strings.Contains(out.String(), text) {
		t.Errorf("chronik %s: exit code %d, want %d and %q: %s", line, got, code, text, &out)
	}
}

func TestProbe(t *testing.T) {
	env := inproc.Real(t, testnode.Start)
	t.Setenv("CHRONIK_BOOTSTRAP", env.Cluster("node", 1, nil).Addr(1))
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	wantAnswer(t, "probe --timeout 1m --json", 0, `"state": "ok"`)
	wantAnswer(t, "probe --timeout 1ms", 2, "want 1s to 1m")
	wantAnswer(t, "probe --listen 9392", 2, "want host:port")

	addr, code := testkit.Addr(t), make(chan int, 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		args := strings.Fields("probe --timeout 1m --listen " + addr)
		code <- Run(ctx, args, strings.NewReader(""), io.Discard, io.Discard)
	}()
	env.Eventually(time.Minute, "the metrics", func() error {
		resp, err := http.Get("http://" + addr + "/metrics")
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }()
		text, err := io.ReadAll(resp.Body)
		for _, want := range []string{`up{node="1"} 1`, "may_complain 1", "topic_fits 1"} {
			if !strings.Contains(string(text), "\nchronik_probe_"+want) {
				return fmt.Errorf("%s is missing: %s", want, text)
			}
		}
		return err
	})
	stop()
	if got := <-code; got != 0 {
		t.Errorf("the service ends with exit code %d", got)
	}
}

// TestWrongAdvertisedAddress: nobody listens at the address that the last node advertises.
func TestWrongAdvertisedAddress(t *testing.T) {
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	start := func(ids ...int) *inproc.Cluster {
		c := inproc.Real(t, testnode.Start).NewCluster("node", len(ids), nil)
		c.Node(len(ids)).Config.Kafka.Advertised = testkit.Addr(t)
		c.Start(ids...)
		c.AwaitReady()
		return c
	}
	wantAnswer(t, "health --wait 1m --admin "+start(1).AdminAddr(1), 0, "no address for Kafka clients is reached")
	c := start(1, 2, 3)
	const named = "node 3 runs, but Kafka clients here do not reach it"
	wantAnswer(t, "health --admin "+c.AdminAddr(1), 1, named)
	wantAnswer(t, "health --bootstrap "+c.Addr(1), 1, named)
	wantAnswer(t, "probe --timeout 1m --bootstrap "+c.Addr(1), 1, "failed at 1 of 3 nodes")
}
