//go:build integration

package mirror_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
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
			x.expectObstacles()
		}
		began := time.Now()
		x.await("orders", api.MirrorStatePromoted)
		if took := time.Since(began); took > 4*time.Second {
			x.t.Fatalf("the cutover came %v after the last write", 9*time.Second+took)
		}
		x.awaitCopy(1)
	})
}

func TestPromoteWaitsForOpenTransactions(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.blockPromotion()
		x.do("promote", "topic=orders")
		time.Sleep(30 * time.Second)
		x.expectObstacles()
		x.promote("abort_open=true")
		x.expectStored(x.send(sent{value: "c"}), 4)
		x.expectValues(0, "a", "b", "c")
	})
}

// A client shows its producer of the source, as Flink does at a start from a savepoint. The source has committed one
// transaction, and the cutover has aborted the other. Neither commit may succeed, and only the second may stop the job.
func TestTransactionalProducerOfTheSourceAfterTheCutover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.blockPromotion()()
		x.orders.Partition(0).AppendAs(kafkamodel.Producer{ID: 901, Transactional: true}, "open")
		x.awaitCopy(0)
		golden(x.t, "warnings", x.do("promote", "topic=orders", "abort_open=true").Warnings...)
		x.await("orders", api.MirrorStatePromoted)

		ask := func(req kmsg.Request) kmsg.Response {
			resp, err := x.Request(1, req)
			must(x.t, err)
			return resp
		}
		for i, want := range []*kerr.Error{kerr.ProducerFenced, kerr.InvalidProducerIDMapping} {
			producer := int64(900 + i)
			id := fmt.Sprint("sink-", producer)
			expectRefused := func() {
				x.r.Eventually(time.Minute, "the commit is refused", func() error {
					ask(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: id, CoordinatorType: 1})
					resp := ask(&kmsg.EndTxnRequest{Version: 3, TransactionalID: id, ProducerID: producer, Commit: true})
					code := resp.(*kmsg.EndTxnResponse).ErrorCode
					if err := kerr.ErrorForCode(code); kerr.IsRetriable(err) {
						return err
					}
					if code != want.Code {
						x.t.Fatalf("the commit of producer %d gets the code %d", producer, code)
					}
					return nil
				})
			}
			expectRefused()
			got := ask(&kmsg.InitProducerIDRequest{
				Version: 4, TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: producer,
			}).(*kmsg.InitProducerIDResponse)
			if got.ErrorCode != 0 || got.ProducerID == producer {
				x.t.Fatalf("the producer %d does not get a new id: %+v", producer, got)
			}
			expectRefused()
		}
		x.expectValues(0, "a", "b", "txn")
	})
}

func TestPromoteWaitsUntilAllPartitionsAreCaughtUp(t *testing.T) {
	takeoverOptions{partitions: 2}.run(t, func(x *takeover) {
		x.orders.Partition(1).Withhold(true)
		x.orders.Partition(1).Append("c")
		time.Sleep(time.Second)
		x.do("promote", "topic=orders")
		time.Sleep(30 * time.Second)
		x.expectObstacles()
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
		golden(x.t, "failure", x.await("orders", api.MirrorStateMirroring).Failure)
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
		x.do("failover", "topic=carts", "accept_loss=true")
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
		x.promote("close_source=false")
		x.expectStored(x.send(sent{value: "own"}), 2)
		x.orders.Partition(0).Append("late")
		x.orders.Partition(1).Append("late", "late")
		got := x.awaitOrders("late writes", func(got api.MirrorTopic) bool { return got.LateRecords == 3 })
		if p := got.Details[1]; p.End != 2 || p.SourceEnd != 4 {
			x.t.Fatalf("%+v", p)
		}
		x.awaitProblem(api.MirrorLate)
		x.expectRefusal("promote", "close_source=true") // after a rehearsal, the topic is not complete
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
		if host, _ := testnode.Broker(x.Cluster, id).RaftGroups(); host.Replica(ident.MetaRaftGroup).IsLeader() {
			return id
		}
	}
	x.t.Fatal("the metadata has no leader")
	return 0
}

func (x *takeover) awaitClosed() {
	x.t.Helper()
	x.awaitOrders("a closed source", func(got api.MirrorTopic) bool { return !got.Closing })
}

// expectClosed fails unless the source refuses the smallest record, and takes a marker.
func (x *takeover) expectClosed() {
	x.t.Helper()
	x.expectError(x.sendTo(x.old.Addr(1), "orders", 0, sent{}), kerr.MessageTooLarge)
	if x.orders.Partition(0).Abort(kafkamodel.Producer{ID: 7, Transactional: true}) < 0 {
		x.t.Fatalf("a transaction hangs in the source, which has the settings %v", x.orders.Settings())
	}
}

// Rule M25.
func TestClosedSourceTakesItsOwnWrites(t *testing.T) {
	for _, flavour := range []kafkamodel.Flavour{kafkamodel.Kafka4, kafkamodel.Kafka22} {
		takeoverOptions{flavour: flavour, topic: []string{"retention.ms=777000"}}.run(t, func(x *takeover) {
			x.orders.Partition(0).Append("a record that is larger than a marker")
			x.orders.Partition(0).LoseFollowers()
			x.promote("close_source=true")
			time.Sleep(15 * time.Second)
			if !x.orders.Partition(0).Replicate() {
				x.t.Fatal("the source's followers cannot catch up")
			}
			x.awaitClosed()
			x.expectClosed()
			if got := x.orders.Settings(); got["retention.ms"] != "777000" {
				x.t.Fatalf("the source has lost a setting: %v", got)
			}
			x.expectStored(x.send(sent{value: "c"}), 3)
		})
	}
}

func TestSourceThatAnOlderReleaseHasClosedIsRepaired(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote("close_source=false")
		x.orders.Set("max.message.bytes", "1")
		x.Stop(1)
		x.Start(1)
		x.AwaitReady()
		time.Sleep(15 * time.Second)
		x.expectClosed()

		x.do("delete") // a new copy of the closed topic must take writes after its cutover
		x.create(x.old.Addrs(), "replace=true")
		x.await("orders", api.MirrorStateMirroring)
		x.promote()
		x.expectStored(x.send(sent{value: "a record that is larger than a marker"}), 3)
	})
}

// Some services do not let their users set the compression.
func TestSourceWithFixedCompressionIsClosedBySize(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.onRequest(kmsg.IncrementalAlterConfigs, func(c kafkamodel.Call) kafkamodel.Action {
			changes := c.Request.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].Configs
			for i := range changes {
				if changes[i].Name == "compression.type" {
					changes[i].Name = "unknown"
				}
			}
			return kafkamodel.Action{}
		})
		x.expectWarnings("promote", "topic=orders", "close_source=true")
		x.await("orders", api.MirrorStatePromoted)
		x.awaitClosed()
		x.expectError(x.sendTo(x.old.Addr(1), "orders", 0, sent{value: "eleven byte"}), kerr.MessageTooLarge)
	})
}

func TestPromoteChecksThePermissionToCloseFirst(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		alter := kafkamodel.OnTopic(kmsg.ACLOperationAlterConfigs, "orders")
		x.old.Forbid(true, alter)
		for _, action := range []string{"promote", "promote/dry-run"} {
			err := x.post(action, nil, "topic=orders", "close_source=true")
			if httpStatus(err) != http.StatusConflict {
				x.t.Fatalf("%s: %v", action, err)
			}
			mentions(x.t, err, "--operation AlterConfigs --topic orders")
		}
		x.await("orders", api.MirrorStateMirroring)
		x.old.Forbid(false, alter)
		x.do("promote", "topic=orders", "close_source=true")
		x.old.Forbid(true, alter)
		x.bothExplain(api.MirrorSource)
		x.old.Forbid(false, alter)
		x.awaitClosed()
		x.awaitHealth()
	})
}

func TestDryRunsWarnAndChangeNothing(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		time.Sleep(15 * time.Second) // until the metadata knows that the first copy is complete
		x.joinThere(kafkamodel.Classic)
		x.old.SetMembers("moved", kafkamodel.Consumer,
			kafkamodel.Member{ID: "m", Topics: map[string][]int32{"carts": nil}})
		x.old.SetOffset("moved", "orders", 0, kafkamodel.Offset{At: 1})
		x.blockPromotion()
		const accept = "accept_loss=true"
		mentions(x.t, x.expectWarnings("promote/dry-run", "all=true", "close_source=true", accept).Topics, "orders")
		mentions(x.t, x.expectWarnings("failover/dry-run", "all=true", accept).Topics, "orders")
		mentions(x.t, x.expectWarnings("delete/dry-run", accept).Topics, "orders")
		x.expectWarnings("promote", "all=true", "dry_run=true", accept)
		time.Sleep(15 * time.Second)
		if got, err := x.topic("orders"); got.State != api.MirrorStateMirroring || len(x.orders.Settings()) > 0 {
			x.t.Fatalf("%+v, %v; the source has the settings %v", got, err, x.orders.Settings())
		}
	})
}

func TestGroupThatStaysInTheSourceIsNamed(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.joinThere(kafkamodel.Consumer) // it has not committed yet
		x.promote("accept_loss=true")
		x.bothExplain(api.MirrorGroups)
		x.switchOffSource() // as at the end of each takeover
		time.Sleep(time.Minute)
		x.awaitHealth()
	})
}

// failOver fails "orders" over, and waits until all partitions have cut over.
func (x *takeover) failOver() api.MirrorTopic {
	x.t.Helper()
	began := time.Now()
	x.do("failover", "topic=orders", "accept_loss=true")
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
		x.do("resume", "topic=orders") // there is no rollback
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
		x.do("promote", "topic=orders", "accept_loss=true")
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
