package loadgen

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const fetchVersion = 11

// reader is a consumer of all partitions of a topic, with the limits of Kafka's own client. It has a connection with
// a fetch session to each broker.
type reader struct {
	topic   *topic
	offsets []atomic.Int64 // by partition
	// atEnd is called when a partition reaches the end that it had at the start. It returns the next offset.
	atEnd   func(end int64) int64
	conns   []*conn
	observe func(time.Duration) // may be nil
}

// ReadAgain starts so many readers. Each reads the topic from offset 0 to its present end, again and again.
func (l *Load) ReadAgain(name string, readers int) error {
	t, err := l.topic(name)
	if err != nil {
		return err
	}
	for range readers {
		r, err := t.reader(func(int64) int64 { return 0 })
		if err != nil {
			return err
		}
		r.start()
	}
	return nil
}

// Follow starts a reader of the records that are produced from now on. Unless observe is nil, it gets the time from
// the producer to this reader for each batch. The batches must then have no compression.
func (l *Load) Follow(name string, observe func(time.Duration)) error {
	t, err := l.topic(name)
	if err != nil {
		return err
	}
	r, err := t.reader(func(end int64) int64 { return end })
	if err != nil {
		return err
	}
	for p, end := range t.first {
		r.offsets[p].Store(end)
	}
	r.observe = observe
	r.start()
	return nil
}

// ReadOnce reads the topic from offset 0 to its present end. It returns the time from the first request to the last
// response.
func (l *Load) ReadOnce(name string) (time.Duration, error) {
	t, err := l.topic(name)
	if err != nil {
		return 0, err
	}
	ended := make(chan time.Time, len(t.first))
	r, err := t.reader(func(end int64) int64 {
		ended <- time.Now()
		return end
	})
	if err != nil {
		return 0, err
	}
	began := time.Now()
	last := began
	r.start()
	for _, end := range t.first {
		if end == 0 {
			continue
		}
		select {
		case last = <-ended:
		case <-l.ctx.Done():
			return 0, context.Cause(l.ctx)
		}
	}
	return last.Sub(began), nil
}

func (t *topic) reader(atEnd func(int64) int64) (*reader, error) {
	r := &reader{topic: t, offsets: make([]atomic.Int64, len(t.first)), atEnd: atEnd}
	for _, b := range t.brokers {
		c, err := t.load.dial(b)
		if err != nil {
			return nil, err
		}
		r.conns = append(r.conns, c)
	}
	return r, nil
}

func (r *reader) start() {
	l := r.topic.load
	for _, c := range r.conns {
		l.unawaited.Go(func() {
			for l.ctx.Err() == nil {
				if err := r.session(c); err != nil {
					l.fail(fmt.Errorf("fetch from %s at broker %d: %w", r.topic.name, c.broker, err))
				}
			}
		})
	}
}

// session fetches the partitions that a broker leads, until they change or one has an error.
func (r *reader) session(c *conn) error {
	led, err := r.topic.ledBy(c.broker)
	if err != nil || len(led) == 0 {
		return err
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.SessionEpoch = fetchVersion, 0
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 500, 1, 50<<20
	asked := map[int32]int64{} // the offsets that the session has
	for slices.Equal(led, (*r.topic.led.Load())[c.broker]) {
		req.Topics = r.changes(led, asked)
		if err := c.send(req); err != nil {
			return err
		}
		resp := kmsg.FetchResponse{Version: fetchVersion}
		if err := c.receive(&resp); err != nil {
			return err
		}
		err := r.count(&resp, asked)
		if kerr.IsRetriable(err) {
			r.topic.load.errors.Add(1)
			return r.topic.refresh()
		}
		if err != nil {
			return err
		}
		if resp.SessionID == 0 { // the broker has no room for a session, so each request names all partitions
			clear(asked)
			continue
		}
		req.SessionID = resp.SessionID
		req.SessionEpoch++
	}
	return nil
}

// changes returns the partitions whose offsets the session does not have yet, and adds them to asked.
func (r *reader) changes(led []int32, asked map[int32]int64) []kmsg.FetchRequestTopic {
	var parts []kmsg.FetchRequestTopicPartition
	for _, p := range led {
		offset := r.offsets[p].Load()
		if old, ok := asked[p]; ok && old == offset {
			continue
		}
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = p, offset, 1<<20
		parts = append(parts, part)
		asked[p] = offset
	}
	if len(parts) == 0 {
		return nil
	}
	return []kmsg.FetchRequestTopic{{Topic: r.topic.name, Partitions: parts}}
}

// count counts the batches of a response and advances the offsets. While a leader moves, two connections may get the
// same batches. Only the first one counts them.
func (r *reader) count(resp *kmsg.FetchResponse, asked map[int32]int64) error {
	l := r.topic.load
	for _, t := range resp.Topics {
		for _, part := range t.Partitions {
			l.answers.Add(1)
			if err := kerr.ErrorForCode(part.ErrorCode); err != nil {
				return fmt.Errorf("partition %d: %w", part.Partition, err)
			}
			from, end := asked[part.Partition], r.topic.first[part.Partition]
			next, bytes, err := wholeBatches(part.RecordBatches, from)
			if err != nil {
				return fmt.Errorf("partition %d: %w", part.Partition, err)
			}
			if !r.offsets[part.Partition].CompareAndSwap(from, next) {
				continue
			}
			l.read.Add(int64(bytes))
			r.observeDelays(part.RecordBatches[:bytes])
			if from < end && next >= end {
				r.offsets[part.Partition].Store(r.atEnd(next))
			}
		}
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (r *reader) observeDelays(batches []byte) {
	for r.observe != nil && len(batches) > 0 {
		size := sizeOf(batches)
		due := binary.BigEndian.Uint64(dueOf(batches[:size]))
		r.observe(time.Since(time.Unix(0, int64(due))))
		batches = batches[size:]
	}
}

func sizeOf(batch []byte) int { return lengthEnd + int(binary.BigEndian.Uint32(batch[lengthAt:])) }

// wholeBatches returns the offset after the last whole batch, and the bytes up to there. The batches must begin at the
// offset next, and have no gaps.
func wholeBatches(batches []byte, next int64) (_ int64, bytes int, _ error) {
	for b := batches; len(b) >= batchHeading; b = batches[bytes:] {
		size := sizeOf(b)
		if size > len(b) {
			break
		}
		if first := int64(binary.BigEndian.Uint64(b)); first != next {
			return 0, 0, fmt.Errorf("a batch begins at offset %d instead of %d", first, next)
		}
		next += int64(binary.BigEndian.Uint32(b[lastDeltaAt:])) + 1
		bytes += size
	}
	return next, bytes, nil
}
