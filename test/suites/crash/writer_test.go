//go:build integration

package crash

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

const (
	// largeBytes is about the size of a large batch. It has one or two whole blocks, so that the disks stay small.
	largeBytes = 10_000
	// largeSegment is the size of a segment that takes six of them.
	largeSegment = 64 << 10
)

// tunePlaces makes the nodes place the blocks of batches of largeBytes. Their logs keep entries behind a checkpoint, so
// they still refer to segments that were dropped.
func tunePlaces(c *cluster) {
	c.Configure(func(cfg *config.Config) {
		cfg.Raftlog.WriteOnceBytes = 8 << 10
		cfg.Snapshot.KeepEntries = 8
	})
}

// largeWriter is an idempotent producer that makes its large batches itself, so that it can send one twice.
type largeWriter struct {
	c      *cluster
	ledger *load
	id     int64
	last   [partitions]largeBatch
}

// largeBatch has one record, which belongs at the offset that is its sequence number.
type largeBatch struct {
	acked
	bytes []byte
}

func newLargeWriter(c *cluster, onAck func(n int)) *largeWriter {
	c.t.Helper()
	w := &largeWriter{c: c, ledger: &load{t: c.t, at: map[recordPosition]string{}, onAck: onAck}}
	w.ledger.moved = sync.NewCond(&w.ledger.mu)
	for p := range w.last {
		w.last[p].offset = -1
	}
	cl := c.client()
	defer cl.Close()
	id, _, err := cl.ProducerID(c.t.Context())
	must(c.t, err)
	w.id = id
	return w
}

// next makes the next batch of a partition. No two blocks are equal, so one at a wrong place is noticed.
func (w *largeWriter) next(p int32) largeBatch {
	n := w.last[p].offset + 1
	var v strings.Builder
	for v.Len() < largeBytes {
		fmt.Fprintf(&v, "%s/%d/%d/%d ", producers[0], p, n, v.Len())
	}
	var b record.Builder
	b.SetProducer(w.id, 0, int32(n))
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(v.String())})
	bytes, err := b.Build()
	must(w.c.t, err)
	w.last[p] = largeBatch{acked: acked{recordPosition{p, n}, v.String()}, bytes: bytes}
	return w.last[p]
}

func (b largeBatch) request() *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: b.partition, Records: b.bytes}},
	}}
	return req
}

// pipeline sends batches over one connection to the first node. It calls sent when the node has had time to read them,
// and then waits for their acknowledgements.
func (w *largeWriter) pipeline(sent func(), batches ...largeBatch) {
	t := w.c.t
	t.Helper()
	defer sent()
	conn, err := net.Dial("tcp", w.c.config(0).Kafka.Listen)
	must(t, err)
	defer func() { _ = conn.Close() }()
	must(t, conn.SetDeadline(time.Now().Add(settle)))
	const version = 8
	for _, b := range batches {
		req := b.request()
		req.Version, req.Acks, req.TimeoutMillis = version, -1, int32(settle.Milliseconds())
		_, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 0))
		must(t, err)
	}
	time.Sleep(100 * time.Millisecond)
	sent()
	for _, b := range batches {
		var head [8]byte // the size and the correlation id
		testkit.Must(io.ReadFull(conn, head[:]))
		body, resp := make([]byte, binary.BigEndian.Uint32(head[:])-4), kmsg.ProduceResponse{Version: version}
		testkit.Must(io.ReadFull(conn, body))
		must(t, resp.ReadFrom(body))
		if got := resp.Topics[0].Partitions[0]; got.ErrorCode != 0 || got.BaseOffset != b.offset {
			t.Fatalf("%.20s got offset %d and error %d", b.value, got.BaseOffset, got.ErrorCode)
		}
		w.ledger.ack(b.acked)
	}
}

// send sends a batch to the nodes in turn until its leader answers, and checks its offset.
func (w *largeWriter) send(b largeBatch) error {
	cl := w.c.client(kgo.MaxVersions(kversion.V2_8_0())) // its topics have names
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		resp, err := b.request().RequestWith(ctx, cl.SeedBrokers()[i%len(w.c.disks)])
		if err != nil {
			return err
		}
		got := resp.Topics[0].Partitions[0]
		err = kerr.ErrorForCode(got.ErrorCode)
		if kerr.IsRetriable(err) && !errors.Is(err, kerr.CorruptMessage) {
			<-tick.C
			continue
		}
		if err != nil || got.BaseOffset != b.offset {
			return errors.Join(fmt.Errorf("%.20s got offset %d", b.value, got.BaseOffset), err)
		}
		return nil
	}
}

// deliver sends a new batch and records its acknowledgement.
func (w *largeWriter) deliver(b largeBatch) error {
	err := w.send(b)
	if err == nil {
		w.ledger.ack(b.acked)
	}
	return err
}

// write gives each partition n batches, one after the other. The partitions get theirs at the same time.
func (w *largeWriter) write(n int) {
	w.c.t.Helper()
	for range n {
		var wg sync.WaitGroup
		var errs [partitions]error
		for p := range int32(partitions) {
			b := w.next(p)
			wg.Go(func() { errs[p] = w.deliver(b) })
		}
		wg.Wait()
		must(w.c.t, errors.Join(errs[:]...))
	}
}

// metric returns a metric of node i.
func (c *cluster) metric(i int, name string) float64 {
	c.t.Helper()
	n, err := harness.Metric(c.config(i).Admin.Listen, name)
	must(c.t, err)
	return n
}
