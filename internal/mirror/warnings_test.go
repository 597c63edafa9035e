//go:build integration

package mirror_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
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

func TestReplacingAMirrorNamesItsRunningConsumers(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		x.addCarts()
		x.consume("a", "b") // billing has left
		defer x.member("shop", "carts").Close()
		defer x.member("audit", "orders").Close()
		defer x.member("modern", "orders", kgo.ServerSideBalancer()).Close()
		x.renew()
		x.await("orders", api.MirrorStateStopped)
		for _, action := range []string{"recopy", "recopy/dry-run"} {
			x.expectWarnings(action, "topic=orders", "dry_run=true")
		}
		x.await("orders", api.MirrorStateStopped)
		x.expectWarnings("recopy", "topic=orders")
		x.await("orders", api.MirrorStateMirroring)
		x.do("delete")
		for _, dry := range []string{"dry_run=true", "dry_run=false"} {
			golden(x.t, dry, x.plan(x.old.Addrs(), "topics=orders", "replace=true", dry).Warnings...)
		}
	})
}

func TestFailoverAndDeletionWarnWithoutADryRun(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		x.expectWarnings("failover", "topic=orders")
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

// beginBlind lets "billing" begin here, while the mirror's user may not describe it. It returns that permission.
func (x *takeover) beginBlind() kafkamodel.Right {
	x.t.Helper()
	describe := kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "billing")
	x.old.Forbid(true, describe)
	x.commitThere(1)
	x.consume("a", "b")
	x.awaitLook() // by then the write-back has failed
	x.bothExplain(api.MirrorGroups)
	return describe
}

func TestResetEndsTheWarningOfMissedOffsets(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.beginBlind()
		x.awaitLook()
		x.commitHere(1)
		x.awaitHealth()
	})
}

func TestDeletionEndsTheWarningOfMissedOffsets(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.old.Forbid(false, x.beginBlind())
		x.awaitLook()
		x.healthExplains(api.MirrorGroups)
		_, err := kadm.NewClient(x.Client()).DeleteGroup(context.Background(), "billing")
		must(x.t, err)
		x.awaitHealth()
	})
}

func TestHealthNamesTheWorstGroupFirst(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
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
