//go:build integration

package mirror_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/kafkamodel"
)

// member returns a consumer that has joined its consumer group here, and has got records.
func (x *takeover) member(group, topic string, opts ...kgo.Opt) *kgo.Client {
	x.t.Helper()
	client := x.Client(append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	must(x.t, client.PollFetches(ctx).Err())
	return client
}

func (x *takeover) addCarts() {
	x.t.Helper()
	x.old.CreateTopic("carts", 1).Partition(0).Append("a", "b")
	x.await("carts", api.MirrorStateMirroring)
}

func TestFailoverAndDeletionWarnWithoutADryRun(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		x.expectWarnings("failover", "topic=orders", "accept_loss=true")
		x.awaitOrders("the switch", func(t api.MirrorTopic) bool { return t.CutOver })
		x.orders.Partition(0).Append("late")
		x.awaitOrders("a late record", func(t api.MirrorTopic) bool { return t.LateRecords > 0 })
		x.switchOffSource()
		time.Sleep(time.Minute)
		began := time.Now()
		if got := x.do("failover", "topic=carts"); len(got.Warnings) > 0 {
			x.t.Errorf("the failover from a lost source warns: %q", got.Warnings)
		}
		x.expectWarnings("delete")
		if took := time.Since(began); took > time.Second {
			x.t.Errorf("without the source, both took %v", took)
		}
	})
}

// impatient lets a group wait only a second for the source.
var impatient = takeoverOptions{params: []string{"group_wait_seconds=1"}}

// beginBlind lets "billing" begin here while the source does not answer for it. The source answers again afterwards.
func (x *takeover) beginBlind() {
	x.t.Helper()
	x.onRequest(kmsg.DescribeGroups, func(kafkamodel.Call) kafkamodel.Action {
		return kafkamodel.Action{Edit: func(resp kmsg.Response) {
			resp.(*kmsg.DescribeGroupsResponse).Groups[0].ErrorCode = kerr.UnknownServerError.Code
		}}
	})
	x.commitThere(1)
	x.consume("a", "b")
	x.awaitLook() // by then the write-back has failed
	x.bothExplain(api.MirrorGroups)
	x.old.Hook(nil)
	x.awaitLook()
}

func TestResetEndsTheWarningOfMissedOffsets(t *testing.T) {
	impatient.run(t, func(x *takeover) {
		x.beginBlind()
		x.bothExplain(api.MirrorGroups) // with the source's offsets, although the write-back has replaced them
		x.commitHere(1)
		x.awaitHealth()
	})
}

func TestDeletionEndsTheWarningOfMissedOffsets(t *testing.T) {
	impatient.run(t, func(x *takeover) {
		x.beginBlind()
		x.healthExplains(api.MirrorGroups)
		_, err := kadm.NewClient(x.Client()).DeleteGroup(context.Background(), "billing")
		must(x.t, err)
		x.awaitHealth()
	})
}

func TestHealthNamesTheWorstGroupFirst(t *testing.T) {
	impatient.run(t, func(x *takeover) {
		x.beginBlind()
		x.old.SetOffset("audit", "orders", 0, kafkamodel.Offset{At: 1})
		x.old.Forbid(true, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "audit"))
		x.awaitLook()
		got := x.awaitProblem(api.MirrorGroups)
		golden(x.t, "two groups", got.Text, got.Advice)
	})
}

func TestPromoteRefusesATopicThatTheSourceHasJustReplaced(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.renew()
		for _, action := range []string{"promote/dry-run", "promote"} {
			err := x.post(action, nil, "topic=orders", "close_source=true")
			if httpStatus(err) != http.StatusConflict {
				x.t.Errorf("%s: %v", action, err)
			}
			testkit.GoldenErr(x.t, action, err)
		}
	})
}

func TestDryRunDoesNotCountPromotedTopics(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		x.promote()
		mentions(x.t, x.answer("promote/dry-run", "all=true"), `"topics":["carts"],"already_promoted":["orders"]`)
	})
}
