//go:build integration

package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

func TestEventsOfAGroup(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to earliest")
	// No label may have this name. The group has read everything, so only billing can lose records.
	o.shows("group reset \xff --topic orders --create --to latest")
	member := o.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.ClientID("till\x1b7"))
	member.PollFetches(t.Context())
	member.Close()
	o.await("the member has left", func() bool {
		return slices.ContainsFunc(o.group("billing").Events.Rebalances, func(e api.GroupEvent) bool {
			return strings.HasPrefix(e.ClientReason, "client leaving group") // the words of franz-go
		})
	})
	o.saysOf("group describe billing", "client leaving group", testkit.MaskPattern(`> \d+ `, "> <generation> "))

	o.shows("topic empty orders")
	o.shows("group reset billing --topic orders --to earliest") // it moves on before the next sample
	if removed := o.group("billing").Events.Removed; len(removed) != 1 || removed[0].Records != 5 {
		t.Errorf("the removed records are %+v", removed)
	}
	o.saysOf("group describe billing", "^[a-z]+: .*orders")
	o.shows("group describe billing --json", `"client_reason"`, `"removed_unread"`)
	o.awaitProblem("", finding.RecordsUnread.Name)
	for _, want := range []string{
		`chronik_group_removed_unread_records_total{group="billing",topic="orders"} 5`,
		`chronik_group_rebalances_total{group="billing"} `, `chronik_broker_dropped_series{kind="lag"} 0`,
	} {
		if !strings.Contains(o.metrics(), want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	var g adminapi.GroupDetail
	o.get("/v1/groups/describe?group=billing", &g)
	if g.Events == nil || len(g.Events.Rebalances) < 2 {
		t.Errorf("the admin API has %+v", g.Events)
	}

	o.withACLs()("describe --group billing")
	if past := o.group("billing").Events; len(past.Rebalances) < 2 || len(past.Removed) > 0 {
		t.Errorf("a user who may not see the topic gets %+v", past)
	}
}

func TestShutdownOfStreamsIsShown(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create stock")
	o.shows("group reset other --topic orders --create --to earliest") // it creates the coordinators
	a := o.thread("a")
	a.awaitRepartitionLeaders()
	a.req.ShutdownApplication = true
	a.beat()
	o.saysOf("group describe app", `"a"|"app-a"`)
	o.awaitProblem("", finding.StreamsShutdown.Name)
	a.req.MemberEpoch = -1
	a.beat()
	if g := o.group("app"); g.Events.Shutdown == nil || len(g.Problems) > 0 {
		t.Errorf("the empty group is %+v", g)
	}
	o.saysOf("group describe app", `"a"|"app-a"`)
}

func TestRecordsThatAreExpiredOnArrival(t *testing.T) {
	o := newOperator(t)
	if p := o.problem("", finding.ExpiredOnArrival.Name); p != nil {
		t.Error(p.Text)
	}
	o.run("produce orders --timestamp 1790000000", "a\n")
	o.awaitProblem("", finding.ExpiredOnArrival.Name)
	o.shows("status", "1970-01-21")
}
