//go:build integration

package broker

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// withNumberedRecords runs a test in which the topic t has a partition with the records "0", "1" and so on.
func withNumberedRecords(t *testing.T, n int, test func(c tasks)) {
	inVirtualTime(t, 3, func(_ *testing.T, trio *trio) {
		trio.Start(1, 2, 3)
		trio.serving(1, 2, 3)
		c := tasks{trio, trio.client(1)}
		for _, topic := range []string{"t", "failed"} {
			c.posts("/v1/topics?partitions=1&topic="+topic, http.StatusOK, "")
		}
		var all []*kgo.Record
		for i := range n {
			all = append(all, &kgo.Record{Topic: "t", Value: fmt.Append(nil, i)})
		}
		testkit.NoErr(c.t, c.cl.ProduceSync(c.t.Context(), all...).FirstErr())
		test(c)
	})
}

// member returns a member that has got records and never commits. Its client id is the name of its group.
func (c tasks) member(group string, opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	cl := c.client(1, append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
		kgo.ClientID(group))...)
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	testkit.NoErr(c.t, cl.PollFetches(ctx).Err())
	return cl
}

// pend sends an offset of a group in a transaction, and returns the function that aborts that.
func (c tasks) pend(id, group string, offset int64) (abort func()) {
	c.t.Helper()
	ctx, cl := c.t.Context(), c.client(1, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	testkit.NoErr(c.t, cl.BeginTransaction())
	testkit.NoErr(c.t, cl.ProduceSync(ctx, &kgo.Record{Topic: "failed"}).FirstErr())
	producer, epoch, err := cl.ProducerID(ctx)
	testkit.NoErr(c.t, err)

	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: group}
	testkit.NoErr(c.t, kerr.ErrorForCode(testkit.Must(add.RequestWith(ctx, cl)).ErrorCode))
	req := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: id, Group: group, ProducerID: producer, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: "t", TopicID: c.parts(1).meta.Image().Topic("t").ID,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
		}},
	}
	testkit.NoErr(c.t, kerr.ErrorForCode(testkit.Must(req.RequestWith(ctx, cl)).Topics[0].Partitions[0].ErrorCode))
	return func() {
		testkit.NoErr(c.t, cl.EndTransaction(ctx, kgo.TryAbort))
		time.Sleep(time.Second) // for the marker
	}
}

// wantCause checks that the description, the list and health agree. note is a part of health's text; "": it has none.
func (c tasks) wantCause(group, cause, note string) (g adminapi.GroupDetail) {
	c.t.Helper()
	c.must(2, "GET", "/v1/groups/describe?group="+group, &g)
	if p := g.Partitions[0]; p.StuckCause != cause || p.Stuck != (cause != "") {
		c.t.Errorf("group %s has %+v, want the cause %q", group, p, cause)
	}

	var list adminapi.GroupList
	c.must(3, "GET", "/v1/groups?lag=true", &list)
	row := list.Groups[slices.IndexFunc(list.Groups, func(g adminapi.Group) bool { return g.Group == group })]
	if (row.Stuck == nil) != (cause == "") || (row.Stuck != nil && row.Stuck.Cause != cause) {
		c.t.Errorf("the list has %+v for group %s, want the cause %q", row.Stuck, group, cause)
	}

	if got := c.noteOf(group, finding.GroupStuck.Name); (got == "") != (note == "") || !strings.Contains(got, note) {
		c.t.Errorf("health says %q about group %s, want %q", got, group, note)
	}
	return g
}

func (c tasks) noteOf(group, kind string) (text string) {
	for _, p := range c.broker(1).Source().Health(c.t.Context()).Problems {
		if p.ConsumerGroup == group && p.Kind == kind {
			text += p.Text
		}
	}
	return text
}

func TestCausesOfStuckGroups(t *testing.T) {
	withNumberedRecords(t, 10, func(c tasks) {
		for _, group := range []string{"failing", "stopped", "pending", "rebalancing"} {
			c.commit(group, 5)
		}
		c.commit("blocked", 10)
		c.member("failing")
		defer c.member("first", kgo.BlockRebalanceOnPoll()).AllowRebalance()
		abort := c.pend("billing-1", "pending", 10)
		c.transaction(&kgo.Record{Topic: "t"})

		// This member does not join again before it allows that.
		sleeper := c.member("rebalancing", kgo.BlockRebalanceOnPoll(), kgo.RebalanceTimeout(5*time.Minute))
		defer sleeper.AllowRebalance()
		c.client(2, kgo.ConsumerGroup("rebalancing"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
			kgo.RebalanceTimeout(5*time.Minute), kgo.Balancers(kgo.CooperativeStickyBalancer()))
		time.Sleep(95 * time.Second)

		c.wantCause("failing", api.CauseRecord, "or at a later one")
		c.wantCause("stopped", api.CauseNoMembers, "")
		if p := c.wantCause("first", api.CauseRecord, "stuck in t-0").Partitions[0]; p.Waiting.Offset != 0 {
			c.t.Errorf("the group without a commit has the next record %+v", p.Waiting)
		}
		pending := c.wantCause("pending", api.CausePendingOffsets, "pending").Partitions[0]
		if pending.TransactionalID != "billing-1" {
			c.t.Errorf("the pending offsets are of %q", pending.TransactionalID)
		}
		blocked := c.wantCause("blocked", api.CauseOpenTransaction, "read_committed").Partitions[0]
		var open adminapi.TransactionList
		c.must(1, "GET", "/v1/transactions?topic=t&partition=0", &open)
		other, first := open.Transactions[0].FirstOffset, open.Transactions[1].FirstOffset
		if blocked.TransactionalID != "writer" || other != nil || first == nil || *first != 10 {
			c.t.Errorf("the group waits for %q, and the transactions are %+v", blocked.TransactionalID, open)
		}
		awaited := c.wantCause("rebalancing", api.CauseRebalance, `waits for client "rebalancing" at `).Awaited
		if len(awaited) != 1 || awaited[0].SecondsLeft < 180 || awaited[0].SecondsLeft > 210 {
			c.t.Errorf("the rebalance waits for %+v", awaited)
		}

		// A consumer gets some time to commit after the end of another cause.
		sleeper.AllowRebalance()
		abort()
		time.Sleep(10 * time.Second)
		c.wantCause("rebalancing", "", "")
		c.wantCause("pending", api.CauseNoMembers, "")
		time.Sleep(40 * time.Second)
		c.wantCause("rebalancing", api.CauseRecord, "does not commit")

		// A rebalance that begins later is not the cause.
		c.client(2, kgo.ConsumerGroup("first"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		time.Sleep(20 * time.Second)
		if g := c.wantCause("first", api.CauseRecord, "does not commit"); len(g.Awaited) != 1 {
			c.t.Errorf("the rebalance waits for %+v", g.Awaited)
		}
	})
}

func TestQuotaIsNamedAsCause(t *testing.T) {
	withNumberedRecords(t, 1, func(c tasks) {
		cl := c.client(1, kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 100 {
			large := &kgo.Record{Topic: "t", Value: make([]byte, 10_000)}
			testkit.NoErr(c.t, cl.ProduceSync(c.t.Context(), large).FirstErr())
		}
		c.posts("/v1/quotas?client_id=slow&consume=1kB", http.StatusOK, "")
		c.member("free")
		slow := c.member("slow")
		ctx, cancel := context.WithCancel(c.t.Context())
		defer cancel()
		go func() {
			for ctx.Err() == nil {
				slow.PollFetches(ctx)
			}
		}()

		time.Sleep(35 * time.Second)
		throttled := c.wantCause("slow", "", "").Throttled
		if len(throttled) != 1 || throttled[0].ClientID != "slow" || throttled[0].Quotas[0].ClientID != "slow" {
			c.t.Errorf("the throttled consumers are %+v", throttled)
		}
		if note := c.noteOf("slow", finding.GroupThrottled.Name); !strings.Contains(note, `client "slow"`) {
			c.t.Errorf("health says %q", note)
		}

		time.Sleep(time.Minute)
		c.wantCause("slow", api.CauseQuota, "quota")
		if g := c.wantCause("free", api.CauseRecord, "does not commit"); len(g.Throttled) > 0 {
			c.t.Errorf("a group without a quota has %+v", g.Throttled)
		}
	})
}

func TestSkipInTheMiddleOfABatch(t *testing.T) {
	withNumberedRecords(t, 1100, func(c tasks) {
		const skip = "/v1/groups/skip?group=g&topic=t&partition=0"
		c.commit("g", 10)
		var plan adminapi.Skipped
		c.must(1, "POST", skip+"&dry_run=true", &plan)
		if len(plan.Next) != 20 || plan.Next[0].Offset != 10 || plan.Before != 10 {
			c.t.Errorf("the next records are %+v", plan)
		}
		c.must(1, "POST", skip+"&offset=17&dry_run=true", &plan)
		if len(plan.PassedOver) != 7 || string(plan.PassedOver[0].Value) != "10" || string(plan.Record.Value) != "17" {
			c.t.Errorf("the plan is %+v", plan)
		}
		c.posts(skip+"&offset=1010&dry_run=true", http.StatusOK, `"after":1011`)

		c.refuses(3, "POST", skip, http.StatusBadRequest)
		for _, query := range []string{
			"&offset=17", "&offset=17&pass_over=6", "&offset=10&pass_over=1", "&offset=17&pass_over=7&committed=9",
			"&offset=1011&pass_over=1001",
		} {
			c.refuses(3, "POST", skip+query+"&copy_to=failed", http.StatusConflict)
		}
		if p := c.place("g"); p.Committed != 10 {
			c.t.Fatalf("after the refusals: %+v", p)
		}

		time.Sleep(5 * time.Minute)
		const confirmed = skip + "&offset=17&pass_over=7&committed=10&copy_to=failed"
		c.posts(confirmed, http.StatusOK, `"after":18`)
		c.refuses(3, "POST", confirmed, http.StatusConflict)
		var copies struct{ Records []adminapi.Record }
		c.must(1, "GET", "/v1/topics/failed/records?from=earliest", &copies)
		got := ""
		for _, r := range copies.Records {
			got += string(r.Value) + " "
		}
		if got != "10 11 12 13 14 15 16 17 " {
			c.t.Errorf("the copies are %s", got)
		}

		// The time before the skip is no pause of a slow consumer.
		c.member("g")
		time.Sleep(80 * time.Second)
		c.wantCause("g", api.CauseRecord, "does not commit")
	})
}

func TestSkipWaitsForPendingOffsets(t *testing.T) {
	withNumberedRecords(t, 10, func(c tasks) {
		c.commit("g", 5)
		for group, offset := range map[string]int{"g": 5, "new": 0} {
			skip := fmt.Sprintf("/v1/groups/skip?group=%s&topic=t&partition=0&offset=%d", group, offset)
			abort := c.pend("of-"+group, group, 10)
			c.posts(skip+"&dry_run=true", http.StatusConflict, "of-"+group)
			c.posts(skip, http.StatusConflict, "of-"+group)
			abort()
		}
		c.posts("/v1/groups/skip?group=g&topic=t&partition=0&offset=5", http.StatusOK, `"before":5,"after":6`)
	})
}
