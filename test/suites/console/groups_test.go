//go:build long

package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestGroups shows a group of the kind consumer and a share group. It changes a setting, and resets the share
// group.
func TestGroups(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	cli := func(line string) string {
		t.Helper()
		out, err := c.CLI(strings.Fields(line)...)
		if err != nil {
			t.Fatalf("chronik %s: %v\n%s", line, err, out)
		}
		return strings.Join(strings.Fields(out), " ")
	}
	cli("group reset jobs --topic orders --create --share --to earliest")
	member := func(opts ...kgo.Opt) *kgo.Client {
		return c.Client(append(opts, kgo.ClientID(markup), kgo.FetchMaxWait(100*time.Millisecond))...)
	}
	member(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"), kgo.ServerSideBalancer())
	worker := member(kgo.ConsumeTopics("empty"), kgo.ShareGroup("jobs"))
	p := b.open("about:blank")
	visit := func(path string, texts ...string) {
		t.Helper()
		p.goTo(path)
		p.waitFor(texts...)
		p.checkPage(path, "kinds")
		p.size(390, 800)
		p.colors("dark")
		p.checkPage(path, "kinds-phone")
		p.size(1280, 900)
		p.colors("light")
	}
	for _, group := range []string{"billing", "jobs"} { // the pages ask again only after seconds
		c.Eventually(time.Minute, group+" has a member with partitions", func() error {
			out, err := c.CLI("group", "describe", group, "--members", "--json")
			if err == nil && (!strings.Contains(out, `"assignment"`) || strings.Contains(out, `"assignment": {}`)) {
				err = errors.New(out)
			}
			return err
		})
	}
	p.visit("http://" + c.Node(1).Admin + "/")
	visit("groups", "billing", "jobs", "Classic", "Consumer", "Share")
	visit("groups/billing", "Assignor: uniform", "Target epoch", "orders: 0–2", "reached", shown,
		"consumer.session.timeout.ms")
	visit("groups/jobs", "Start", "Waiting\n4", "empty: 0", "share.isolation.level")
	testkit.Golden(t, "the kind", p.textOf(groupKind), maskNumbers)
	p.choose("Reset the offsets")
	p.says("dialog[open] .running")
	p.choose("Cancel")

	p.choose("share.auto.offset.reset")
	p.asks()
	p.fill("Value", "earliest")
	p.waitFor("chronik group alter jobs --config share.auto.offset.reset=earliest", "Now")
	p.pictures("group-setting")
	p.click("Change")
	p.succeeds()
	p.waitFor("this group")
	p.click("Close")
	if out := cli("group settings jobs"); !strings.Contains(out, "share.auto.offset.reset earliest group") {
		t.Errorf("after the change: %s", out)
	}

	worker.Close()
	p.goTo("groups")
	p.goTo("groups/jobs")
	p.says(noMembers)
	p.ask("Reset the offsets")
	p.fill("Topic", "orders")
	p.fill("To", "latest")
	p.waitFor("chronik group reset jobs --topic orders --to latest", "Records to read")
	p.says(dialogText)
	p.choose("Reset")
	p.succeeds()
	expectOffset(c, "jobs", "orders", 4, 0)
	noProblems(t, b)
}

func TestDeleteOffsetsOfAFormerTopic(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	c.Must("group", "reset", "billing", "--topic", "empty", "--create", "--to", "earliest")
	c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing")).PollFetches(t.Context())
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.goTo("groups/billing")
	p.says(".unsubscribed")
	p.checkPage("groups/billing", "unsubscribed")

	p.ask("Delete these offsets")
	p.waitFor("chronik group delete-offsets billing --topic empty", "Type the name to confirm")
	p.fill("Type the name to confirm", "empty")
	p.choose("Delete")
	p.succeeds()
	if out := c.Must("group", "describe", "billing", "--json"); strings.Contains(out, `"empty"`) {
		t.Errorf("the offsets stay: %s", out)
	}
	noProblems(t, b)
}

// TestFull_Lag waits for two measurements of the lag. Each node knows the past lag of all groups, and a user sees
// only that of the groups that it may describe.
func TestFull_Lag(t *testing.T) {
	testkit.Full(t)
	b := start(t)
	m := manager{b.open("about:blank"), harness.Start(t, harness.Options{Secure: true})}
	m.c.CreateTopic("orders", 1)
	m.shell(`for g in billing secret; do chronik group reset $g --topic orders --create --to earliest; done
		chronik user create guest --password-file - <<<'a long password'
		chronik acl create --user guest --operation Describe --topic orders --group billing`)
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
	m.waitFor("billing", "lag up by")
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
