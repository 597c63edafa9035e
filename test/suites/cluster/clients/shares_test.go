//go:build long

package clients

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// name is that of the topic and of the share group.
const name = "jobs"

// queue is a topic with numbered records, and the members that work on them.
type queue struct {
	t          *testing.T
	c          *harness.Cluster
	admin      *kgo.Client
	partitions int
	produced   int
	accepts    []atomic.Int32 // by number
	accepted   atomic.Int64   // records with at least one accept
	crashes    atomic.Int32   // so many members shall crash with their next records
	members    sync.WaitGroup
	// refuse returns the acknowledgement of a record that is not accepted, or else 0.
	refuse func(number uint32, try int32) kgo.AckStatus
}

func newQueue(t *testing.T, partitions, records int) *queue {
	c := harness.Start(t, harness.Options{})
	c.CreateTopic(name, partitions)
	q := &queue{t: t, c: c, partitions: partitions, accepts: make([]atomic.Int32, records), refuse: releaseSomeOnce}
	q.admin = c.Client(kgo.DefaultProduceTopic(name), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerBatchMaxBytes(64<<10))
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.delivery.count.limit", Value: new("10")},
			{Name: "share.record.lock.duration.ms", Value: new("15000")},
		},
	}}}
	resp, err := req.RequestWith(t.Context(), q.admin)
	testkit.NoErr(t, err)
	testkit.NoErr(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	c.Eventually(time.Minute, "the group begins at offset 0", q.reset)
	return q
}

func (q *queue) reset() error {
	topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: name}
	for p := range int32(q.partitions) {
		topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p})
	}
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}}
	resp, err := req.RequestWith(q.t.Context(), q.admin)
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// produce sends the next records, and does not wait for them.
func (q *queue) produce(n int) {
	for range n {
		value := binary.BigEndian.AppendUint32(make([]byte, 0, 100), uint32(q.produced))
		q.produced++
		q.admin.Produce(q.t.Context(), kgo.SliceRecord(value[:100]), func(_ *kgo.Record, err error) {
			if err != nil && !errors.Is(err, context.Canceled) {
				q.t.Errorf("produce: %v", err)
			}
		})
	}
}

// start starts members. They leave the group when stop is called.
func (q *queue) start(members int) (stop func()) {
	ctx, cancel := context.WithCancel(q.t.Context())
	for range members {
		q.members.Go(func() {
			for ctx.Err() == nil {
				q.work(ctx)
			}
		})
	}
	stop = func() {
		cancel()
		q.members.Wait()
	}
	q.t.Cleanup(stop)
	return stop
}

// releaseSomeOnce releases each hundredth record at its first delivery.
func releaseSomeOnce(number uint32, try int32) kgo.AckStatus {
	if number%100 == 7 && try == 1 {
		return kgo.AckRelease
	}
	return 0
}

// work is one member, until ctx ends or it crashes.
func (q *queue) work(ctx context.Context) {
	var network sockets
	cl, err := kgo.NewClient(kgo.SeedBrokers(q.c.Bootstrap()...), kgo.ShareGroup(name), kgo.ConsumeTopics(name),
		kgo.Dialer(network.dial), kgo.FetchMaxWait(200*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		panic(err)
	}
	defer cl.Close()
	for ctx.Err() == nil {
		records := cl.PollFetches(ctx).Records()
		if n := q.crashes.Load(); n > 0 && len(records) > 0 && q.crashes.CompareAndSwap(n, n-1) {
			network.cut()
			return
		}
		for _, r := range records {
			number := binary.BigEndian.Uint32(r.Value)
			if how := q.refuse(number, r.DeliveryCount()); how != 0 {
				r.Ack(how)
				continue
			}
			if q.accepts[number].Add(1) == 1 {
				q.accepted.Add(1)
			}
			r.Ack(kgo.AckAccept)
		}
	}
}

// sockets are the connections of a member. cut ends them as the death of its process does.
type sockets struct {
	mu   sync.Mutex
	all  []net.Conn
	dead bool
}

func (s *sockets) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dead {
		return nil, errors.New("the member has crashed")
	}
	nc, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err == nil {
		s.all = append(s.all, nc)
	}
	return nc, err
}

func (s *sockets) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dead = true
	for _, nc := range s.all {
		_ = nc.Close() // it may have ended before
	}
}

// await waits until so many records are accepted.
func (q *queue) await(records int) {
	q.t.Helper()
	q.c.Eventually(3*time.Minute, "records are accepted", func() error {
		if n := q.accepted.Load(); n < int64(records) {
			return fmt.Errorf("%d of %d; %w", n, records, q.finished())
		}
		return nil
	})
}

// finished returns nil if the group has finished all records that were produced.
func (q *queue) finished() error {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: name}}}
	// A new client does not spend its time on the coordinator that was killed.
	cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(q.c.Bootstrap()...)))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(q.t.Context(), 5*time.Second)
	defer cancel()
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	var starts, lag int64
	for _, topic := range resp.Groups[0].Topics {
		for _, p := range topic.Partitions {
			starts, lag = starts+p.StartOffset, lag+p.Lag
		}
	}
	if starts != int64(q.produced) || lag != 0 {
		return fmt.Errorf("the start offsets add up to %d of %d, the lags to %d", starts, q.produced, lag)
	}
	return nil
}

func (q *queue) repeated() (n int) {
	for i := range q.accepts {
		n += max(0, int(q.accepts[i].Load())-1)
	}
	return n
}

func (q *queue) restart(node int) {
	q.t.Helper()
	q.c.Restart(node)
	q.c.Eventually(time.Minute, "the node is ready", func() error { return q.c.Ready(node) })
}

func (q *queue) coordinator() int {
	q.t.Helper()
	find, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{name}}).RequestWith(q.t.Context(), q.admin)
	testkit.NoErr(q.t, err)
	testkit.NoErr(q.t, kerr.ErrorForCode(find.Coordinators[0].ErrorCode))
	return int(find.Coordinators[0].NodeID)
}

// TestLeaderIsKilled kills the coordinator of the group, which also leads partitions, while the members work. Then
// it kills all nodes: no finished record comes again.
func TestLeaderIsKilled(t *testing.T) {
	const records = 30_000
	q := newQueue(t, 6, records+6)
	stop := q.start(3)
	q.produce(records / 2)
	q.await(records / 4)
	coordinator := q.coordinator()
	q.c.Kill(coordinator)
	q.produce(records / 2)
	q.await(records)
	q.c.Eventually(time.Minute, "all records are finished", q.finished)

	stop() // a member may still have records of the dead leader
	repeated := q.repeated()
	for node := 1; node <= 3; node++ {
		if node != coordinator {
			q.c.Kill(node)
		}
	}
	for node := 1; node <= 3; node++ {
		q.c.Restart(node)
	}
	stop = q.start(3)
	q.produce(6)
	q.await(records + 6)
	q.c.Eventually(time.Minute, "the last records are finished", q.finished)
	stop()
	q.accepts = q.accepts[:records]
	if again := q.repeated() - repeated; again > 0 {
		t.Errorf("%d finished records came again", again)
	}
}

// TestFull_MillionRecords sends a million records through ten members. After each 50,000 a node is killed, and after
// each 250,000 a member crashes with records that it has not processed.
func TestFull_MillionRecords(t *testing.T) {
	testkit.Full(t)
	const records, rounds = 1_000_000, 20
	q := newQueue(t, 12, records)
	q.start(10)
	began := time.Now()
	for round := range rounds {
		if round%5 == 2 {
			q.crashes.Add(1)
		}
		q.produce(records / rounds / 2)
		q.c.Kill(round%3 + 1)
		q.produce(records / rounds / 2)
		q.restart(round%3 + 1)
		q.await(q.produced / 2)
	}
	q.await(records)
	q.c.Eventually(time.Minute, "all records are finished", q.finished)
	t.Logf("%d records were accepted in %v, with %d repetitions; %d nodes were killed, and %d members crashed", records,
		time.Since(began).Round(time.Second), q.repeated(), rounds, rounds/5-int(q.crashes.Load()))
}
