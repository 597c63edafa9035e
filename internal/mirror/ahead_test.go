package mirror_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/test/harness/inproc"
)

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
