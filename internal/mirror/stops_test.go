//go:build integration

package mirror_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
)

// replaceEnd lets the source lose the offsets from 1 on, and gives it more records than before.
func (x *pair) replaceEnd() {
	x.p.ElectUnclean(1)
	x.p.Append("x=1", "y=1")
	x.p.Append("z=1")
}

// Rules M4 and M5.
func TestUncleanElectionStopsTheMirror(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		before := x.log()
		x.paused(x.replaceEnd)
		x.stops("diverged", 3)
		x.do("resume", "topic=orders")
		x.stops("diverged", 3)
		must(x.t, inproc.Compare(before, x.log()))
		x.do("recopy", "topic=orders")
		x.equal()
		x.p.ElectUnclean(3)
		x.stops("diverged", 4)
		x.do("failover", "topic=orders")
		x.await("orders", api.MirrorStateFailedOver)
		x.endsAt(4)
	})
}

// Rule M4: the next fetch is valid for the new log, too, except for its epoch.
func TestUncleanElectionBetweenTwoFetches(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.old.Hang(1, true)
		time.Sleep(time.Second)
		x.replaceEnd()
		x.old.Hang(1, false)
		x.stops("diverged", 3)
	})
}

func TestNewLeaderComparesTheLogs(t *testing.T) {
	pairOptions{nodes: 3}.run(t, func(x *pair) {
		x.Crash(x.leaderNode())
		x.replaceEnd()
		x.stops("diverged", 3)
	})
}

func TestHarmlessElectionsDoNotStopTheMirror(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		x.p.MoveLeader(2)
		x.p.Append("d=1")
		x.equal()
		x.old.Down(2)
		x.p.Append("e=1")
		x.equal()
		x.paused(func() {
			x.p.RaiseEpoch(3)
			x.p.ElectUnclean(x.p.Append("lost=1"))
			x.p.Append("f=1")
		})
		x.equal()
		x.neverStopped()
	})
}

// Rule M5.
func TestDeletedTopicStopsTheMirror(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		before := x.log()
		x.old.DeleteTopic("orders")
		x.stops("deleted", 3)
		must(x.t, inproc.Compare(before, x.log()))
	})
}

func TestReplacedTopicStopsTheMirror(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.old.CreateTopic("orders", 1).Partition(0).Append("w=1", "x=1", "y=1", "z=1")
		x.stops("replaced", 3)
		x.do("recopy", "topic=orders")
		x.equal()
	})
}

func TestReplacedTopicWithoutAnIDStopsTheMirror(t *testing.T) {
	pairOptions{source: kafkamodel.Options{Flavour: kafkamodel.Kafka22}}.run(t, func(x *pair) {
		p := x.old.CreateTopic("orders", 1).Partition(0)
		time.Sleep(5 * time.Second)
		p.Append("w=1", "x=1", "y=1", "z=1")
		x.stops("diverged", 3)
		x.do("recopy", "topic=orders")
		x.equal()
		p.RaiseEpoch(2)
		p.Append("v=1")
		x.equal()
		x.paused(func() { x.old.CreateTopic("orders", 1).Partition(0).Append("1", "2", "3", "4", "5", "6") })
		x.stops("replaced", 5)
	})
}

func TestOldMetadataOfOneBrokerDoesNotStopTheMirror(t *testing.T) {
	pairOptions{source: kafkamodel.Options{Brokers: 3}, before: func(x *pair) {
		x.old.DeleteTopic("orders")
		x.old.StaleMetadata(3, true)
		x.p = x.old.CreateTopic("orders", 1).Partition(0)
	}}.start(t, func(x *pair) {
		x.r.Eventually(30*time.Minute, "the topic", func() error { return x.Compare(x.old, "orders", 0) })
		x.old.Throttle(time.Second) // no fetch shows that the topic exists
		time.Sleep(4 * time.Minute)
		x.old.Throttle(0)
		x.p.Append("a=1")
		x.equal()
		x.neverStopped()
	})
}

// deleteKey deletes the key a, and removes its tombstone, too.
func (x *pair) deleteKey() {
	x.p.Append("a=")
	x.p.Append("d=1")
	x.p.Compact(kafkamodel.Cleaning{Tombstones: true})
}

// Rule M6.
func TestCompactedTopicStopsAtAGapAfterALongPause(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		x.paused(func() { time.Sleep(2 * time.Minute) })
		x.equal()
		x.neverStopped()
		x.paused(func() {
			x.deleteKey()
			time.Sleep(2 * time.Minute)
		})
		x.stops("too old", 3)
		x.refuses("resume", "topic=orders")
		x.do("resume", "topic=orders", "accept_loss=true")
		x.await("orders", api.MirrorStateMirroring)
		x.endsAt(5)
	})
}

func TestNewLeaderKnowsTheAgeOfACompactedMirror(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		restartAfter := func(d time.Duration) {
			x.Crash(1)
			x.p.Append("e=1")
			x.p.Append("e=2")
			x.p.Compact(kafkamodel.Cleaning{})
			time.Sleep(d)
			x.Start(1)
			x.AwaitReady()
		}
		time.Sleep(2 * time.Minute)
		restartAfter(time.Second)
		x.equal(inproc.Compacted)
		restartAfter(2 * time.Minute)
		x.stops("too old", 5)
	})
}

func TestOldMirrorThatLosesAllRecordsCrossesGaps(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		x.paused(func() {
			x.deleteKey()
			x.p.MoveStart(3)
			time.Sleep(2 * time.Minute)
		})
		x.equal()
		x.neverStopped()
	})
}

// Rule M7.
func TestEmptyAnswersMakeNoGap(t *testing.T) {
	pairOptions{settings: []string{"cleanup.policy=compact"}}.run(t, func(x *pair) {
		x.p.Withhold(true)
		x.p.Append("d=1")
		time.Sleep(50 * time.Second)
		x.old.Throttle(time.Second)
		time.Sleep(2 * time.Minute)
		x.old.Throttle(0)
		time.Sleep(50 * time.Second)
		x.endsAt(3)
		x.p.Withhold(false)
		x.equal()
	})
}

func TestTopicWithoutCompactionHasNoGapAtItsEnd(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.p.Withhold(true)
		x.p.Append("d=1")
		time.Sleep(2 * time.Minute)
		x.p.Withhold(false)
		x.equal()
	})
}

// trailingGap lets the source end with a gap from offset 3 to 6, within which an epoch begins.
func (x *pair) trailingGap() {
	x.paused(func() {
		x.p.Append("k=1")
		x.p.RaiseEpoch(1)
		x.p.Append("k=2")
		x.p.Append("k=")
		x.p.Compact(kafkamodel.Cleaning{Tombstones: true, EndGap: true})
	})
	time.Sleep(55 * time.Second)
	x.endsAt(3)
	x.equal()
}

func TestGapAtTheEndIsCrossedAfterAMinute(t *testing.T) {
	compactedPair.run(t, func(x *pair) {
		x.trailingGap()
		x.p.RaiseEpoch(1)
		x.p.Append("d=1")
		x.equal()
		x.neverStopped()
	})
}

func TestNewRecordsWithinACopiedGapStopTheMirror(t *testing.T) {
	pairOptions{settings: []string{"cleanup.policy=compact"}}.run(t, func(x *pair) {
		x.trailingGap()
		x.paused(func() {
			x.p.ElectUnclean(4)
			x.p.Append("x=1", "y=1")
			x.p.Append("z=1")
		})
		x.stops("diverged", 6)
	})
}

func TestUnreadableBatchStopsTheMirror(t *testing.T) {
	for name, add := range map[string]func(*kafkamodel.Partition){
		"checksum": func(p *kafkamodel.Partition) {
			p.AppendBatch(kafkamodel.Batch{
				Records: kafkamodel.Parse("x"),
				Corrupt: true,
			})
		},
		"magic 1": func(p *kafkamodel.Partition) { p.AppendRaw(kafkamodel.OldMessage(kafkamodel.Parse("x")[0]), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			pairOptions{}.run(t, func(x *pair) {
				x.paused(func() {
					x.p.Append("d=1")
					add(x.p)
					x.p.Append("e=1")
				})
				x.stops("damaged", 4)
			})
		})
	}
}

func TestDeniedTopicStopsUntilItIsResumed(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.old.Deny("orders", true)
		x.p.Append("d=1")
		x.stops("refused", 3)
		x.old.Deny("orders", false)
		x.do("resume", "topic=orders")
		x.equal()
	})
}

// Rule M6: the compaction of Chronik removes markers at once.
func TestGapOfChronikStopsAnOpenTransaction(t *testing.T) {
	pairOptions{settings: []string{"cleanup.policy=compact"}, before: func(x *pair) {
		x.old.Hook(func(kafkamodel.Call) kafkamodel.Action { return kafkamodel.Action{Edit: poseAsChronik} })
		x.p.AppendAs(openWriter, "a=1")
	}}.run(t, func(x *pair) {
		x.paused(func() {
			x.p.Abort(openWriter)
			x.p.Append("b=1")
			x.p.Compact(kafkamodel.Cleaning{Tombstones: true, EndGap: true})
		})
		x.stops("too old", 1)
	})
}

var openWriter = kafkamodel.Producer{ID: 7, Transactional: true}

func poseAsChronik(resp kmsg.Response) {
	if versions, ok := resp.(*kmsg.ApiVersionsResponse); ok {
		for i := range versions.ApiKeys {
			if k := &versions.ApiKeys[i]; k.ApiKey == kmsg.Fetch.Int16() {
				k.MinVersion, k.MaxVersion = 0, 18
			}
		}
	}
}

// The tests of rule M8.

// fetchAt fetches three times, as a consumer does that gets no records, and returns the first error.
func (x *pair) fetchAt(offset int64) error {
	x.t.Helper()
	return cmp.Or(x.fetchOnce(offset, 1000), x.fetchOnce(offset, 1000), x.fetchOnce(offset, 1000))
}

func (x *pair) fetchOnce(offset int64, waitMs int32) error {
	x.t.Helper()
	asked := kmsg.NewFetchRequestTopicPartition()
	asked.FetchOffset, asked.PartitionMaxBytes = offset, 1<<20
	resp, err := x.Request(x.leaderNode(), &kmsg.FetchRequest{
		Version: 12, ReplicaID: -1, MaxWaitMillis: waitMs, MinBytes: 1, MaxBytes: 1 << 20, SessionEpoch: -1,
		Topics: []kmsg.FetchRequestTopic{{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{asked}}},
	})
	must(x.t, err)
	return kerr.ErrorForCode(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
}

func (x *pair) epochEnd(epoch int32) int64 {
	x.t.Helper()
	asked := []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}
	resp, err := x.Request(x.leaderNode(), &kmsg.OffsetForLeaderEpochRequest{
		Version: 3, ReplicaID: -1,
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "orders", Partitions: asked}},
	})
	must(x.t, err)
	answer := resp.(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
	must(x.t, kerr.ErrorForCode(answer.ErrorCode))
	return answer.EndOffset
}

func TestSourceDecidesAboutOffsetsBeyondTheMirror(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.old.Throttle(100 * time.Millisecond) // the copy does not learn of the new records
		x.p.Append("d=1", "e=1")
		must(x.t, x.fetchAt(5))
		if err := x.fetchAt(6); !errors.Is(err, kerr.OffsetOutOfRange) {
			x.t.Fatalf("a fetch beyond the source: %v", err)
		}
		time.Sleep(time.Second)
		must(x.t, x.fetchOnce(50, 0)) // this consumer does not come back for the answer
		time.Sleep(2 * time.Second)
		x.r.Net.Cut(x.Host(1), x.old.Addrs()...)
		must(x.t, x.fetchAt(100))
		time.Sleep(time.Minute)
		must(x.t, x.fetchAt(50))
		x.endsAt(3)
	})
}

func TestSourceDecidesWhereTheLastEpochsEnd(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.p.RaiseEpoch(1)
		x.p.Append("d=1")
		x.equal()
		x.p.Withhold(true)
		x.p.Append("e=1", "f=1")
		x.p.RaiseEpoch(1)
		x.p.Append("g=1")
		time.Sleep(3 * time.Second)
		if got := []int64{x.epochEnd(0), x.epochEnd(1), x.epochEnd(2)}; !slices.Equal(got, []int64{3, 6, 7}) {
			x.t.Fatalf("the epochs end at %v", got)
		}
		x.r.Net.Hang(inproc.Everyone, x.old.Addrs()...)
		if first, last := x.epochEnd(0), x.epochEnd(1); first != 3 || last < 6 {
			x.t.Fatalf("without the source, the epochs end at %d and %d", first, last)
		}
	})
}

func TestConsumerThatWasAheadSkipsNothingAfterAFailover(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			pairOptions{nodes: nodes}.run(t, failOverBehindAConsumer)
		})
	}
}

func failOverBehindAConsumer(x *pair) {
	x.r.Net.Cut(inproc.Everyone, x.old.Addrs()...)
	consumer := x.Client(
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(5).WithEpoch(0)}}),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.FetchMaxWait(20*time.Second),
	)
	time.Sleep(5 * time.Second)
	before := x.describe("orders", false).Partitions[0].LeaderEpoch
	x.do("failover", "topic=orders")
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	want := []string{"3", "4", "5", "6"}
	var records []*kgo.Record
	for _, value := range want {
		records = append(records, &kgo.Record{Topic: "orders", Value: []byte(value)})
	}
	must(x.t, x.Client().ProduceSync(ctx, records...).FirstErr())
	var got []string
	for ctx.Err() == nil && !slices.Contains(got, "6") {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) || records[0].Offset != 3 {
		x.t.Fatalf("the consumer has read %q, want %q from offset %d", got, want, records[0].Offset)
	}
	if after := x.describe("orders", false).Partitions[0].LeaderEpoch; after <= before {
		x.t.Fatalf("the epoch was %d, and is %d", before, after)
	}
}

// These tests are about rule M26: the source has another topic under the name "orders".

func (x *takeover) renew() {
	x.orders = x.old.CreateTopic("orders", 1)
	x.orders.Partition(0).Append("new-0", "new-1", "new-2")
}

func TestOldOffsetsAreNotWrittenToANewTopic(t *testing.T) {
	for name, c := range map[string]struct {
		flavour kafkamodel.Flavour
		renew   func(*takeover)
	}{
		"while it is copied": {kafkamodel.Kafka4, (*takeover).renew},
		"while it is paused": {kafkamodel.Kafka4, func(x *takeover) {
			x.do("pause", "topic=orders")
			x.renew()
		}},
		"just before the commit": {kafkamodel.Kafka4, func(x *takeover) {
			once := sync.OnceFunc(func() { x.old.CreateTopic("orders", 1) })
			x.onRequest(kmsg.OffsetCommit, func(kafkamodel.Call) kafkamodel.Action {
				once()
				return kafkamodel.Action{}
			})
		}},
		"without topic ids": {kafkamodel.Kafka22, func(x *takeover) { x.old.CreateTopic("orders", 1) }},
	} {
		t.Run(name, func(t *testing.T) {
			takeoverOptions{flavour: c.flavour}.run(t, func(x *takeover) {
				x.coordinator()
				c.renew(x)
				x.commitHere(2)
				time.Sleep(20 * time.Second)
				x.expectOffsetThere(-1)
			})
		})
	}
}

func TestOffsetsOfANewTopicDoNotFollow(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.coordinator()
		x.commitThere(1)
		x.awaitLook()
		x.do("pause", "topic=orders")
		x.renew()
		x.awaitLook()
		x.expectOffset(1) // the source has dropped it with the topic
		x.commitThere(3)
		x.awaitLook()
		x.consume("b")
	})
}

func TestNewTopicOfTheSourceIsLeftAlone(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.renew()
		_, err := x.Request(1, &kmsg.DeleteRecordsRequest{
			TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{{
				Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}},
			}},
		})
		must(x.t, err)
		time.Sleep(time.Second)
		<-x.send(sent{value: "forwarded"})
		if got := x.orders.Partition(0).State(); got.Start != 0 || got.End != 3 {
			x.t.Fatalf("the new topic is %+v", got)
		}
		x.await("orders", api.MirrorStateStopped)
		x.do("recopy", "topic=orders")
		x.await("orders", api.MirrorStateMirroring)
		x.promote()

		x.renew()
		x.orders.Partition(0).Append("new-3")
		x.promote("close_source=true")
		x.awaitClosed()
		x.statusExplains()
		if got, err := x.topic("orders"); got.LateRecords != 0 || len(x.orders.Settings()) > 0 {
			x.t.Fatalf("%+v, %v; the new topic has the settings %v", got, err, x.orders.Settings())
		}
	})
}
