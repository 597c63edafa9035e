package loadgen

import (
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Flood starts careless producers. Each batch has a producer id of its own. They ignore errors and throttle times, and
// connect again when a broker hangs up. Stop does not wait for their answers.
func (l *Load) Flood(name string, kind Producers) error {
	t, err := l.topic(name)
	if err != nil {
		return err
	}
	batch, err := newBatch(kind)
	if err != nil {
		return err
	}

	// The ids are made up, which is faster than InitProducerId. They are far from those that a broker gives out.
	var ids atomic.Int64
	ids.Store(time.Now().UnixMicro())

	// All connect before the first one sends, so that the flood has its full size from the start.
	var all []*flooder
	for i := range kind.Connections {
		f := &flooder{Producers: kind, topic: t, broker: t.brokers[i%len(t.brokers)], batch: batch, ids: &ids}
		if err := f.connect(); err != nil {
			return fmt.Errorf("connection %d of the flood: %w", i+1, err)
		}
		all = append(all, f)
	}
	for _, f := range all {
		l.unawaited.Go(f.run)
	}
	return nil
}

// flooder has one connection at a time.
type flooder struct {
	Producers
	topic  *topic
	broker kmsg.MetadataResponseBroker
	batch  []byte // shared, so only its copies are stamped
	ids    *atomic.Int64
	conn   *conn
}

func (f *flooder) connect() error {
	c, err := f.topic.load.dial(f.broker)
	if err != nil {
		return err
	}
	f.conn = c

	// A reset discards the requests that the broker has not read. Otherwise they would load it long after the end.
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.SetLinger(0)
	}
	return nil
}

func (f *flooder) run() {
	l := f.topic.load
	for l.ctx.Err() == nil {
		if f.round() != nil {
			f.conn.hangUp()
			l.pause()
			_ = f.connect() // after a failure, the next round fails on the old connection
		}
	}
}

// round writes all its requests before it reads a response.
func (f *flooder) round() error {
	led, err := f.topic.ledBy(f.broker.NodeID)
	if err != nil || len(led) == 0 {
		return err
	}

	for range f.InFlight {
		var parts []kmsg.ProduceRequestTopicPartition
		for _, partition := range led[:min(f.Batches, len(led))] {
			batch := append([]byte(nil), f.batch...)
			seal(batch, time.Now(), origin{id: f.ids.Add(1)})
			parts = append(parts, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batch})
		}
		if err := f.conn.produce(f.topic.name, parts); err != nil {
			return err
		}
	}

	for range f.InFlight {
		resp := kmsg.ProduceResponse{Version: produceVersion}
		if err := f.conn.receive(&resp); err != nil {
			return err
		}
		f.count(&resp)
	}
	return nil
}

// count counts no errors, because a broker is right to refuse a flood.
func (f *flooder) count(resp *kmsg.ProduceResponse) {
	l := f.topic.load
	for _, t := range resp.Topics {
		for _, part := range t.Partitions {
			l.answers.Add(1)
			if part.ErrorCode == 0 {
				l.records.Add(int64(f.Records))
				l.written.Add(int64(f.Records * f.Size))
			}
		}
	}
}
