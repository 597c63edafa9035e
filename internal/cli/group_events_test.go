//go:build integration

package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/client/adminapi"
)

func TestEventsOfAGroup(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create")
	o.shows("group reset \xff --topic orders --create") // no label may have this name
	member := o.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.ClientID("till\x1b7"))
	member.PollFetches(t.Context())
	member.Close()
	o.awaitText("group describe billing", "till 7 /127.0.0.1 member left: client leaving group")

	o.shows("topic empty orders")
	o.shows("group reset billing --topic orders") // it moves on before the next sample
	t.Log(o.shows("group describe billing", "removed: 5 records of orders before the group read them"))
	o.shows("group describe billing --json", `"client_reason"`, `"removed_unread"`)
	o.awaitText("status", `group "billing": 5 records of orders were removed before the group read them`)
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
	if out := o.shows("group describe billing", "member left"); strings.Contains(out, "removed:") {
		t.Errorf("a user who may not see the topic gets %s", out)
	}
}

func TestShutdownOfStreamsIsShown(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create stock")
	o.shows("group reset other --topic orders --create") // it creates the coordinators
	a := o.thread("a")
	o.await("a member", func() bool {
		a.beat()
		return a.req.Topology == nil
	})
	a.req.ShutdownApplication = true
	a.beat()
	t.Log(o.shows("group describe app", "when the group is Empty", `after a fatal error of the client "app-a"`))
	o.awaitText("status", "has asked the application to shut down")
	a.req.MemberEpoch = -1
	a.beat()
	if out := o.shows("group describe app", "last shutdown: "); strings.Contains(out, "has asked") {
		t.Errorf("the empty group has %s", out)
	}
}

func TestRecordsThatAreExpiredOnArrival(t *testing.T) {
	o := newOperator(t)
	const note = "topic orders got records that retention.ms may remove at once"
	if out := o.shows("status"); strings.Contains(out, note) {
		t.Error(out)
	}
	o.run("produce orders --timestamp 1790000000", "a\n")
	o.awaitText("status", note)
	t.Log(o.shows("status", "1970-01-21"))
}
