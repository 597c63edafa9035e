//go:build linux

package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	probeTopic      = "probe"
	probePartitions = 12
	probeGap        = 5 * time.Millisecond
	// inFlightMargin widens the time of a fault: for records in flight, and for a record to each partition.
	inFlightMargin = 200 * time.Millisecond
)

// flow is what a probe sends.
type flow struct {
	gap  time.Duration // between two records
	size int           // of a record
}

var (
	usualFlow  = flow{probeGap, recordSize}
	lightFlow  = flow{probeGap, 10_000}         // 2 MB/s
	steadyFlow = flow{time.Millisecond, 10_000} // 10 MB/s
)

// probe is a light producer that keeps the wait of each record, counted from the time at which it was due.
type probe struct {
	began   time.Time
	gap     time.Duration // between two records
	mu      sync.Mutex
	took    []time.Duration // by the number of the record; 0: no answer yet
	failure error
}

// impatientClient repeats a request after 3 s, so that its waits show the cluster and not its own timeouts.
func impatientClient(seeds []string) (*kgo.Client, error) {
	return client(seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProduceRequestTimeout(2*time.Second),
		kgo.RequestTimeoutOverhead(time.Second))
}

// withProbe runs f beside a producer of the first topic, which is already connected to all leaders.
func (t *trial) withProbe(ctx context.Context, sent flow, f func(*probe) error) error {
	cl, err := impatientClient(t.seeds())
	if err != nil {
		return err
	}
	defer cl.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := &probe{began: time.Now(), gap: sent.gap}
	wg.Go(func() { p.produce(ctx, cl, &t.ledger, t.topics[0], sent.size) })
	if _, err := p.waits(ctx, p.began, p.began.Add(time.Second)); err != nil {
		return err
	}
	if err := p.flowing(ctx); err != nil {
		return err
	}
	return f(p)
}

func (p *probe) produce(ctx context.Context, cl *kgo.Client, l *ledger, topic sizedTopic, size int) {
	p.pace(ctx, func(n int) {
		cl.Produce(ctx, l.record(topic.name, n%topic.partitions, size), func(r *kgo.Record, err error) {
			if err == nil {
				err = l.add(r)
			}
			p.answer(n, err)
		})
	})
}

// pace calls send with the number of each record when that is due, until ctx ends.
func (p *probe) pace(ctx context.Context, send func(n int)) {
	for n := 0; pause(ctx, time.Until(p.due(n))) == nil; n++ {
		send(n)
	}
}

func (p *probe) due(n int) time.Time { return p.began.Add(time.Duration(n) * p.gap) }

// answer ends the wait of a record.
func (p *probe) answer(n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.took) <= n {
		p.took = append(p.took, 0)
	}
	p.took[n] = max(1, time.Since(p.due(n)))
	p.failure = first(p.failure, err)
}

// waits returns those of the records that are due between two times, when all of them are acknowledged.
func (p *probe) waits(ctx context.Context, from, to time.Time) ([]time.Duration, error) {
	begin := max(0, int(from.Sub(p.began)/p.gap))
	end := max(begin, int(to.Sub(p.began)/p.gap)) + 1
	for {
		if all, err := p.answered(begin, end); all != nil || err != nil {
			return all, err
		}
		if err := pause(ctx, 20*time.Millisecond); err != nil {
			return nil, fmt.Errorf("the producer still waits for answers: %w", err)
		}
	}
}

func (p *probe) answered(begin, end int) ([]time.Duration, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failure != nil {
		return nil, fmt.Errorf("the producer: %w", p.failure)
	}
	if len(p.took) < end || slices.Contains(p.took[begin:end], 0) {
		return nil, nil
	}
	return slices.Clone(p.took[begin:end]), nil
}

// flowing waits until each partition has acknowledged some new records.
func (p *probe) flowing(ctx context.Context) error {
	_, err := p.waits(ctx, time.Now(), time.Now().Add(5*probePartitions*p.gap))
	return err
}

// p99 is in milliseconds.
func (p *probe) p99(ctx context.Context, from, to time.Time) (float64, error) {
	all, err := p.waits(ctx, from, to)
	if err != nil {
		return 0, err
	}
	slices.Sort(all)
	return percentile(all, 99), nil
}

// percentile is in milliseconds.
func percentile(sorted []time.Duration, percent int) float64 {
	return sorted[len(sorted)*percent/100].Seconds() * 1000
}

// ledger has the checksums of the acknowledged records.
type ledger struct {
	made   atomic.Int64
	mu     sync.Mutex
	topics map[string]map[position]uint32
}

type position struct {
	partition int32
	offset    int64
}

// record returns one that differs from all others.
func (l *ledger) record(topic string, partition, size int) *kgo.Record {
	value := fmt.Appendf(nil, "%*d", size, l.made.Add(1))
	return &kgo.Record{Topic: topic, Partition: int32(partition), Value: value}
}

func (l *ledger) add(r *kgo.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.topics == nil {
		l.topics = map[string]map[position]uint32{}
	}
	if l.topics[r.Topic] == nil {
		l.topics[r.Topic] = map[position]uint32{}
	}
	at := position{r.Partition, r.Offset}
	if _, taken := l.topics[r.Topic][at]; taken {
		return fmt.Errorf("%s-%d has acknowledged two records at offset %d", r.Topic, r.Partition, r.Offset)
	}
	l.topics[r.Topic][at] = crc32.ChecksumIEEE(r.Value)
	return nil
}

// fill writes so many records to each partition.
func (l *ledger) fill(ctx context.Context, seeds []string, topic sizedTopic, records int) error {
	cl, err := client(seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	closeClient := sync.OnceFunc(cl.Close)
	defer closeClient()
	stop := context.AfterFunc(ctx, closeClient) // an idempotent producer does not give up a record that it has sent
	defer stop()
	var all []*kgo.Record
	for i := range records * topic.partitions {
		all = append(all, l.record(topic.name, i/records, recordSize))
	}
	if err := cl.ProduceSync(ctx, all...).FirstErr(); err != nil {
		return fmt.Errorf("write to %s: %w", topic.name, err)
	}
	for _, r := range all {
		if err := l.add(r); err != nil {
			return err
		}
	}
	return nil
}

// check fails unless each record is at its offset. It empties the ledger.
func (l *ledger) check(ctx context.Context, seeds []string) (records int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for topic, wanted := range l.topics {
		records += len(wanted)
		if len(wanted) == 0 {
			continue
		}
		cl, err := client(seeds, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: firstOffsets(wanted)}),
			kgo.FetchMaxWait(200*time.Millisecond))
		if err != nil {
			return 0, err
		}
		for len(wanted) > 0 && err == nil {
			err = first(tickOff(wanted, cl.PollFetches(ctx).Records()), ctx.Err())
		}
		cl.Close()
		if len(wanted) > 0 {
			return 0, fmt.Errorf("%d acknowledged records of %s were not read: %w", len(wanted), topic, err)
		}
	}
	return records, nil
}

// firstOffsets lets a consumer skip the gigabytes that may lie before the wanted records.
func firstOffsets(wanted map[position]uint32) map[int32]kgo.Offset {
	firsts := map[int32]kgo.Offset{}
	for at := range wanted {
		if known, has := firsts[at.partition]; !has || at.offset < known.EpochOffset().Offset {
			firsts[at.partition] = kgo.NewOffset().At(at.offset)
		}
	}
	return firsts
}

func tickOff(wanted map[position]uint32, read []*kgo.Record) error {
	for _, r := range read {
		at := position{r.Partition, r.Offset}
		if sum, acknowledged := wanted[at]; acknowledged && sum != crc32.ChecksumIEEE(r.Value) {
			return fmt.Errorf("partition %d has another record at offset %d", r.Partition, r.Offset)
		}
		delete(wanted, at)
	}
	return nil
}
