//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/storage/record"
)

const (
	// rawName begins the values of a rawProducer, and strayName those that it sends with a wrong sequence.
	rawName, strayName = "raw", "stray"
	// rawWindow is less than the five batches of a producer that a partition remembers.
	rawWindow = 4
	// refusedEvery: one of so many batches is followed by one that apply must refuse.
	refusedEvery = 9
)

// rawProducer is an idempotent producer of large batches in one partition. It makes its requests itself, so that it can
// send duplicates and wrong sequences. Each of them makes the forecast of the following places wrong.
type rawProducer struct {
	w         *world
	cl        *kgo.Client
	rng       *rand.Rand
	partition int32

	id    int64
	epoch int16
	next  int32 // the sequence of the next new batch
	// waiting are the batches without an acknowledgement, in order.
	waiting []*rawBatch
	// known: a batch was acknowledged, so the partition knows the producer.
	known bool
	// leader is nil after an error.
	leader *kgo.Broker
}

// rawBatch is a batch with one record.
type rawBatch struct {
	value  string
	bytes  []byte
	offset int64 // -1: not acknowledged
}

func newRawProducer(w *world, partition int32) *rawProducer {
	// Later versions of the request name a topic by its id.
	cl := w.client(kgo.MaxVersions(kversion.V3_7_0()), kgo.ProduceRequestTimeout(2*time.Second))
	return &rawProducer{w: w, cl: cl, rng: w.rand(fmt.Sprint("raw ", partition)), partition: partition, id: -1}
}

func (p *rawProducer) run(ctx context.Context) {
	defer p.cl.Close()
	for ctx.Err() == nil {
		p.w.load.awaitResume()
		life, cancel := context.WithTimeout(ctx, 5*time.Second)
		if p.prepare(life) {
			p.sendAll(life, p.choose())
		}
		cancel()
		time.Sleep(time.Duration(50+p.rng.IntN(900)) * time.Millisecond)
	}
}

// prepare reports whether the producer has an id and knows a leader. If not, it asks the cluster.
func (p *rawProducer) prepare(ctx context.Context) bool {
	if p.id < 0 {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, p.cl)
		if err != nil || resp.ErrorCode != 0 {
			return false
		}
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
	}
	if p.leader == nil {
		m, err := kadm.NewClient(p.cl).Metadata(ctx, topic)
		leader := m.Topics[topic].Partitions[p.partition].Leader
		if err != nil || leader <= 0 {
			return false
		}
		p.leader = p.cl.Broker(int(leader))
	}
	return true
}

// choose returns the batches to send next: the waiting ones, new ones, and some that apply must refuse.
func (p *rawProducer) choose() []*rawBatch {
	n := 1 + p.rng.IntN(rawWindow)
	if !p.known {
		n = 1 // an unknown producer may be allowed to begin at any sequence
	}
	for len(p.waiting) < n {
		p.waiting = append(p.waiting, p.build(rawName, p.next))
		p.next++
	}
	var batches []*rawBatch
	for _, b := range p.waiting {
		batches = append(batches, b)
		switch {
		case !p.known || p.rng.IntN(refusedEvery) > 0:
		case p.rng.IntN(2) == 0:
			batches = append(batches, b)
		default:
			batches = append(batches, p.build(strayName, p.next+1<<20))
		}
	}
	return batches
}

func (p *rawProducer) build(name string, sequence int32) *rawBatch {
	value := fmt.Sprintf("%s/%d/%d/%s", name, p.partition, sequence, p.w.large.filler(p.rng))
	var b record.Builder
	b.SetProducer(p.id, p.epoch, sequence)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)})
	bytes, err := b.Build()
	if err != nil {
		panic(err)
	}
	return &rawBatch{value: value, bytes: bytes, offset: -1}
}

// sendAll sends batches one after the other without waiting for answers, and then waits for all answers.
func (p *rawProducer) sendAll(ctx context.Context, batches []*rawBatch) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	leader := p.leader
	for _, b := range batches {
		wg.Go(func() {
			resp, err := p.request(b).RequestWith(ctx, leader)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				p.leader = nil
				return
			}
			p.answered(b, resp.Topics[0].Partitions[0])
		})
		time.Sleep(time.Duration(1+p.rng.IntN(1+p.rng.IntN(3000))) * time.Microsecond)
	}
	wg.Wait()
	for len(p.waiting) > 0 && p.waiting[0].offset >= 0 {
		p.waiting = slices.Delete(p.waiting, 0, 1)
	}
}

func (p *rawProducer) request(b *rawBatch) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 2000
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.partition, Records: b.bytes}},
	}}
	return req
}

// answered judges the answer to a batch. A duplicate gets the offset of the original.
func (p *rawProducer) answered(b *rawBatch, a kmsg.ProduceResponseTopicPartition) {
	switch {
	case a.ErrorCode == kerr.OutOfOrderSequenceNumber.Code:
		p.w.count("large batches out of order", 1)
	case a.ErrorCode != 0:
		p.leader = nil
	case b.offset < 0:
		b.offset, p.known = a.BaseOffset, true
		p.w.count("large batches acked", 1)
		p.w.load.ack(rawName, recordPosition{p.partition, b.offset}, b.value)
	case b.offset == a.BaseOffset:
		p.w.count("large batches acked again", 1)
	default:
		p.w.fail("an idempotent producer's records stand once", "%.40s was acknowledged at %d and at %d", b.value,
			b.offset, a.BaseOffset)
	}
}
