package mirror_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/test/harness/kafkamodel"
)

func TestWritesAreRefusedThenHeldThenAppended(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.expectError(x.send(sent{value: "early"}), kerr.PolicyViolation)
		commit := x.blockPromotion()
		x.do("promote", "topic=orders")
		if got := x.expectError(x.send(sent{value: "impatient"}), kerr.NotEnoughReplicas); got.took != 10*time.Second {
			x.t.Fatalf("the write has waited for %v", got.took)
		}
		commit()
		time.Sleep(5 * time.Second)
		held := x.send(sent{"c", 7, 0}, sent{value: "d"}, sent{"e", 7, 1}, sent{value: "f"})
		for offset := range int64(4) {
			if got := x.expectStored(held, 4+offset); got.took < 4*time.Second {
				x.t.Fatalf("the write has waited only for %v", got.took)
			}
		}
		x.expectValues(0, "a", "b", "txn", "c", "d", "e", "f")
		if got := x.await("orders", api.MirrorStatePromoted); got.Details[0].End != 4 || !got.CutOver {
			x.t.Fatalf("%+v", got)
		}
	})
}

func TestPromoteWaitsForDirectWriters(t *testing.T) {
	takeoverOptions{partitions: 2}.run(t, func(x *takeover) {
		x.do("promote", "topic=orders")
		for range 4 {
			x.orders.Partition(1).AppendAs(kafkamodel.Producer{ID: 42}, "c")
			time.Sleep(9 * time.Second)
			x.expectObstacle("the producer ids 42")
		}
		began := time.Now()
		x.await("orders", api.MirrorStatePromoted)
		if took := time.Since(began); took > 4*time.Second {
			x.t.Fatalf("the switch came %v after the last write", 9*time.Second+took)
		}
		x.awaitCopy(1)
	})
}

func TestPromoteWaitsForOpenTransactions(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.blockPromotion()
		x.do("promote", "topic=orders")
		time.Sleep(30 * time.Second)
		x.expectObstacle("open transaction: 0")
		x.promote("abort_open=true")
		x.expectStored(x.send(sent{value: "c"}), 4)
		x.expectValues(0, "a", "b", "c")
	})
}

func TestPromoteWaitsUntilAllPartitionsAreCaughtUp(t *testing.T) {
	takeoverOptions{partitions: 2}.run(t, func(x *takeover) {
		x.orders.Partition(1).Withhold(true)
		x.orders.Partition(1).Append("c")
		time.Sleep(time.Second)
		x.do("promote", "topic=orders")
		time.Sleep(30 * time.Second)
		x.expectObstacle("not in step: 1")
		x.expectError(x.send(sent{value: "d"}), kerr.NotEnoughReplicas)
		x.orders.Partition(1).Withhold(false)
		x.await("orders", api.MirrorStatePromoted)
		x.expectValues(1, "a", "b", "c")
	})
}

func TestPromoteTakesNewPartitionsAndSettings(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		time.Sleep(12 * time.Second)
		x.orders.AddPartitions(1)
		x.orders.Partition(1).Append("new")
		x.orders.Set("max.message.bytes", "500")
		if got := x.promote(); got.Partitions != 2 {
			x.t.Fatalf("%+v", got)
		}
		x.expectValues(1, "new")
		x.expectError(x.send(sent{value: strings.Repeat("x", 600)}), kerr.MessageTooLarge)
	})
}

func TestPromoteEndsAtItsTimeoutOrByResume(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		commit := x.blockPromotion()
		x.do("promote", "topic=orders", "timeout_seconds=15")
		time.Sleep(10 * time.Second)
		x.expectError(x.send(sent{value: "held"}), kerr.PolicyViolation)
		if got := x.await("orders", api.MirrorStateMirroring); !strings.Contains(got.Failure, "open transaction") {
			x.t.Fatalf("%+v", got)
		}
		x.do("promote", "topic=orders")
		held := x.send(sent{value: "held"})
		time.Sleep(time.Second)
		x.do("resume", "topic=orders")
		x.expectError(held, kerr.PolicyViolation)
		commit()
		time.Sleep(30 * time.Second)
		if got, err := x.topic("orders"); got.State != api.MirrorStateMirroring || got.Failure != "" {
			x.t.Fatalf("%+v, %v", got, err)
		}
		x.expectValues(0, "a", "b", "txn")
	})
}

// A source that does not answer the request to close a topic must not delay the cutover of another one.
func TestClosingDelaysNoOtherCutover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.old.CreateTopic("carts", 1)
		x.await("carts", api.MirrorStateMirroring)
		x.onRequest(kmsg.IncrementalAlterConfigs, func(c kafkamodel.Call) kafkamodel.Action {
			if c.Request.(*kmsg.IncrementalAlterConfigsRequest).ValidateOnly {
				return kafkamodel.Action{}
			}
			return kafkamodel.Action{Delay: time.Minute}
		})
		x.promote("close_source=true")
		time.Sleep(2 * time.Second)
		x.do("failover", "topic=carts")
		time.Sleep(2 * time.Second)
		if got, err := x.topic("carts"); !got.CutOver {
			x.t.Fatalf("%+v, %v", got, err)
		}
	})
}

// The source stores a record after the manager's last look, and the fetches are slow to bring it.
func TestCutoverCopiesUpToTheEndOfTheSource(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.holdCutover(0)
		x.expectError(x.send(sent{value: "c"}), kerr.NotEnoughReplicas)
		x.orders.Partition(0).Withhold(false)
		x.await("orders", api.MirrorStatePromoted)
		x.expectValues(0, "a", "b", "last")
	})
}

// holdCutover promotes "orders". One partition cannot cut over, because the source withholds its record "last".
func (x *takeover) holdCutover(partition int32) {
	x.t.Helper()
	time.Sleep(12 * time.Second)
	looked := make(chan struct{})
	x.onRequest(kmsg.DescribeConfigs, func(kafkamodel.Call) kafkamodel.Action {
		x.old.Hook(nil)
		x.orders.Partition(partition).Withhold(true)
		x.orders.Partition(partition).Append("last")
		close(looked)
		return kafkamodel.Action{}
	})
	x.do("promote", "topic=orders")
	<-looked
	time.Sleep(2 * time.Second)
}

// The source has stored a batch, and its answer was lost. The client repeats the batch here.
func TestBatchOfTheSourceIsRecognizedAfterTheCutover(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		x.expectStored(x.sendTo(x.old.Addr(1), "orders", 0, sent{"c", 7, 0}), 2)
		x.promote()
		x.expectStored(x.send(sent{"c", 7, 0}), 2)
		x.Crash(1, 2, 3) // between the end of the mirror and the first own batch
		x.switchOffSource()
		x.Start(1, 2, 3)
		x.AwaitReady()
		x.expectValues(0, "a", "b", "c")
		again := x.send(sent{"c", 7, 0}, sent{"d", 7, 1})
		x.expectStored(again, 2)
		x.expectStored(again, 3)
		x.expectValues(0, "a", "b", "c", "d")
	})
}

// The first batch of a new producer is refused. Its second one is held, and must not overtake the first.
func TestHeldBatchDoesNotOvertakeARefusedOne(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.orders.Partition(0).Append("c")
		x.do("promote", "topic=orders")
		x.expectError(x.send(sent{"d", 7, 4}), kerr.NotEnoughReplicas)
		x.expectError(x.send(sent{"e", 7, 5}), kerr.OutOfOrderSequenceNumber)
		again := x.send(sent{"d", 7, 4}, sent{"e", 7, 5})
		x.expectStored(again, 3)
		x.expectStored(again, 4)
	})
}

func TestPromotedTopicThatIsDeletedIsNotCopiedAgain(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote()
		resp, err := x.Request(1, &kmsg.DeleteTopicsRequest{TopicNames: []string{"orders"}, TimeoutMillis: 30_000})
		must(x.t, err)
		must(x.t, kerr.ErrorForCode(resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode))
		x.old.CreateTopic("carts", 1)
		x.await("carts", api.MirrorStateMirroring)
		if got, err := x.topic("orders"); err == nil {
			x.t.Fatalf("%+v", got)
		}
	})
}

// Rule M22.
func TestLateWritesAreReportedAndNotAppended(t *testing.T) {
	takeoverOptions{partitions: 2}.run(t, func(x *takeover) {
		x.promote()
		x.expectStored(x.send(sent{value: "own"}), 2)
		x.orders.Partition(0).Append("late")
		x.orders.Partition(1).Append("late", "late")
		got := x.awaitOrders("late writes", func(got api.MirrorTopic) bool { return got.LateRecords == 3 })
		if p := got.Details[1]; p.End != 2 || p.SourceEnd != 4 {
			x.t.Fatalf("%+v", p)
		}
		x.shows(api.MirrorLate, healthPath)
		x.switchOffSource()
		time.Sleep(10 * time.Minute)
		if got, err := x.topic("orders"); got.LateRecords != 3 {
			x.t.Fatalf("without the source: %+v, %v", got, err)
		}
		x.awaitHealth()
		x.expectValues(0, "a", "b", "own")
		x.expectValues(1, "a", "b")
	})
}

// Rule M11. The budget has room for 33 of these batches.
func TestHeldWritesHaveABudget(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.createOwn("own")
		x.blockPromotion()
		x.do("promote", "topic=orders")
		large := sent{value: strings.Repeat("x", 1_000_000)}
		var held []<-chan receipt
		for range 33 {
			held = append(held, x.send(large))
		}
		time.Sleep(time.Second)
		if got := x.expectError(x.send(large), kerr.NotEnoughReplicas); got.took > time.Second/2 {
			x.t.Fatalf("a write beyond the budget has waited for %v", got.took)
		}
		if got := x.expectStored(x.sendTo(x.Addr(1), "own", 0, large), 0); got.took > time.Second/2 {
			x.t.Fatalf("a write to another topic has waited for %v", got.took)
		}
		for _, receipts := range held {
			if got := x.expectError(receipts, kerr.NotEnoughReplicas); got.took != 10*time.Second {
				x.t.Fatalf("a write within the budget has waited for %v", got.took)
			}
		}
		if got := x.expectError(x.send(large), kerr.NotEnoughReplicas); got.took != 10*time.Second {
			x.t.Fatalf("the budget is not free again: a write has waited for %v", got.took)
		}
	})
}

// Each case cuts the power at one step of the cutover. The source's requests mark the steps.
func TestCutoverSurvivesCrashes(t *testing.T) {
	steps := []struct {
		name  string
		key   kmsg.Key
		after time.Duration
	}{
		{"promoting", kmsg.Fetch, 0},
		{"last look", kmsg.DescribeConfigs, 0},
		{"switching", kmsg.ListOffsets, 0},
		{"ended", kmsg.ListOffsets, 10 * time.Millisecond},
	}
	victims := map[string]func(x *takeover) []int{
		"leader":  func(x *takeover) []int { return []int{x.leader("orders", 0)} },
		"manager": func(x *takeover) []int { return []int{x.manager()} },
		"all":     func(x *takeover) []int { return x.Running() },
	}
	for _, step := range steps {
		for name, choose := range victims {
			t.Run(fmt.Sprint(step.name, ", ", name), func(t *testing.T) {
				takeoverOptions{nodes: 3, partitions: 2}.run(t, func(x *takeover) {
					x.do("promote", "topic=orders")
					x.expectStored(x.sendTo(x.old.Addr(1), "orders", 0, sent{"c", 7, 0}), 2)
					time.Sleep(5 * time.Second)
					ids := choose(x)
					x.awaitRequest(step.key)
					time.Sleep(step.after)
					x.Crash(ids...)
					if len(ids) > 1 {
						x.Start(ids...)
						x.AwaitReady()
					}
					x.await("orders", api.MirrorStatePromoted)
					x.expectValues(1, "a", "b")
					again := x.send(sent{"c", 7, 0}, sent{"d", 7, 1})
					x.expectStored(again, 2)
					x.expectStored(again, 3)
				})
			})
		}
	}
}

// awaitRequest returns when the source gets a request of this kind.
func (x *takeover) awaitRequest(key kmsg.Key) {
	x.t.Helper()
	came := make(chan struct{})
	x.onRequest(key, func(kafkamodel.Call) kafkamodel.Action {
		select {
		case came <- struct{}{}:
		default:
		}
		return kafkamodel.Action{}
	})
	defer x.old.Hook(nil)
	select {
	case <-came:
	case <-time.After(time.Minute):
		x.t.Fatalf("the source has got no %s", key.Name())
	}
}

// manager returns the node that leads the metadata.
func (x *takeover) manager() int {
	x.t.Helper()
	for _, id := range x.Running() {
		if host, _ := x.Broker(id).RaftGroups(); host.Replica(ident.MetaRaftGroup).IsLeader() {
			return id
		}
	}
	x.t.Fatal("the metadata has no leader")
	return 0
}
