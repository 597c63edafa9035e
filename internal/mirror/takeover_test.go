//go:build integration

package mirror_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// takeover is a cluster whose copy of the topic "orders" is caught up. Each partition begins with the records a and b.
type takeover struct {
	*site
	t      *testing.T
	old    *kafkamodel.Cluster
	orders *kafkamodel.Topic
}

// takeoverOptions describe a takeover. The zero value means one node, one partition, and Kafka 4.
type takeoverOptions struct {
	nodes, partitions int
	flavour           kafkamodel.Flavour
	forward           bool
	// params are those of the mirror, settings those of the nodes, and topic those of "orders".
	params   []string
	settings map[string]string
	topic    []string
}

func (o takeoverOptions) run(t *testing.T, test func(x *takeover)) {
	t.Helper()
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		x := &takeover{t: r.T, old: r.Kafka("old", kafkamodel.Options{Brokers: 2, Flavour: o.flavour})}
		x.orders = x.old.CreateTopic("orders", max(o.partitions, 1), o.topic...)
		for i := range int32(max(o.partitions, 1)) {
			x.orders.Partition(i).Append("a", "b")
		}
		x.site = newSite(r, max(o.nodes, 1), o.settings)
		x.create(x.old.Addrs(), o.params...)
		if o.forward {
			must(r.T, x.post("alter", nil, "forward=true"))
		}
		x.await("orders", api.MirrorStateMirroring)
		x.awaitCopy(0)
		test(x)
	})
}

func (x *takeover) awaitCopy(partition int32) {
	x.t.Helper()
	x.r.Eventually(time.Minute, "the copy", func() error { return x.Compare(x.old, "orders", partition) })
}

// promote promotes "orders", and waits until that is done.
func (x *takeover) promote(params ...string) api.MirrorTopic {
	x.t.Helper()
	x.do("promote", append(params, "topic=orders")...)
	return x.await("orders", api.MirrorStatePromoted)
}

// awaitOrders waits until the status of "orders" meets a condition.
func (x *takeover) awaitOrders(goal string, met func(api.MirrorTopic) bool) (got api.MirrorTopic) {
	x.t.Helper()
	x.r.Eventually(2*time.Minute, goal, func() (err error) {
		got, err = x.topic("orders")
		if err == nil && !met(got) {
			err = fmt.Errorf("it is %+v", got)
		}
		return err
	})
	return got
}

// expectObstacles fails unless the promotion of "orders" waits. It compares the reasons with the golden file.
func (x *takeover) expectObstacles() {
	x.t.Helper()
	got, err := x.topic("orders")
	if got.State != api.MirrorStatePromoting {
		x.t.Fatalf("the promotion does not wait: %+v, %v", got, err)
	}
	golden(x.t, "obstacles", got.Obstacles...)
}

// blockPromotion opens a transaction in the source. The result commits it. Both take one offset of partition 0.
func (x *takeover) blockPromotion() (commit func()) {
	x.t.Helper()
	producer := kafkamodel.Producer{ID: 900, Transactional: true}
	x.orders.Partition(0).AppendAs(producer, "txn")
	x.awaitCopy(0)
	return func() { x.orders.Partition(0).Commit(producer) }
}

// onRequest treats the source's requests of one kind.
func (x *takeover) onRequest(key kmsg.Key, treat func(kafkamodel.Call) kafkamodel.Action) {
	x.old.Hook(func(c kafkamodel.Call) kafkamodel.Action {
		if c.Request.Key() != key.Int16() {
			return kafkamodel.Action{}
		}
		return treat(c)
	})
}

// values returns the values that a read_committed consumer gets.
func (x *takeover) values(topic string, partition int32) (values []string) {
	x.t.Helper()
	var log inproc.Log
	x.r.Eventually(time.Minute, "a read", func() (err error) {
		log, err = x.Read(topic, partition)
		return err
	})
	for _, r := range log.Records {
		if !r.Marker && !r.Aborted && r.Offset < log.Stable {
			values = append(values, string(r.Value))
		}
	}
	return values
}

func (x *takeover) expectValues(partition int32, want ...string) {
	x.t.Helper()
	if got := x.values("orders", partition); !slices.Equal(got, want) {
		x.t.Fatalf("partition %d has %q, want %q", partition, got, want)
	}
}

func (x *takeover) leader(topic string, partition int32) (id int) {
	x.t.Helper()
	x.r.Eventually(time.Minute, "a leader", func() (err error) {
		id, err = x.Leader(topic, partition)
		return err
	})
	return id
}

// sent is a batch with one record. The producer 0 stands for none.
type sent struct {
	value    string
	producer int64
	sequence int32
}

func (s sent) bytes() []byte {
	r := kmsg.Record{Value: []byte(s.value)}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, NumRecords: 1, Records: r.AppendTo(nil),
		ProducerID: s.producer, FirstSequence: s.sequence, PartitionLeaderEpoch: -1,
	}
	if s.producer == 0 {
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = -1, -1, -1
	}
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

// receipt is the answer for a batch, and the time that it took.
type receipt struct {
	err          error
	offset, time int64
	took         time.Duration
}

// sendTo writes batches on one connection, each in a request of its own, without waiting for the answers.
func (x *takeover) sendTo(addr, topic string, partition int32, batches ...sent) <-chan receipt {
	x.t.Helper()
	conn, err := x.r.Connect(addr)
	must(x.t, err)
	var frames []byte
	for _, b := range batches {
		req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b.bytes()}},
		}}}
		frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)...)
	}
	receipts, began := make(chan receipt, len(batches)), time.Now()
	go func() { _, _ = conn.Write(frames) }() // the reads get the error, too
	go func() {
		defer func() { _ = conn.Close() }()
		for range batches {
			got := readReceipt(conn)
			got.took = time.Since(began)
			receipts <- got
		}
	}()
	return receipts
}

func readReceipt(conn *inproc.Conn) receipt {
	resp := kmsg.ProduceResponse{Version: 7}
	frame, err := kafkamodel.ReadFrame(conn)
	if err == nil {
		err = resp.ReadFrom(frame[4:])
	}
	if err != nil {
		return receipt{err: err}
	}
	p := resp.Topics[0].Partitions[0]
	return receipt{err: kerr.ErrorForCode(p.ErrorCode), offset: p.BaseOffset, time: p.LogAppendTime}
}

// send is sendTo for the leader of partition 0 of "orders".
func (x *takeover) send(batches ...sent) <-chan receipt {
	x.t.Helper()
	return x.sendTo(x.Addr(x.leader("orders", 0)), "orders", 0, batches...)
}

func (x *takeover) expectStored(receipts <-chan receipt, offset int64) receipt {
	x.t.Helper()
	got := <-receipts
	if got.err != nil || got.offset != offset {
		x.t.Fatalf("the answer is %+v (%v), want the offset %d", got, got.err, offset)
	}
	return got
}

func (x *takeover) expectError(receipts <-chan receipt, want error) receipt {
	x.t.Helper()
	got := <-receipts
	if !errors.Is(got.err, want) {
		x.t.Fatalf("the answer is %+v (%v), want %v", got, got.err, want)
	}
	return got
}

// createOwn creates a topic that has nothing to do with the mirror.
func (x *takeover) createOwn(topic string) {
	x.t.Helper()
	resp, err := x.Request(1, &kmsg.CreateTopicsRequest{
		Version: 4, TimeoutMillis: 30_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: -1}},
	})
	must(x.t, err)
	must(x.t, kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode))
}

// switchOffSource lets all connections to the source hang.
func (x *takeover) switchOffSource() { x.r.Net.Hang(inproc.Everyone, x.old.Addrs()...) }

func (x *takeover) switchOnSource() { x.r.Net.Heal(inproc.Everyone, x.old.Addrs()...) }
