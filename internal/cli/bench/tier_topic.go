package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
)

// stuckAfter is how long the command waits without any progress.
const stuckAfter = time.Minute

// TieredTopic is a tiered topic for measurements.
type TieredTopic struct {
	Brokers                 []string
	Name                    string
	Partitions, Replicas    int
	SegmentBytes            int64
	LocalBytes, RecordBytes int64
}

// Fill creates the topic, and writes so many bytes to its partitions in equal shares. No codec can compress them.
func (t TieredTopic) Fill(ctx context.Context, bytes int64) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(t.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(5*time.Millisecond),
		kgo.ProducerBatchMaxBytes(int32(max(256<<10, t.RecordBytes+1024))), kgo.MaxBufferedBytes(64<<20))
	if err != nil {
		return err
	}
	defer cl.Close()
	number := func(n int64) *string { return kadm.StringPtr(strconv.FormatInt(n, 10)) }
	_, err = kadm.NewClient(cl).CreateTopic(ctx, int32(t.Partitions), int16(t.Replicas), map[string]*string{
		"remote.storage.enable": kadm.StringPtr("true"), "retention.ms": number(-1),
		"local.retention.bytes": number(t.LocalBytes), "segment.bytes": number(t.SegmentBytes),
	}, t.Name)
	if err != nil {
		return fmt.Errorf("create topic %s: %w", t.Name, err)
	}
	value := make([]byte, t.RecordBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for n := int64(0); n*t.RecordBytes < bytes && ctx.Err() == nil; n++ {
		r := &kgo.Record{Topic: t.Name, Partition: int32(n % int64(t.Partitions)), Value: value}
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				fail(fmt.Errorf("produce: %w", err))
			}
		})
	}
	return errors.Join(cl.Flush(ctx), context.Cause(ctx))
}

// AwaitRemote waits until at most the local retention and a segment of each partition are not remote. It returns the
// first local offset of each partition.
func (t TieredTopic) AwaitRemote(ctx context.Context) (map[int32]int64, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(t.Brokers...))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	ends, err := adm.ListEndOffsets(ctx, t.Name)
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	for before, moved := int64(-1), time.Now(); task.Sleep(ctx, 200*time.Millisecond); {
		starts, err := adm.ListLocalLogStartOffsets(ctx, t.Name)
		if err := errors.Join(err, starts.Error()); err != nil {
			return nil, err
		}
		local, left := map[int32]int64{}, int64(0)
		for p, start := range starts[t.Name] {
			local[p] = start.Offset
			left += max(0, (ends[t.Name][p].Offset-start.Offset)*t.RecordBytes-t.LocalBytes-t.SegmentBytes)
		}
		switch {
		case left == 0:
			return local, nil
		case left != before:
			before, moved = left, time.Now()
		case time.Since(moved) > stuckAfter:
			return nil, fmt.Errorf("%d MB do not reach the object store", left/1e6)
		}
	}
	return nil, ctx.Err()
}

// consume reads each partition from its beginning up to an offset, with one client.
func (t TieredTopic) consume(ctx context.Context, ends map[int32]int64) error {
	from := map[int32]kgo.Offset{}
	for p, end := range ends {
		if end > 0 {
			from[p] = kgo.NewOffset().At(0)
		}
	}
	left := len(from)
	cl, err := kgo.NewClient(kgo.SeedBrokers(t.Brokers...),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.Name: from}))
	if err != nil {
		return err
	}
	defer cl.Close()
	for left > 0 {
		limited, cancel := context.WithTimeout(ctx, stuckAfter)
		fetches := cl.PollFetches(limited)
		cancel()
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("consume: %w", err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset == ends[r.Partition]-1 {
				cl.PauseFetchPartitions(map[string][]int32{t.Name: {r.Partition}})
				left--
			}
		})
	}
	return nil
}
