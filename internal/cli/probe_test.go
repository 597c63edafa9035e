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

func TestProbe(t *testing.T) {
	env := inproc.Real(t, testnode.Start)
	t.Setenv("CHRONIK_BOOTSTRAP", env.Cluster("node", 1, nil).Addr(1))
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	o := &operator{t: t}
	o.shows("probe --timeout 1m --json", `"state": "ok"`)
	o.misused("probe --timeout 1ms")
	o.misused("probe --listen 9392")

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
	o := &operator{t: t}
	only := start(1)
	o.saysOf("health --wait 1m --admin "+only.AdminAddr(1), "^- .*"+only.Node(1).Config.Kafka.Advertised)
	o.golden("may-stop, all wrong", o.check("cluster may-stop 1 --bootstrap "+only.Node(1).Config.Kafka.Listen, 1, nil))
	c := start(1, 2, 3)
	for _, flags := range []string{"--admin " + c.AdminAddr(1), "--bootstrap " + c.Addr(1)} {
		o.golden("health "+flags, linesWith(o.check("health "+flags, 1, nil), c.Node(3).Config.Kafka.Advertised))
	}
	o.golden("may-stop", linesWith(o.check("cluster may-stop 3 --wait 1m --bootstrap "+c.Addr(1), 0, nil), "may stop"))
	o.check("cluster may-stop 2 --wait 1m --admin "+c.AdminAddr(1), 0, nil)
	var refusal string
	o.await("the address as the only risk", func() bool { // the command tries it only if the nodes agree
		refusal = o.check("cluster may-stop 2 --bootstrap "+c.Addr(1), 1, nil)
		return strings.Contains(refusal, c.Node(3).Config.Kafka.Advertised)
	})
	o.golden("may-stop of another node", refusal)
	o.golden("probe", linesWith(o.check("probe --timeout 1m --bootstrap "+c.Addr(1), 1, nil), "chronik: error: "))
}
