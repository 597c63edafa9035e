//go:build linux

package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// quietCommand is the first argument of this program when it is the quiet client.
	quietCommand = "quiet-client"
	quietGap     = time.Second / 120
	quietSize    = 2000
	// quietPatience is the longest wait for the answers after the end of a measured time.
	quietPatience = 2 * time.Minute
)

// quietClient is a light producer and its consumer. They have a process of their own, because in the benchmark's
// process they would wait for the goroutines of the load.
type quietClient struct{ *lineProcess }

// latencies are in milliseconds, and count from the time at which a record was due.
type latencies struct{ p50, p99, deliveryP99 float64 }

// startQuiet returns when records flow through all partitions. The caller must call close.
func startQuiet(ctx context.Context, seeds []string, topic, clientID string) (quietClient, error) {
	self, err := os.Executable()
	if err != nil {
		return quietClient{}, err
	}
	process, err := runLines(ctx, self, quietCommand, strings.Join(seeds, ","), topic, clientID)
	if err != nil {
		return quietClient{}, err
	}

	// The first answer says that it has started, and the second one that its records flow.
	q := quietClient{process}
	for range 2 {
		if _, err := q.latencies(time.Now(), probePartitions*quietGap); err != nil {
			q.close()
			return quietClient{}, err
		}
	}
	return q, nil
}

// latencies waits until the consumer has all records that are due in a span of time.
func (q quietClient) latencies(from time.Time, length time.Duration) (l latencies, err error) {
	answer, err := q.exchange(fmt.Sprint(from.UnixNano(), from.Add(length).UnixNano()))
	if err != nil {
		return l, err
	}
	if _, err := fmt.Sscan(answer, &l.p50, &l.p99, &l.deliveryP99); err != nil {
		return l, fmt.Errorf("the quiet client: %s", answer)
	}
	return l, nil
}

// beQuiet is the process of a quietClient. It answers each span of time in its input with the latencies or an error.
func beQuiet(ctx context.Context, args []string) error {
	if len(args) != 3 {
		return errors.New("the arguments are the seeds, a topic and a client id")
	}
	seeds, topic, id := strings.Split(args[0], ","), args[1], kgo.ClientID(args[2])

	producer, err := client(seeds, id, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer producer.Close()
	ends, err := reachLeaders(ctx, producer)
	if err != nil {
		return err
	}
	consumer, err := client(seeds, id, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: ends}))
	if err != nil {
		return err
	}
	defer consumer.Close()

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	acknowledged := &probe{began: time.Now(), gap: quietGap}
	delivered := &probe{began: acknowledged.began, gap: quietGap}
	running.Go(func() { sendNumbered(ctx, producer, acknowledged) })
	running.Go(func() { receiveNumbered(ctx, consumer, delivered) })

	spans := bufio.NewScanner(os.Stdin)
	for spans.Scan() {
		l, err := latenciesOf(ctx, spans.Text(), acknowledged, delivered)
		if err != nil {
			fmt.Println(strings.ReplaceAll(err.Error(), "\n", "; "))
			continue
		}
		fmt.Println(l.p50, l.p99, l.deliveryP99)
	}
	return spans.Err()
}

// reachLeaders has a record acknowledged by each partition. It returns the offsets after them.
func reachLeaders(ctx context.Context, producer *kgo.Client) (map[int32]kgo.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, quietPatience)
	defer cancel()
	var records []*kgo.Record
	for partition := range int32(probePartitions) {
		records = append(records, &kgo.Record{Partition: partition})
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return nil, err
	}

	ends := map[int32]kgo.Offset{}
	for _, r := range records {
		ends[r.Partition] = kgo.NewOffset().At(r.Offset + 1)
	}
	return ends, nil
}

// sendNumbered gives each record its number as the key.
func sendNumbered(ctx context.Context, producer *kgo.Client, p *probe) {
	value := make([]byte, quietSize)
	_, _ = rand.Read(value) // it never fails
	p.pace(ctx, func(n int) {
		key := binary.BigEndian.AppendUint64(nil, uint64(n))
		r := &kgo.Record{Partition: int32(n % probePartitions), Key: key, Value: value}
		producer.Produce(ctx, r, func(_ *kgo.Record, err error) { p.answer(n, err) })
	})
}

func receiveNumbered(ctx context.Context, consumer *kgo.Client, p *probe) {
	for ctx.Err() == nil {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			p.answer(0, fmt.Errorf("its consumer: %w", err))
			return
		}
		fetches.EachRecord(func(r *kgo.Record) { p.answer(int(binary.BigEndian.Uint64(r.Key)), nil) })
	}
}

func latenciesOf(ctx context.Context, span string, acknowledged, delivered *probe) (l latencies, err error) {
	var begin, end int64
	if _, err := fmt.Sscan(span, &begin, &end); err != nil {
		return l, err
	}
	from, to := time.Unix(0, begin), time.Unix(0, end)
	ctx, cancel := context.WithTimeout(ctx, max(0, time.Until(to))+quietPatience)
	defer cancel()

	waits, err := acknowledged.waits(ctx, from, to)
	if err != nil {
		return l, err
	}
	slices.Sort(waits)
	l.p50 = percentile(waits, 50)
	l.p99 = percentile(waits, 99)
	l.deliveryP99, err = delivered.p99(ctx, from, to)
	return l, err
}
