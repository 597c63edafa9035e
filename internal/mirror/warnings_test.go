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
		const warning = "read orders here: audit, modern. Stop them first"
		x.renew()
		x.await("orders", api.MirrorStateStopped)
		for _, action := range []string{"recopy", "recopy/dry-run"} {
			mentions(x.t, x.answer(action, "topic=orders", "dry_run=true"), warning)
		}
		x.await("orders", api.MirrorStateStopped)
		mentions(x.t, x.do("recopy", "topic=orders").Warnings, warning)
		x.await("orders", api.MirrorStateMirroring)
		x.do("delete")
		for _, dry := range []string{"dry_run=true", "dry_run=false"} {
			mentions(x.t, x.plan(x.old.Addrs(), "topics=orders", "replace=true", dry).Warnings, warning)
		}
	})
}

func TestFailoverAndDeletionWarnWithoutADryRun(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		mentions(x.t, x.do("failover", "topic=orders").Warnings, "the source still answers for orders")
		x.awaitOrders("the switch", func(t api.MirrorTopic) bool { return t.CutOver })
		x.orders.Partition(0).Append("late")
		x.awaitOrders("a late record", func(t api.MirrorTopic) bool { return t.LateRecords > 0 })
		x.switchOffSource()
		time.Sleep(time.Minute)
		began := time.Now()
		if got := x.do("failover", "topic=carts"); len(got.Warnings) > 0 {
			x.t.Errorf("the failover from a lost source warns: %q", got.Warnings)
		}
		mentions(x.t, x.do("delete").Warnings, "only the source has the late records of orders")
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
	x.shows("it began here without the source's offsets", statusPath, healthPath)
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
		x.shows("which were orders-0: 1", healthPath)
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
		var got string
		must(x.t, x.Get(1, healthPath, &got))
		for _, text := range []string{
			`mirror old: the consumer group \"billing\": it began here`, "by itself at 01:0",
			`other groups with problems: \"audit\"`, "give the mirror's user the permission", "move a group",
		} {
			mentions(x.t, got, text)
		}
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
