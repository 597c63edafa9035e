package mirror_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
)

// failOver fails "orders" over, and waits until all partitions have cut over.
func (x *takeover) failOver() api.MirrorTopic {
	x.t.Helper()
	began := time.Now()
	x.do("failover", "topic=orders")
	got := x.awaitOrders("the failover", func(got api.MirrorTopic) bool {
		return got.State == api.MirrorStateFailedOver && got.CutOver
	})
	if took := time.Since(began); took > 3*time.Second {
		x.t.Fatalf("the failover has taken %v", took)
	}
	return got
}

func TestFailoverWithoutTheSource(t *testing.T) {
	takeoverOptions{nodes: 3, partitions: 2}.run(t, func(x *takeover) {
		x.blockPromotion()
		x.orders.Partition(1).Withhold(true)
		x.orders.Partition(1).Append("lost", "lost")
		time.Sleep(2 * time.Second)
		x.switchOffSource()
		time.Sleep(20 * time.Second)
		got := x.failOver()
		if p := got.Details[1]; p.End != 2 || p.SourceEnd != 4 || p.HeardSeconds < 20 {
			x.t.Fatalf("%+v", p)
		}
		x.expectStored(x.send(sent{value: "c"}), 4)
		x.orders.Partition(1).Withhold(false)
		x.switchOnSource()
		x.awaitOrders("the missing records", func(got api.MirrorTopic) bool { return got.LateRecords == 2 })
		x.expectValues(0, "a", "b", "c")
		x.expectValues(1, "a", "b")
	})
}

func TestFailoverOfTopicsThatAreNotCopied(t *testing.T) {
	for state, cause := range map[string]func(x *takeover){
		api.MirrorStatePaused:  func(x *takeover) { x.do("pause", "topic=orders") },
		api.MirrorStateStopped: func(x *takeover) { x.old.DeleteTopic("orders") },
	} {
		takeoverOptions{}.run(t, func(x *takeover) {
			cause(x)
			x.await("orders", state)
			x.expectError(x.send(sent{value: "c"}), kerr.PolicyViolation)
			if got := x.failOver(); got.Reason != "" {
				x.t.Fatalf("%+v", got)
			}
			x.expectStored(x.send(sent{value: "c"}), 2)
		})
	}
}

func TestFailoverOfAHalfCutOverTopic(t *testing.T) {
	takeoverOptions{partitions: 2}.run(t, func(x *takeover) {
		x.holdCutover(1)
		x.expectStored(x.send(sent{value: "c"}), 2)
		x.do("resume", "topic=orders") // there is no way back
		x.switchOffSource()
		held := x.sendTo(x.Addr(1), "orders", 1, sent{value: "d"})
		time.Sleep(time.Second)
		if got := x.failOver(); got.Details[0].End != 2 || got.Details[1].End != 2 {
			x.t.Fatalf("%+v", got)
		}
		x.expectStored(held, 2)
		x.expectValues(0, "a", "b", "c")
		x.expectValues(1, "a", "b", "d")
	})
}

// The source goes away during the manager's last look at it.
func TestFailoverDoesNotWaitForAPromotion(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		time.Sleep(12 * time.Second)
		x.switchOffSource()
		x.do("promote", "topic=orders")
		time.Sleep(time.Second)
		x.failOver()
		x.expectStored(x.send(sent{value: "c"}), 2)
	})
}

func TestDeletedMirrorLeavesOrdinaryTopics(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		commit := x.blockPromotion()
		x.do("promote", "topic=orders")
		held := x.send(sent{value: "c"})
		time.Sleep(time.Second)
		x.do("delete")
		x.expectStored(held, 4)
		commit()
		x.orders.Partition(0).Append("late")
		x.Crash(1, 2, 3)
		x.Start(1, 2, 3)
		x.AwaitReady()
		x.expectValues(0, "a", "b", "c")
		x.expectStored(x.send(sent{value: "d"}), 5)
	})
}
