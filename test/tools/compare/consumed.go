//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// mostBehind is the production that consumers which keep up may still have to read when the measured time ends.
const mostBehind = 500 * time.Millisecond

// consumed is the result of the consumers of a load.
type consumed struct {
	bytes  float64 // a second, in the measured time
	behind int64   // records that were acknowledged and not read when the measured time ended
}

// delay is the time in which the producers make the records that the consumers were behind.
func (l *loaded) delay() time.Duration {
	return time.Duration(float64(l.consumed.behind) / max(l.Records, 1) * float64(time.Second))
}

// keptUp is true for a load without consumers, too.
func (l *loaded) keptUp() bool { return l.consumed == nil || l.delay() <= mostBehind }

// stored returns the number of records in the topics of a load.
func stored(ctx context.Context, l load) (int64, error) {
	cl, err := client(l.Seeds)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, l.Topics...)
	if err := first(err, ends.Error()); err != nil {
		return 0, fmt.Errorf("end offsets: %w", err)
	}
	var records int64
	ends.Each(func(o kadm.ListedOffset) { records += o.Offset })
	return records, nil
}

// sequence is the offset that must come next, by partition.
type sequence map[int32]int64

func (s sequence) check(rec *kgo.Record) error {
	want := s[rec.Partition]
	if rec.Offset != want {
		return fmt.Errorf("partition %d gave offset %d instead of %d", rec.Partition, rec.Offset, want)
	}
	s[rec.Partition]++
	return nil
}

// share starts consumers that divide the partitions of the load's topic among them and read each from its beginning.
// At a fixed rate, they count the time from a record's stamp once the warm-up is over.
func share(ctx context.Context, l load) (*readers, error) {
	ctx, cancel := context.WithCancel(ctx)
	r := &readers{cancel: cancel}
	counts := time.Now().Add(l.Warm)
	if l.consumer == nil {
		l.consumer = l.inTurn
	}
	for i := range l.Consumers {
		partitions, opts := l.consumer(i)
		if len(partitions) == 0 {
			continue
		}
		own := map[int32]kgo.Offset{}
		for _, p := range partitions {
			own[p] = kgo.NewOffset().AtStart()
		}
		cl, err := client(l.Seeds,
			append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.Topics[0]: own}))...)
		if err != nil {
			return nil, errors.Join(err, r.stop())
		}
		r.wg.Go(func() {
			defer cl.Close()
			next := sequence{}
			r.read(ctx, cl, func(rec *kgo.Record) {
				if err := next.check(rec); err != nil {
					r.fail(err)
				}
				if l.Rate > 0 && rec.Timestamp.After(counts) {
					r.late.add(age(rec))
				}
			})
		})
	}
	return r, nil
}

func (l load) inTurn(consumer int) (partitions []int32, _ []kgo.Opt) {
	for p := consumer; p < l.Partitions; p += l.Consumers {
		partitions = append(partitions, int32(p))
	}
	return partitions, nil
}

// age is the time since a stamped record should have been sent.
func age(rec *kgo.Record) time.Duration {
	return time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(rec.Value))))
}

// fail keeps the first error.
func (r *readers) fail(err error) { r.failure.CompareAndSwap(nil, &err) }

// reach waits until so many records are read.
func (r *readers) reach(ctx context.Context, records int64) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for r.records.Load() < records && r.failure.Load() == nil {
		if err := pause(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("the consumers have read %d of %d records: %w", r.records.Load(), records, err)
		}
	}
	return nil
}

// withConsumers is like all, while consumers read the topic. It fails unless they get each record, once and in order.
func (r *run) withConsumers(ctx context.Context, clients []*kgo.Client) (_ *loaded, err error) {
	earlier, err := stored(ctx, r.load)
	if err != nil {
		return nil, err
	}
	reading, err := share(ctx, r.load)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, reading.stop()) }()
	if err := reading.reach(ctx, earlier); err != nil {
		return nil, err
	}
	var read consumed
	var from time.Time
	var bytes int64
	r.around(func() { from, bytes = time.Now(), reading.bytes.Load() }, func() {
		read.bytes = float64(reading.bytes.Load()-bytes) / time.Since(from).Seconds()
		read.behind = max(0, earlier+r.total.Load()-reading.records.Load())
	})
	got, err := r.all(ctx, clients)
	if err != nil {
		return nil, err
	}
	got.consumed = &read
	end, err := stored(ctx, r.load)
	if err != nil {
		return nil, err
	}
	return got, reading.reach(ctx, max(end, earlier+r.total.Load()))
}

// noteConsumed notes the result of the consumers of a load, and marks the round if they have not kept up.
func (b *bench) noteConsumed(p peer, workload string, got *loaded) {
	b.note(p, workload, "consumed", "MB/s", got.consumed.bytes/1e6)
	b.note(p, workload, "consumers behind at the end", "ms", got.delay().Seconds()*1000)
	if !got.keptUp() {
		b.results.skip(fmt.Sprintf("%s in round %d: %s, %s: the consumers did not keep up with %s MB/s", failedMark,
			b.round+1, p.name(), workload, number(got.Bytes/1e6)))
	}
}
