//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic      = "load"
	partitions = 2
	groupName  = "readers"
)

// recordPosition is the partition and offset of a record.
type recordPosition struct {
	partition int32
	offset    int64
}

// producers are the names of the producers: the first part of each value.
var producers = []struct {
	name       string
	idempotent bool
	acks       kgo.Acks
}{
	{"idempotent", true, kgo.AllISRAcks()},
	{"plain", false, kgo.AllISRAcks()},
	{"one", false, kgo.LeaderAck()},
}

// load runs the clients and remembers the answers they got.
type load struct {
	w      *world
	ctx    context.Context // ends with the producers
	cancel context.CancelFunc
	wg     sync.WaitGroup
	// first is the number in the first value of each producer.
	first int
	// paused keeps the producers of the load's topic from sending new records.
	paused atomic.Bool

	mu    sync.Mutex
	acked map[recordPosition]string
	// deleted is the offset up to which each partition's records were deleted.
	deleted [partitions]int64
	// ends are the offsets after the last acknowledged records.
	ends [partitions]int64
	// since counts acknowledgements of each producer since the mark.
	since  map[string]int
	groups *committer
	txns   *transactions // nil: the run has none
	keys   *compaction   // nil: the run has none
	// consumers is a group with the protocol of KIP-848; nil: the run has none.
	consumers *consumers
	shares    *shares  // nil: the run has no share group
	streams   *streams // nil: the run has no Streams group
	growth    *growth  // nil: no topic of the run grows
	erasure   *erasure // nil: the run erases nothing
}

func newLoad(w *world) *load {
	l := newPlainLoad(w)
	l.txns, l.keys, l.erasure = newTransactions(w), newCompaction(w), newErasure(w)
	l.consumers, l.shares, l.growth, l.streams = newConsumers(w), newShares(w), newGrowth(w), newStreams(w)
	return l
}

// newPlainLoad returns a load without the optional clients.
func newPlainLoad(w *world) *load {
	l := &load{w: w, acked: map[recordPosition]string{}, since: map[string]int{}}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// client connects over the simulated network.
func (w *world) client(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(w.options(), opts...)...)
	if err != nil {
		panic(err)
	}
	return c
}

func (w *world) options() []kgo.Opt {
	var seeds []string
	for _, n := range w.nodes {
		seeds = append(seeds, kafkaAddr(n.id))
	}
	timeout := time.Second
	if w.degraded != nil && w.degraded.kind == "all-slow" {
		timeout = 10 * time.Second // otherwise no request with several syncs would ever be answered in time
	}
	return []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.Dialer(func(ctx context.Context, _, host string) (net.Conn, error) { return w.net.dial(ctx, 0, host) }),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(5 * time.Second), kgo.DialTimeout(time.Second),
		kgo.RetryTimeout(5 * time.Second), kgo.RequestTimeoutOverhead(timeout), kgo.ConnIdleTimeout(time.Minute),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
}

// prepare creates the topics.
func (l *load) prepare() bool {
	if l.w.access != nil && !l.w.access.prepare() {
		return false
	}
	if !l.create(topic, partitions, nil) {
		return false
	}
	if l.shares != nil && !l.shares.prepare() {
		return false
	}
	if l.streams != nil && !l.streams.prepare() {
		return false
	}
	if l.growth != nil && !l.growth.prepare() {
		return false
	}
	if l.consumers != nil && !l.create(emptyTopic, emptyPartitions, nil) {
		return false
	}
	if l.txns != nil && !l.create(copies, partitions, nil) {
		return false
	}
	if l.erasure != nil && !l.create(people, 1, nil) {
		return false
	}
	return l.keys == nil || l.create(keys, 1, compacted)
}

func (l *load) create(topic string, partitions int32, settings map[string]string) bool {
	cl := l.w.client()
	defer cl.Close()
	small := "8192"
	if l.w.backfill != nil || l.w.signals != nil || l.w.corruption != nil || l.w.factor < groupSize {
		small = "2048" // so a few seconds of the load leave several segments
	}
	configs := map[string]*string{"segment.bytes": &small}
	for name, v := range settings {
		configs[name] = &v
	}
	l.w.large.configureTopic(configs)
	l.w.tiers.configureTopic(topic, configs)
	if topic == ledger {
		configs = nil // one segment has the records of both histories
	}
	err := l.w.await("the topic "+topic+" is made", convergence, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, int16(l.w.factor), configs, topic)
		if err != nil && strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS") {
			return nil
		}
		return err
	})
	return err
}

func (l *load) start() {
	if l.w.large != nil {
		l.w.large.start(l.ctx)
	}
	for i := range producers {
		cl := l.producer(i)
		for p := range int32(partitions) {
			l.wg.Go(func() { l.produce(cl, i, p) })
		}
		go func() {
			l.wg.Wait()
			cl.Close()
		}()
	}
	go l.read()
	l.groups = newCommitter(l.w, groupName)
	go l.groups.run(l.ctx)
	if l.shares != nil {
		l.shares.start()
	}
	if l.growth != nil {
		l.growth.start()
	}
	if l.consumers != nil {
		l.consumers.start()
	}
	if l.streams != nil {
		l.streams.start()
	}
	if l.w.racks != nil {
		l.w.racks.start()
	}
	if l.txns != nil {
		l.txns.start(l.ctx)
	}
	if l.erasure != nil {
		l.erasure.wg.Go(func() { l.erasure.write(l.ctx) })
	}
	if l.keys != nil {
		l.keys.start(l.ctx)
	}
	if l.w.access != nil {
		l.w.access.start(l.ctx)
	}
	if l.w.tiers != nil {
		l.w.tiers.start(l.ctx)
	} else if l.w.backfill != nil {
		go l.readOld(l.ctx)
	}
}

func (l *load) producer(i int) *kgo.Client {
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.RequiredAcks(producers[i].acks),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProduceRequestTimeout(2 * time.Second),
	}
	if !producers[i].idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1))
	}
	return l.w.client(opts...)
}

// window is how many records a producer has outstanding in a partition.
const window = 3

func (l *load) produce(cl *kgo.Client, i int, p int32) {
	rng := l.w.rand(fmt.Sprintf("load %d %d", i, p))
	free := make(chan struct{}, window)
	defer func() {
		for range window { // the outstanding records
			free <- struct{}{}
		}
	}()
	for n := l.first; ; n++ {
		l.awaitResume()
		select {
		case <-l.ctx.Done():
			return
		case free <- struct{}{}:
		}
		v := fmt.Sprintf("%s/%d/%d/%s", producers[i].name, p, n, strings.Repeat("chronik ", 4+rng.IntN(40)))
		v += l.w.large.sometimes(rng, 25)
		cl.Produce(context.Background(), &kgo.Record{Partition: p, Value: []byte(v)}, func(r *kgo.Record, err error) {
			defer func() { <-free }()
			if err == nil {
				l.ack(producers[i].name, recordPosition{r.Partition, r.Offset}, v)
				return
			}
			l.refused(i, v, err)
		})
		time.Sleep(time.Duration(20+rng.IntN(300)) * time.Millisecond)
	}
}

func (l *load) awaitResume() {
	for l.paused.Load() {
		time.Sleep(step)
	}
}

// refused judges the error that producer i has got for a value.
func (l *load) refused(i int, v string, err error) {
	l.w.count("not acknowledged", 1)
	// To the client, a node that dies right after it accepted a connection looks like one that wants SASL.
	var cut *kgo.ErrFirstReadEOF
	if producers[i].idempotent && !errors.As(err, &cut) {
		l.w.fail("idempotent producer goes on", "%.40s: %v", v, err)
	}
}

func (l *load) ack(producer string, at recordPosition, v string) {
	w := l.w
	w.trace.acked(int(at.partition), at.offset)
	w.count("acked", 1)
	l.mu.Lock()
	was, twice := l.acked[at]
	l.acked[at] = v
	l.ends[at.partition] = max(l.ends[at.partition], at.offset+1)
	l.since[producer]++
	n := len(l.acked)
	l.mu.Unlock()
	if twice {
		w.fail("an offset is one record's", "%v was given to %.40s and to %.40s", at, was, v)
	}
	w.check.ack(n, at, v)
}

// ackedRecords returns the records that were acknowledged until now.
func (l *load) ackedRecords() map[recordPosition]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.acked)
}

// mark sets the counts to zero.
func (l *load) mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = map[string]int{}
}

// served reports whether every producer got an acknowledgement since the mark.
func (l *load) served() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range producers {
		if l.since[p.name] < 2*window {
			return fmt.Errorf("producer %s has %d acknowledgements since", p.name, l.since[p.name])
		}
	}
	if l.w.large != nil && l.since[rawName] == 0 {
		return errors.New("no large batch was acknowledged since")
	}
	return nil
}

// finish lets the producers end and waits for the outstanding records.
func (l *load) finish() {
	l.cancel()
	done := make(chan struct{})
	go func() {
		l.wg.Wait()
		if l.txns != nil {
			l.txns.wg.Wait()
		}
		if l.erasure != nil {
			l.erasure.wg.Wait()
		}
		if l.keys != nil {
			l.keys.wg.Wait()
		}
		if l.w.access != nil {
			l.w.access.wg.Wait()
		}
		close(done)
	}()
	l.w.await("the producers have ended", convergence, func() error {
		select {
		case <-done:
			return nil
		default:
			return errors.New("records are outstanding")
		}
	})
}

// deleteRecords deletes the records before an offset, which upTo computes from the last acknowledged one.
func (l *load) deleteRecords(ctx context.Context, p int32, upTo func(last int64) int64) {
	cl := l.w.client()
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	l.mu.Lock()
	to := int64(0)
	for at := range l.acked {
		if at.partition == p {
			to = max(to, upTo(at.offset))
		}
	}
	// The records below may be deleted, even if the request fails.
	l.deleted[p] = max(l.deleted[p], to)
	l.mu.Unlock()
	var offs kadm.Offsets
	offs.Add(kadm.Offset{Topic: topic, Partition: p, At: to})
	_, _ = kadm.NewClient(cl).DeleteRecords(ctx, offs) // it may fail while other faults are active
}

func (l *load) deletedTo(p int32) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.deleted[p]
}

// endOf returns the offset after a partition's last acknowledged record, 0 if all of them may be deleted.
func (l *load) endOf(p int32) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ends[p] <= l.deleted[p] {
		return 0
	}
	return l.ends[p]
}

// read reads the log as a consumer does, repeatedly from its beginning.
func (l *load) read() {
	rng := l.w.rand("read")
	for l.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(l.ctx, time.Duration(500+rng.IntN(5000))*time.Millisecond)
		cl := l.w.client(l.from(kgo.NewOffset().AtStart())...)
		l.poll(ctx, cl)
		cancel()
		cl.Close()
	}
}

func (l *load) from(o kgo.Offset) []kgo.Opt {
	at := map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		at[p] = o
	}
	return []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: at}), kgo.FetchMaxWait(time.Second)}
}

func (l *load) poll(ctx context.Context, cl *kgo.Client) {
	next := map[int32]int64{}
	marks := map[int32]int64{}
	for ctx.Err() == nil {
		fs := cl.PollFetches(ctx)
		fs.EachPartition(func(tp kgo.FetchTopicPartition) {
			if tp.HighWatermark > 0 && tp.HighWatermark < marks[tp.Partition] {
				l.w.fail("high watermark never goes back", "partition %d: %d after %d", tp.Partition, tp.HighWatermark,
					marks[tp.Partition])
			}
			marks[tp.Partition] = max(marks[tp.Partition], tp.HighWatermark)
			for _, r := range tp.Records {
				l.w.check.read(recordPosition{r.Partition, r.Offset}, string(r.Value))
				if n, ok := next[r.Partition]; ok && r.Offset != n && n >= l.deletedTo(r.Partition) {
					l.w.fail("consumers see no gap", "partition %d: offset %d after %d", r.Partition, r.Offset, n-1)
				}
				next[r.Partition] = r.Offset + 1
			}
		})
	}
}

// readOld reads the second partition from its start again and again, with a client that never resets its offset
// (rules S27 and V4).
func (l *load) readOld(ctx context.Context) {
	const p = partitions - 1
	for ctx.Err() == nil {
		next := l.deletedTo(p)
		life, cancel := context.WithTimeout(ctx, 3*time.Second)
		cl := l.w.client(kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchMaxWait(300*time.Millisecond),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {p: kgo.NewOffset().At(next)}}),
			kgo.FetchMaxPartitionBytes(16<<10))
		for life.Err() == nil {
			fetches := cl.PollFetches(life)
			fetches.EachRecord(func(r *kgo.Record) {
				l.w.check.read(recordPosition{p, r.Offset}, string(r.Value))
				if r.Offset != next {
					l.w.fail("consumers see no gap", "partition %d: offset %d in the place of %d", p, r.Offset, next)
				}
				next = r.Offset + 1
			})
			if errors.Is(fetches.Err(), kerr.OffsetOutOfRange) && next >= l.deletedTo(p) {
				l.w.fail("an old offset is never out of range", "partition %d, offset %d", p, next)
			}
		}
		cancel()
		cl.Close()
	}
}
