package console

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/test/harness"
)

// TestNightlyLag waits for two measurements of the lag. Each node knows the past lag of all groups, and a user sees
// only that of the groups that it may describe.
func TestNightlyLag(t *testing.T) {
	harness.Nightly(t)
	b := start(t)
	m := manager{b.open("about:blank"), harness.Start(t, harness.Options{Secure: true})}
	m.c.CreateTopic("orders", 1)
	m.shell(`for g in billing secret; do chronik group reset $g --topic orders --create; done
		chronik user create guest --password-file - <<<'a long password'
		chronik acl add --user guest --operation Describe --topic orders --group billing`)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	cl := m.c.Client()
	for lag := range 2 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for node := 1; node <= 3; node++ {
			m.c.Eventually(time.Minute, "the lag is measured", func() error {
				var h api.LagHistory
				if err := m.c.Get(node, "/v1/groups/history", &h); err != nil {
					return err
				}
				for _, group := range []string{"billing", "secret"} {
					if !slices.Contains(h.Groups[group], float64(lag+1)) {
						return fmt.Errorf("node %d: %v", node, h.Groups)
					}
				}
				return nil
			})
		}
	}
	m.logIn("https://"+m.c.Node(1).Admin+"/console/#/groups", "guest", "a long password")
	m.waitFor("billing", " more")
	m.inAllLooks("lag")
	m.click("billing")
	m.await(`document.querySelector('figure [role=img]')?.ariaLabel.includes('lag: now 2, highest 2')`)
	m.inAllLooks("lag-chart")
	var h api.LagHistory
	if err := m.eval("fetch('/v1/groups/history').then(r => r.json())", &h); err != nil || len(h.Groups) != 1 {
		t.Errorf("the guest sees the groups %v: %v", slices.Sorted(maps.Keys(h.Groups)), err)
	}
	answer := m.value("fetch('/v1/groups/history?group=secret').then(r => r.text())")
	if !strings.Contains(answer, "GROUP_AUTHORIZATION_FAILED") {
		t.Errorf("the guest asks for another group: %s", answer)
	}
	noProblems(t, b, "401.*/v1/login", "403.*/v1/overview", "403.*group=secret")
}
