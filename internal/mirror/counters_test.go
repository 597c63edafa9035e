//go:build integration

package mirror_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// A promoted mirror is the quick way to a partition whose counters are those of many years.

// One log begins at offset 0 and crosses the limit, in a leader epoch near 2^31.
func TestOffsetsBeyond32Bits(t *testing.T) {
	for _, limit := range []int64{1 << 31, 1 << 32, 1 << 34} {
		options := pairOptions{nodes: 3, settings: []string{"cleanup.policy=compact,delete"}, before: func(x *pair) {
			x.p.Append("first=1", "a=old")
			x.p.RaiseEpoch(math.MaxInt32 - 3_000_000)
			x.p.SkipTo(limit - 2)
			x.p.Append("b=old")
		}}
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			options.run(t, func(p *pair) { crossOffset(&takeover{site: p.site, t: p.t}, limit) })
		})
	}
}

func crossOffset(x *takeover, limit int64) {
	ctx, admin := x.t.Context(), kadm.NewClient(x.Client())
	x.promote()

	producer := x.Client(kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("orders"))
	transact := func(end kgo.TransactionEndTry, value string) {
		must(x.t, producer.BeginTransaction())
		a, b := kgo.KeyStringRecord("a", value), kgo.KeyStringRecord("b", value)
		must(x.t, producer.ProduceSync(ctx, a, b).FirstErr())
		must(x.t, producer.EndTransaction(ctx, end))
		time.Sleep(time.Second)
	}
	transact(kgo.TryAbort, "aborted") // from limit-1 to limit+1
	between := time.Now()
	transact(kgo.TryCommit, "new")
	x.expectValues(0, "1", "old", "old", "new", "new")

	var position kadm.Offsets
	position.AddOffset("orders", 0, limit+3, -1)
	must(x.t, admin.CommitAllOffsets(ctx, "readers", position))
	must(x.t, x.Post(1, "/v1/topics/orders/compact?wait=true", nil))
	x.expectValues(0, "1", "new", "new")

	// One node gets the log in a snapshot, and the others read it from their disks.
	x.Crash(1, 2, 3)
	x.Node(3).Disk = vfs.NewCrashableMem()
	x.Start(1, 2, 3)
	x.AwaitReady()
	x.awaitHealth()
	x.expectValues(0, "1", "new", "new")

	for name, offsets := range map[string][2]int64{
		"end":       {testkit.Must(admin.ListCommittedOffsets(ctx, "orders"))["orders"][0].Offset, limit + 5},
		"committed": {testkit.Must(admin.FetchOffsets(ctx, "readers"))["orders"][0].At, limit + 3},
		"by time": {
			testkit.Must(admin.ListOffsetsAfterMilli(ctx, between.UnixMilli(), "orders"))["orders"][0].Offset, limit + 2,
		},
	} {
		if offsets[0] != offsets[1] {
			x.t.Errorf("%s: offset %d, want %d", name, offsets[0], offsets[1])
		}
	}
	x.expectShared(0, limit+2, limit+3)

	must(x.t, testkit.Must(admin.DeleteRecords(ctx, position)).Error())
	x.expectValues(0, "new")
}

// expectShared compares the offsets that a new share group gets from the start of "orders".
func (x *takeover) expectShared(want ...int64) {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()

	resp := testkit.Must(x.Request(1, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.auto.offset.reset", Value: new("earliest")},
				{Name: "share.isolation.level", Value: new("read_committed")},
			},
		}},
	})).(*kmsg.IncrementalAlterConfigsResponse)
	must(x.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))

	worker := x.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
	var got []int64
	for len(got) < len(want) && ctx.Err() == nil {
		worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) })
	}
	if !slices.Equal(got, want) {
		x.t.Errorf("the share group gets the offsets %d, want %d", got, want)
	}
}

// Duplicates and gaps are found on both sides of the wrap, also after a restart.
func TestSequencesWrapAround(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote()
		for range 2 {
			receipts := x.send(sent{"c", 7, math.MaxInt32 - 1}, sent{"d", 7, math.MaxInt32}, sent{"e", 7, 0})
			for i := range int64(3) {
				x.expectStored(receipts, 2+i)
			}
			x.expectError(x.send(sent{"gap", 7, 2}), kerr.OutOfOrderSequenceNumber)

			x.Stop(1)
			x.Start(1)
			x.AwaitReady()
			x.expectValues(0, "a", "b", "c", "d", "e")
		}
	})
}
