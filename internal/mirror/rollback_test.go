//go:build integration

package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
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

const keepSource = "promote/keep-source"

// promoteAndKeep promotes "orders" with a rollback of a day.
func (x *takeover) promoteAndKeep(params ...string) {
	x.t.Helper()
	x.do(keepSource, append(params, "topic=orders", "keep_seconds=86400")...)
	x.await("orders", api.MirrorStatePromoted)
}

// revert reverts "orders", and waits until that is done.
func (x *takeover) revert() {
	x.t.Helper()
	x.do("revert", "topic=orders")
	x.await("orders", api.MirrorStateReverted)
}

func (x *takeover) awaitStep(step string) api.MirrorTopic {
	x.t.Helper()
	return x.awaitOrders("the step "+step, func(t api.MirrorTopic) bool { return t.RollbackCopy.Step == step })
}

func (x *takeover) awaitBackStop(reason string) api.RollbackCopy {
	x.t.Helper()
	began := time.Now()
	got := x.awaitOrders("the stop", func(t api.MirrorTopic) bool { return t.RollbackCopy.Reason == reason })
	x.healthExplains(api.MirrorRollbackCopy)
	if took := time.Since(began); took > time.Minute {
		x.t.Fatalf("the stop has shown after %v", took)
	}
	return *got.RollbackCopy
}

func (x *takeover) expectRefusal(action string, params ...string) {
	x.t.Helper()
	err := x.post(action, nil, append(params, "topic=orders")...)
	if err == nil {
		x.t.Fatalf("%s is not refused", action)
	}
	testkit.GoldenStep(x.t, action, err.Error(), testkit.MaskTimes,
		testkit.MaskPattern(`its offset \d+`, "its offset <n>"), maskNetwork)
}

// writeHere appends one batch for each value.
func (x *takeover) writeHere(values ...string) {
	x.t.Helper()
	for _, value := range values {
		must(x.t, (<-x.send(sent{value: value})).err)
	}
}

func (x *takeover) valuesThere() (values []string) {
	for _, r := range x.orders.Partition(0).Records() {
		values = append(values, string(r.Value))
	}
	return values
}

// expectThere waits until the source has exactly these values after a and b.
func (x *takeover) expectThere(want ...string) {
	x.t.Helper()
	x.r.Eventually(2*time.Minute, "the records in the source", func() error {
		if got := x.valuesThere(); !slices.Equal(got[2:], want) {
			return fmt.Errorf("it has %.20q, want %.20q", got[2:], want)
		}
		return nil
	})
}

// transaction writes records in a transaction, and returns the function that ends it.
func (x *takeover) transaction(id string, values ...string) (end func(kgo.TransactionEndTry)) {
	x.t.Helper()
	cl := x.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	must(x.t, cl.BeginTransaction())
	for _, value := range values {
		r := &kgo.Record{Topic: "orders", Key: []byte(value), Value: []byte(value)}
		must(x.t, cl.ProduceSync(x.t.Context(), r).FirstErr())
	}
	return func(how kgo.TransactionEndTry) {
		x.t.Helper()
		must(x.t, cl.EndTransaction(x.t.Context(), how))
		time.Sleep(time.Second) // until the marker is there
	}
}

func (x *takeover) tryCommit(offset int64) error {
	offsets := kadm.Offsets{"orders": {0: {Topic: "orders", At: offset, LeaderEpoch: -1}}}
	return kadm.NewClient(x.Client()).CommitAllOffsets(x.t.Context(), "billing", offsets)
}

func TestRollbackCopiesCommittedRecordsAndTranslatesOffsets(t *testing.T) {
	for _, flavour := range []kafkamodel.Flavour{kafkamodel.Kafka4, kafkamodel.Kafka22} {
		takeoverOptions{flavour: flavour}.run(t, func(x *takeover) {
			x.promoteAndKeep("close_source=false")
			x.switchOffSource()                       // so that no anchor lies between the records
			x.writeHere("c")                          // 2
			x.transaction("t", "d", "e")(true)        // 3 to 5
			x.transaction("t", "no", "never")(false)  // 6 to 8
			x.writeHere("f")                          // 9
			commit := x.transaction("t", "open", "g") // 10 and 11
			x.switchOnSource()
			x.expectThere("c", "d", "e", "f")
			commit(true)
			x.expectThere("c", "d", "e", "f", "open", "g")
			for here, there := range []int64{0, 1, 2, 3, 4, 5, 5, 5, 5, 5, 6, 7, 8, 8, 8} {
				x.commitHere(int64(here))
				time.Sleep(7 * time.Second)
				x.expectOffsetThere(there)
			}
			x.awaitHealth()

			x.commitHere(4) // a reset just before the revert
			x.revert()
			x.expectOffsetThere(4)
			x.expectError(x.send(sent{value: "refused"}), kerr.PolicyViolation)
			if err := x.tryCommit(9); !errors.Is(err, kerr.PolicyViolation) {
				x.t.Fatalf("a commit after the revert: %v", err)
			}
			x.expectOffset(4)
			x.orders.Partition(0).Append("returned")
			time.Sleep(2 * time.Minute)
			x.awaitHealth()

			x.do("recopy", "topic=orders")
			x.await("orders", api.MirrorStateMirroring)
			x.awaitCopy(0)
			x.commitThere(7)
			x.awaitLook()
			x.expectOffset(7)
		})
	}
}

func TestRollbackKeepsAllPartsOfRecords(t *testing.T) {
	takeoverOptions{topic: []string{"max.message.bytes=20000"}}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		for round, codec := range []kgo.CompressionCodec{
			kgo.NoCompression(), kgo.ZstdCompression(),
			kgo.GzipCompression(),
		} {
			cl := x.Client(kgo.ProducerBatchCompression(codec))
			x.switchOffSource()
			for i := range 40 {
				r := &kgo.Record{
					Topic: "orders", Timestamp: time.Now().Add(-time.Duration(i) * time.Hour),
					Value:   []byte(strings.Repeat("v", []int{0, 1, 900, 15_000}[i%4])),
					Headers: []kgo.RecordHeader{{Key: "round", Value: fmt.Append(nil, round)}, {Key: "null"}},
				}
				if i%8 == 0 {
					r.Key, r.Value = []byte("tombstone"), nil
				}
				must(x.t, cl.ProduceSync(x.t.Context(), r).FirstErr())
			}
			x.switchOnSource()
		}
		x.awaitOrders("no lag", func(t api.MirrorTopic) bool { return t.RollbackCopy.LagRecords == 0 })
		here, err := x.Read("orders", 0)
		must(x.t, err)
		there := x.orders.Partition(0).Records()
		if len(there) != 122 || len(here.Records) != 122 {
			x.t.Fatalf("%d records here, and %d in the source", len(here.Records), len(there))
		}
		for i, got := range there {
			want := here.Records[i]
			want.Epoch, want.Producer = got.Epoch, got.Producer
			if !reflect.DeepEqual(got, want) {
				x.t.Fatalf("the source has %.300v, want %.300v", fmt.Sprint(got), fmt.Sprint(want))
			}
		}
	})
}

// Rules M28 and M29.
func TestDelayedWriteOfAFormerLeaderIsNotStoredTwice(t *testing.T) {
	for _, fault := range []kafkamodel.Action{
		{Delay: 15 * time.Second},
		{DelayAnswer: time.Minute},
		{DropAnswer: true},
	} {
		takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
			x.promoteAndKeep()
			var writes atomic.Int64
			x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
				if writes.Add(1) == 1 {
					return fault
				}
				return kafkamodel.Action{}
			})
			x.writeHere("c")
			time.Sleep(100 * time.Millisecond)
			x.Crash(x.leader("orders", 0))
			time.Sleep(5 * time.Second) // for the election
			x.writeHere("d", "e")
			time.Sleep(2 * time.Minute)
			x.writeHere("f")
			x.revert()
			x.expectThere("c", "d", "e", "f")
		})
	}
}

// Rule M30.
func TestWriteOfSomebodyElseStopsTheRollback(t *testing.T) {
	for _, quiet := range []bool{true, false} {
		takeoverOptions{}.run(t, func(x *takeover) {
			x.promoteAndKeep()
			x.writeHere("c")
			x.expectThere("c")
			x.orders.Partition(0).Append("forgotten")
			if !quiet {
				x.writeHere("d")
			}
			if stop := x.awaitBackStop("late records"); stop.LateRecords != 1 {
				x.t.Fatalf("the rollback is %+v", stop)
			}
			x.shows(`reason="late records"} 1`, "/metrics")
			if quiet {
				x.writeHere("d")
			}
			x.writeHere("e")
			x.Crash(1)
			x.Start(1)
			x.awaitBackStop("late records")
			if slices.Contains(x.valuesThere(), "e") {
				x.t.Fatal("a rollback that has stopped has written")
			}
			x.expectRefusal("revert")

			x.expectWarnings("resume", "all=true")
			time.Sleep(time.Minute)
			x.awaitBackStop("late records")
			x.refuses("resume", "topic=orders")
			x.do("resume", "topic=orders", "accept_loss=true")
			x.expectThere("c", "forgotten", "d", "e")
			x.commitHere(4) // before e
			x.expectWarnings("revert/dry-run", "all=true")
			x.revert()
			x.expectOffsetThere(5)
			got, err := x.topic("orders")
			if err != nil || got.RollbackCopy.LateRecords != 1 || got.Details[0].LateFrom > 3 {
				x.t.Fatalf("after the revert, the topic is %+v, %v", got, err)
			}
		})
	}
}

// The source has a write that no anchor counts, and then a late record.
func TestStoppedRollbackShowsItsLastWrites(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		time.Sleep(5 * time.Second)
		x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
			return kafkamodel.Action{DelayAnswer: time.Minute}
		})
		x.writeHere("c")
		time.Sleep(time.Second)
		x.writeHere("d")
		x.Crash(1)
		x.old.Hook(nil)
		x.orders.Partition(0).Append("late")
		x.Start(1)
		x.awaitBackStop("late records")
		got, err := x.topic("orders")
		if err != nil {
			x.t.Fatal(err)
		}
		if p := got.Details[0]; p.RollbackCopy.CopiedTo != 3 || p.RollbackCopy.SourceEnd != 3 || p.LateFrom != 3 {
			x.t.Errorf("the rollback is %+v, with late records from %d", p.RollbackCopy, p.LateFrom)
		}
		x.do("resume", "topic=orders", "accept_loss=true")
		x.expectThere("c", "late", "d")
	})
}

// The source removes a batch whose answer is lost. Only Kafka 4 still says who has written it.
func TestRollbackGoesOnAfterTheSourceHasRemovedItsRecords(t *testing.T) {
	for flavour, want := range [][]string{kafkamodel.Kafka4: {"d"}, kafkamodel.Kafka22: {"c", "d"}} {
		takeoverOptions{flavour: kafkamodel.Flavour(flavour)}.run(t, func(x *takeover) {
			x.promoteAndKeep("close_source=false")
			time.Sleep(5 * time.Second)
			remove := func(kmsg.Response) { go x.orders.Partition(0).MoveStart(3) }
			x.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action {
				return kafkamodel.Action{DropAnswer: true, Edit: remove}
			})
			x.writeHere("c")
			time.Sleep(5 * time.Second)
			x.old.Hook(nil)
			if len(want) > 1 {
				golden(x.t, "stop", x.awaitBackStop("late records").Problem)
				x.do("resume", "topic=orders", "accept_loss=true")
			}
			x.writeHere("d")
			x.revert()
			if got := x.valuesThere(); !slices.Equal(got, want) {
				x.t.Fatalf("the source has %q, want %q", got, want)
			}
		})
	}
}

func TestOldKafkaForgetsTheProducerOfTheRollback(t *testing.T) {
	takeoverOptions{flavour: kafkamodel.Kafka22}.run(t, func(x *takeover) {
		x.promoteAndKeep("close_source=false")
		x.writeHere("c")
		x.expectThere("c")
		x.orders.Partition(0).ForgetProducers()
		x.writeHere("d")
		x.revert()
		x.expectThere("c", "d")
	})
}

func TestFaultsOfTheSourceAreNamed(t *testing.T) {
	write := kafkamodel.OnTopic(kmsg.ACLOperationWrite, "orders")
	takeoverOptions{}.run(t, func(x *takeover) {
		x.old.Forbid(true, write)
		x.expectRefusal(keepSource, "keep_seconds=60")
		x.expectRefusal("promote", "keep_seconds=60")
		x.expectRefusal("revert")
		x.await("orders", api.MirrorStateMirroring)
		x.old.Forbid(false, write)
		x.promoteAndKeep()

		x.old.Forbid(true, write)
		x.writeHere("c")
		x.awaitBackStop("refused")
		x.old.Forbid(false, write)
		x.expectThere("c")
		x.awaitHealth()

		x.switchOffSource()
		x.expectRefusal("revert")
		x.healthExplains(api.MirrorRollbackCopy)
		x.switchOnSource()
		x.awaitHealth()

		x.orders.Partition(0).ElectUnclean(2)
		x.awaitBackStop("diverged")
		x.old.CreateTopic("orders", 1)
		x.writeHere("d")
		x.awaitBackStop("deleted")
		if end := x.old.Topic("orders").Partition(0).State().End; end > 0 {
			x.t.Fatalf("a new topic of the source has got %d records", end)
		}
		x.do(keepSource, "topic=orders", "keep_seconds=0")
		x.awaitStep(api.RollbackCopyEnded)
		x.awaitHealth()
		x.expectRefusal("revert")
	})
}

// Rule M31.
func TestRecordsStayUntilTheSourceHasThem(t *testing.T) {
	takeoverOptions{topic: []string{"retention.ms=120000"}}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		x.switchOffSource()
		x.writeHere("c", "d")
		time.Sleep(5 * time.Minute)
		admin := kadm.NewClient(x.Client())
		deleted := make(chan error)
		go func() {
			got, err := admin.DeleteRecords(context.Background(), kadm.Offsets{"orders": {0: {At: 4}}})
			deleted <- errors.Join(err, got.Error())
		}()
		if err := <-deleted; err == nil {
			x.t.Fatal("records that the source lacks were deleted")
		}
		x.expectValues(0, "c", "d")
		added, err := admin.CreatePartitions(x.t.Context(), 1, "orders")
		if err = errors.Join(err, added.Error()); !errors.Is(err, kerr.PolicyViolation) {
			x.t.Fatalf("a new partition: %v", err)
		}
		x.switchOnSource()
		x.expectThere("c", "d")
		time.Sleep(time.Minute)
		x.expectValues(0)
	})
}

// Rule M33.
func TestRevertWaitsForTransactionsAndCanBeCancelled(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		commit := x.transaction("t", "c")
		x.expectWarnings("revert", "topic=orders")
		x.awaitStep("draining")
		x.statusExplains()
		x.expectError(x.send(sent{value: "too slow"}), kerr.NotEnoughReplicas)
		held := x.send(sent{value: "d"})
		x.do("resume", "topic=orders")
		x.expectStored(held, 3)

		x.do("revert", "topic=orders", "timeout_seconds=20")
		x.awaitStep("draining")
		golden(x.t, "failure", x.awaitStep("copying").RollbackCopy.Failure)
		x.writeHere("e")

		x.do("revert", "topic=orders")
		x.awaitStep("draining")
		x.Crash(1, 2, 3)
		x.Start(1, 2, 3)
		commit(true)
		x.await("orders", api.MirrorStateReverted)
		x.expectThere("c", "d", "e")

		x.do("delete")
		x.writeHere("an ordinary topic")
	})
}

// Rule M34.
func TestRevertWaitsForTheOffsetsOfGroups(t *testing.T) {
	takeoverOptions{params: []string{"groups=other"}}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		x.writeHere("c", "d")
		x.joinThere(kafkamodel.Classic)
		x.commitHere(3)
		x.do("revert", "topic=orders")
		x.bothExplain(api.MirrorRollbackCopy)
		x.writeHere("e") // nothing has stopped yet

		cl := x.Client(kgo.TransactionalID("t"), kgo.TransactionTimeout(10*time.Minute))
		id, epoch, err := cl.ProducerID(x.t.Context())
		must(x.t, err)
		for _, req := range []kmsg.Request{
			&kmsg.AddOffsetsToTxnRequest{TransactionalID: "t", ProducerID: id, ProducerEpoch: epoch, Group: "billing"},
			&kmsg.TxnOffsetCommitRequest{
				TransactionalID: "t", ProducerID: id, ProducerEpoch: epoch, Group: "billing", Generation: -1,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{
					Topic: "orders", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 4}},
				}},
			},
		} {
			_, err := x.Request(1, req)
			must(x.t, err)
		}
		x.leaveThere()
		time.Sleep(5 * time.Second)
		x.statusExplains()
		_, err = x.Request(1, &kmsg.EndTxnRequest{
			TransactionalID: "t", ProducerID: id, ProducerEpoch: epoch,
			Commit: true,
		})
		must(x.t, err)
		x.await("orders", api.MirrorStateReverted)
		x.expectOffsetThere(4)
	})
}

func TestSourceIsClosedWhenTheRollbackEnds(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.do(keepSource, "topic=orders", "keep_seconds=120", "close_source=true")
		x.await("orders", api.MirrorStatePromoted)
		x.writeHere("c")
		x.expectThere("c")
		x.do(keepSource, "topic=orders", "keep_seconds=300")
		time.Sleep(200 * time.Second)
		x.awaitStep("copying")
		x.awaitStep(api.RollbackCopyEnded)
		x.awaitClosed()
		x.writeHere("stays here")
		time.Sleep(time.Minute)
		x.expectThere("c")
		x.awaitHealth()
		x.expectClosed() // its marker is a late record
		x.awaitOrders("one late record", func(t api.MirrorTopic) bool { return t.LateRecords == 1 })
	})
}

func TestRevertOpensAClosedSource(t *testing.T) {
	for _, flavour := range []kafkamodel.Flavour{kafkamodel.Kafka4, kafkamodel.Kafka22} {
		takeoverOptions{flavour: flavour, topic: []string{"max.message.bytes=5000"}}.run(t, func(x *takeover) {
			x.promote("close_source=true")
			x.awaitClosed()
			x.writeHere("c", "d")
			x.commitHere(3)
			alter := kafkamodel.OnTopic(kmsg.ACLOperationAlterConfigs, "orders")
			x.old.Forbid(true, alter)
			x.expectRefusal("revert")
			x.old.Forbid(false, alter)
			x.revert()
			x.expectThere("c", "d")
			x.expectOffsetThere(3)
			time.Sleep(time.Minute)
			if got := x.orders.Settings(); len(got) != 1 || got["max.message.bytes"] != "5000" {
				x.t.Fatalf("the source has the settings %v", got)
			}
		})
	}
}

// The source accepts the check of the settings, and then refuses the change.
func TestSourceThatStaysClosedIsNamed(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote("close_source=true")
		x.awaitClosed()
		x.old.Hook(func(c kafkamodel.Call) kafkamodel.Action {
			req, alters := c.Request.(*kmsg.IncrementalAlterConfigsRequest)
			return kafkamodel.Action{DropRequest: alters && !req.ValidateOnly}
		})
		x.do(keepSource, "topic=orders", "keep_seconds=86400")
		x.bothExplain(api.MirrorRollbackCopy)
		x.old.Hook(nil)
		x.writeHere("c")
		x.expectThere("c")
		x.awaitHealth()
	})
}

func TestRevertWithoutARollbackIsChecked(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote()
		x.writeHere("c", "d")
		x.orders.Partition(0).Append("forgotten")
		x.expectRefusal("revert/dry-run")
		_, err := kadm.NewClient(x.Client()).DeleteRecords(x.t.Context(), kadm.Offsets{"orders": {0: {At: 3}}})
		must(x.t, err)
		x.expectRefusal("revert")
		expectStep(x.t, x.check(), api.StepRollbackCopy, api.CheckNotReady)
	})
}

func TestRollbackMovesToANodeThatReachesTheSource(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		x.writeHere("c")
		x.r.Net.Cut(x.Host(x.leader("orders", 0)), x.old.Addrs()...)
		x.writeHere("d")
		x.expectThere("c", "d")
	})
}

// TestRandomRollback disturbs both sides. The source always has a beginning of the committed records, and the offset of
// the group is never ahead.
func TestRandomRollback(t *testing.T) {
	seeds := 2
	if os.Getenv("CHRONIK_FULL") != "" {
		seeds = 40
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			o := takeoverOptions{nodes: 3, flavour: kafkamodel.Flavour(seed % 2)}
			o.settings, o.topic = drawReplicas(seed)
			o.run(t, func(x *takeover) {
				w := &backWalk{takeover: x, random: rand.New(rand.NewPCG(uint64(seed), 1)), want: []string{"a", "b"}}
				w.plain = x.Client(kgo.DefaultProduceTopic("orders"))
				x.promoteAndKeep("close_source=false")
				for i := range 40 {
					if i == 36 {
						w.heal()
						x.r.Eventually(time.Minute, "the revert",
							func() error { return x.post("revert", nil, "all=true") })
					} else if i < 36 {
						w.write(i)
					}
					w.disturb()
					time.Sleep(time.Duration(w.random.IntN(3000)) * time.Millisecond)
					w.check()
				}
				w.heal()
				if got := x.awaitOrders("an end",
					func(t api.MirrorTopic) bool { return t.State != "reverting" }); got.State != "reverted" {
					x.t.Fatalf("the rollback is %+v", got.RollbackCopy)
				}
				x.expectThere(w.want[2:]...)
				x.expectOffsetThere(w.read)
			})
		})
	}
}

// backWalk makes the steps of TestRandomRollback.
type backWalk struct {
	*takeover
	random *rand.Rand
	plain  *kgo.Client
	want   []string
	// read is the number of committed records before the offset of the group.
	read int64
}

func (w *backWalk) write(i int) {
	value := fmt.Sprint("v", i)
	switch w.random.IntN(4) {
	case 0:
		w.transaction("t", "aborted")(false)
	case 1:
		w.transaction("t", value, value+"b")(true)
		w.want = append(w.want, value, value+"b")
	default:
		r := kgo.StringRecord(value)
		must(w.t, w.plain.ProduceSync(w.t.Context(), r).FirstErr())
		w.want = append(w.want, value)
		if w.random.IntN(2) == 0 {
			w.r.Eventually(time.Minute, "a commit", func() error { return w.tryCommit(r.Offset) })
			w.read = int64(len(w.want) - 1)
		}
	}
}

func (w *backWalk) disturb() {
	node := 1 + w.random.IntN(3)
	faults := []kafkamodel.Action{{DropAnswer: true}, {DropRequest: true}, {Delay: 25 * time.Second}}
	switch n := w.random.IntN(12); n {
	case 0, 1, 2:
		w.onRequest(kmsg.Produce, func(kafkamodel.Call) kafkamodel.Action { return faults[n] })
	case 3:
		w.orders.Partition(0).MoveLeader(int32(1 + node%2))
	case 4:
		w.r.Net.Hang(w.Host(node), w.old.Addrs()...)
	case 5, 6:
		down := [][]int{{w.leader("orders", 0)}, {node}, {1, 2, 3}}[w.random.IntN(3)]
		w.Crash(down...)
		w.Start(down...)
	default:
		w.heal()
	}
}

func (w *backWalk) heal() {
	w.old.Hook(nil)
	w.switchOnSource()
	for node := 1; node <= 3; node++ {
		w.r.Net.Heal(w.Host(node), w.old.Addrs()...)
	}
}

func (w *backWalk) check() {
	at, got := w.old.Committed("billing", "orders", 0).At, w.valuesThere()
	if !slices.Equal(got, w.want[:min(len(got), len(w.want))]) || at > min(w.read, int64(len(got))) {
		w.t.Fatalf("the source has %q and the offset %d, want a beginning of %q and at most %d", got, at, w.want,
			w.read)
	}
}
