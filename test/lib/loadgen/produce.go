package loadgen

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/record"
)

// Producers describes producers with acks=all. Their records have keys.
type Producers struct {
	Connections int     // to the brokers in turn; a real producer has one to each broker
	InFlight    int     // requests without an answer, on each connection
	Batches     int     // in a request, each for another partition
	Records     int     // in a batch
	Size        int     // of a value; at least 8
	Rate        float64 // requests a second of all connections; 0: as fast as the brokers answer
	// Codec compresses values that are JSON events. Without one, they are random bytes, and the last value of a batch
	// ends with the time at which its request was due.
	Codec record.Codec
	// Linger is a pause after each request at full load, in which responses are read. Without one, a response is read
	// only when InFlight requests wait.
	Linger time.Duration
	// NotIdempotent leaves the producer id and the sequence numbers out.
	NotIdempotent bool
}

// Positions in a record batch.
const (
	lengthAt     = 8
	lengthEnd    = 12
	checksumAt   = 17
	checkedFrom  = 21
	lastDeltaAt  = 23
	firstTimeAt  = 27
	maxTimeAt    = 35
	producerAt   = 43
	epochAt      = 51
	sequenceAt   = 53
	batchHeading = 61
)

const produceVersion = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Produce starts producers. Unless observe is nil, it gets the latency of each request. At a fixed rate, the latency
// counts from the time at which the request was due, so a stall counts for all requests that it delays.
func (l *Load) Produce(name string, kind Producers, observe func(time.Duration)) error {
	t, err := l.topic(name)
	if err != nil {
		return err
	}
	l.produced = append(l.produced, t)
	all := make([]*producer, kind.Connections)
	for i := range all {
		p := &producer{Producers: kind, topic: t, observe: observe, sequences: map[int32]int32{}, turn: i}
		if p.id, err = l.producerID(); err != nil {
			return fmt.Errorf("a producer id: %w", err)
		}
		if p.conn, err = l.dial(t.brokers[i%len(t.brokers)]); err != nil {
			return err
		}
		for range kind.Batches {
			batch, err := newBatch(kind)
			if err != nil {
				return err
			}
			p.batches = append(p.batches, batch)
		}
		all[i] = p
	}
	began := time.Now()
	for i, p := range all {
		if kind.Rate > 0 {
			step := time.Duration(float64(time.Second) / kind.Rate)
			p.due, p.gap = began.Add(time.Duration(i)*step), time.Duration(len(all))*step
		}
		l.producers.Go(func() {
			if err := p.run(); err != nil {
				l.fail(fmt.Errorf("produce to %s at broker %d: %w", name, p.conn.broker, err))
			}
		})
	}
	return nil
}

func (l *Load) producerID() (id int64, err error) {
	err = l.retry(func() error {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(l.ctx, l.client)
		if err != nil {
			return err
		}
		id = resp.ProducerID
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	return id, err
}

// newBatch returns a batch that still lacks its producer, its times and its checksum.
func newBatch(kind Producers) ([]byte, error) {
	records, size := kind.Records, kind.Size
	var body []byte
	random := rand.NewChaCha8([32]byte{byte(rand.Uint32())})
	for i := range records {
		r := kmsg.Record{OffsetDelta: int32(i), Key: make([]byte, 8), Value: make([]byte, size)}
		_, _ = random.Read(r.Key)
		_, _ = random.Read(r.Value)
		if kind.Codec != record.None {
			r.Value = Event(size)
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1) // the length 0 takes one byte
		body = r.AppendTo(body)
	}
	body, err := record.Compress(nil, body, kind.Codec)
	b := kmsg.RecordBatch{
		Length: int32(batchHeading - lengthEnd + len(body)), PartitionLeaderEpoch: -1, Magic: 2,
		LastOffsetDelta: int32(records - 1), NumRecords: int32(records), Records: body, Attributes: int16(kind.Codec),
	}
	return b.AppendTo(nil), err
}

// Event returns a JSON event of a web shop with random values. Its size must be at least 180 bytes.
func Event(size int) []byte {
	pick := func(words ...string) string { return words[rand.N(len(words))] }
	b := fmt.Appendf(nil, `{"id":"%016x","time":%d,"user":%d,"type":%q,"country":%q,"price":%.2f,"page":"/products/%d",`,
		rand.Uint64(), time.Now().UnixMilli(), rand.N(1_000_000), pick("view", "click", "cart", "order"),
		pick("US", "DE", "IN", "BR", "JP"), 200*rand.Float64(), rand.N(10_000))
	b = append(b, `"search":"`...)
	for len(b) < size {
		b = append(b, pick("red ", "small ", "shoes ", "winter ", "cotton ", "jacket ", "cheap ", "for children ")...)
	}
	return append(b[:size-2], `"}`...)
}

// dueOf returns the place of the time in a batch. Only the number of headers follows the last value.
func dueOf(batch []byte) []byte { return batch[len(batch)-9:] }

// producer is one connection. It has a producer id of its own, so it shares no sequence numbers.
type producer struct {
	Producers
	topic     *topic
	conn      *conn
	observe   func(time.Duration)
	id        int64
	epoch     int16
	sequences map[int32]int32 // by partition
	batches   [][]byte
	turn      int // counts through the partitions
	due       time.Time
	gap       time.Duration // between two requests; 0: none
	waiting   []request
	parts     []kmsg.ProduceRequestTopicPartition
}

// request has no answer yet.
type request struct {
	began time.Time
	epoch int16
}

func (p *producer) run() (err error) {
	l := p.topic.load
	for err == nil && l.ctx.Err() == nil {
		stopping := l.stopping.Load()
		switch {
		case stopping && len(p.waiting) == 0:
			return nil
		case stopping || len(p.waiting) == p.InFlight:
			err = p.receive()
		case (p.gap > 0 || p.Linger > 0) && time.Now().Before(p.due):
			err = p.receiveUntilDue()
		default:
			err = p.send()
		}
	}
	return err
}

// receiveUntilDue receives an answer if one begins to arrive before the next request is due.
func (p *producer) receiveUntilDue() error {
	if err := p.conn.SetReadDeadline(p.due); err != nil {
		return err
	}
	_, err := p.conn.reader.Peek(1)
	if reset := p.conn.SetReadDeadline(time.Now().Add(patience)); reset != nil {
		return reset
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil
	case err != nil:
		return err
	case len(p.waiting) == 0:
		return errors.New("a response without a request")
	}
	return p.receive()
}

func (p *producer) send() error {
	led, err := p.topic.ledBy(p.conn.broker)
	if err != nil {
		return err
	}
	now := time.Now()
	if len(led) == 0 {
		p.due = now.Add(p.gap)
		return nil
	}
	began := now
	if p.gap > 0 {
		began, p.due = p.due, p.due.Add(p.gap)
	}
	p.parts = p.parts[:0]
	for _, batch := range p.batches[:min(len(p.batches), len(led))] {
		p.turn++
		partition := led[p.turn%len(led)]
		p.stamp(batch, partition, began)
		p.parts = append(p.parts, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batch})
	}
	p.waiting = append(p.waiting, request{began, p.epoch})
	err = p.conn.produce(p.topic.name, p.parts)
	if p.gap == 0 && p.Linger > 0 {
		p.due = time.Now().Add(p.Linger)
	}
	return err
}

func (c *conn) produce(topic string, parts []kmsg.ProduceRequestTopicPartition) error {
	return c.send(&kmsg.ProduceRequest{
		Version: produceVersion, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: parts}},
	})
}

// stamp makes a batch the next one of a partition.
func (p *producer) stamp(batch []byte, partition int32, due time.Time) {
	if p.Codec == record.None {
		binary.BigEndian.PutUint64(dueOf(batch), uint64(due.UnixNano()))
	}
	if p.NotIdempotent {
		seal(batch, due, origin{id: -1, epoch: -1, sequence: -1})
		return
	}
	seal(batch, due, origin{id: p.id, epoch: p.epoch, sequence: p.sequences[partition]})
	p.sequences[partition] += int32(p.Records)
}

// origin is what a batch says about its producer.
type origin struct {
	id       int64
	epoch    int16
	sequence int32
}

// seal gives a batch its times, its producer and its checksum.
func seal(batch []byte, at time.Time, from origin) {
	binary.BigEndian.PutUint64(batch[firstTimeAt:], uint64(at.UnixMilli()))
	binary.BigEndian.PutUint64(batch[maxTimeAt:], uint64(at.UnixMilli()))
	binary.BigEndian.PutUint64(batch[producerAt:], uint64(from.id))
	binary.BigEndian.PutUint16(batch[epochAt:], uint16(from.epoch))
	binary.BigEndian.PutUint32(batch[sequenceAt:], uint32(from.sequence))
	binary.BigEndian.PutUint32(batch[checksumAt:], crc32.Checksum(batch[checkedFrom:], castagnoli))
}

// receive counts the answer to the oldest request. A refused batch leaves a gap in the sequence numbers, so the
// producer then begins a new epoch. The requests that are on their way may still fail for that gap.
func (p *producer) receive() error {
	resp := kmsg.ProduceResponse{Version: produceVersion}
	if err := p.conn.receive(&resp); err != nil {
		return err
	}
	req := p.waiting[0]
	p.waiting = append(p.waiting[:0], p.waiting[1:]...)
	var stored, refused int64
	for _, t := range resp.Topics {
		for _, part := range t.Partitions {
			err := kerr.ErrorForCode(part.ErrorCode)
			switch {
			case err == nil:
				stored++
			case kerr.IsRetriable(err), req.epoch != p.epoch && errors.Is(err, kerr.OutOfOrderSequenceNumber):
				refused++
			default:
				return fmt.Errorf("partition %d: %w", part.Partition, err)
			}
		}
	}
	l, records := p.topic.load, stored*int64(p.Records)
	p.topic.acked.Add(records)
	l.records.Add(records)
	l.written.Add(records * int64(p.Size))
	l.answers.Add(stored + refused)
	l.errors.Add(refused)
	if refused == 0 && p.observe != nil {
		p.observe(time.Since(req.began))
	}
	if refused == 0 || req.epoch != p.epoch {
		return nil
	}
	p.epoch++
	clear(p.sequences)
	return p.topic.refresh()
}
