//go:build integration

package crash

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/test/lib/check/offline"
)

// recordPosition is the partition and offset at which a record was acknowledged.
type recordPosition struct {
	partition int32
	offset    int64
}

// acked is an acknowledged record.
type acked struct {
	recordPosition
	value string
}

// load produces numbered records with acks=all to every partition, with an idempotent
// client and with one that is not, and remembers which were acknowledged.
type load struct {
	t       testing.TB
	clients [2]*kgo.Client
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	// onAck runs in the client's goroutine after the nth acknowledgement, which is in the ledger by then.
	onAck func(n int)

	mu    sync.Mutex
	acks  []acked
	at    map[recordPosition]string
	moved *sync.Cond
	// later: another load with its own idempotent producers ran before.
	later bool
}

const window = 4 // records a client has outstanding in a partition

// producers name the clients: the first part of each value.
var producers = [2]string{"idempotent", "plain"}

func newLoad(c *cluster, onAck func(n int)) *load {
	l := &load{t: c.t, at: map[recordPosition]string{}, onAck: onAck}
	l.moved = sync.NewCond(&l.mu)
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProduceRequestTimeout(3 * time.Second),
		kgo.RequestTimeoutOverhead(2 * time.Second),
	}
	l.clients[0] = c.client(opts...)
	l.clients[1] = c.client(append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(2))...)
	return l
}

// run starts to produce.
func (l *load) run() {
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	for k := range l.clients {
		for p := range int32(partitions) {
			l.wg.Go(func() { l.produce(ctx, k, p) })
		}
	}
}

// value is record n of a producer in a partition: 100 B to 2 KiB, most of them short.
func value(k int, p int32, n int) string {
	v := fmt.Sprintf("%s/%d/%d/", producers[k], p, n)
	size := 100 + rand.IntN(200)
	if rand.IntN(16) == 0 {
		size = 2 << 10
	}
	return v + strings.Repeat("chronik ", size/8)
}

func (l *load) produce(ctx context.Context, k int, p int32) {
	free := make(chan struct{}, window)
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return
		case free <- struct{}{}:
		}
		v := value(k, p, n)
		if l.later {
			v = "later " + v
		}
		l.clients[k].Produce(context.Background(), &kgo.Record{Partition: p, Value: []byte(v)},
			func(r *kgo.Record, err error) {
				defer func() { <-free }()
				if err != nil {
					// To the client, a node that dies right after it accepted a connection looks like one
					// that wants SASL, and the client gives up. The record is not acknowledged, and its outcome is
					// unknown.
					var cut *kgo.ErrFirstReadEOF
					if ctx.Err() == nil && !errors.As(err, &cut) {
						l.t.Errorf("%.40s: %v", v, err)
					}
					return
				}
				l.ack(acked{recordPosition{r.Partition, r.Offset}, v})
			})
	}
}

func (l *load) ack(a acked) {
	l.mu.Lock()
	if was, ok := l.at[a.recordPosition]; ok {
		l.t.Errorf("offset %d of partition %d was given to %.40s and to %.40s", a.offset, a.partition, was, a.value)
	}
	l.at[a.recordPosition] = a.value
	l.acks = append(l.acks, a)
	n := len(l.acks)
	l.moved.Broadcast()
	l.mu.Unlock()
	if l.onAck != nil {
		l.onAck(n)
	}
}

// sofar returns the records acknowledged until now. The caller must not change them.
func (l *load) sofar() []acked {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acks[:len(l.acks):len(l.acks)]
}

// await waits until n records are acknowledged, or until done is closed.
func (l *load) await(n int, done <-chan struct{}) {
	l.t.Helper()
	wake := func() { l.mu.Lock(); l.moved.Broadcast(); l.mu.Unlock() }
	end := time.Now().Add(settle)
	timer := time.AfterFunc(settle, wake)
	defer timer.Stop()
	returned := make(chan struct{})
	var watching sync.WaitGroup
	defer watching.Wait()
	defer close(returned)
	watching.Go(func() {
		select {
		case <-done:
			wake()
		case <-returned:
		}
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.acks) < n {
		select {
		case <-done:
			return
		default:
		}
		if time.Now().After(end) {
			l.t.Errorf("%d of %d records acknowledged in %v", len(l.acks), n, settle)
			return
		}
		l.moved.Wait()
	}
}

// stop ends the load. Outstanding records may or may not be acknowledged.
func (l *load) stop() {
	if l.cancel != nil {
		l.cancel()
	}
	l.cancel = nil
	l.wg.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, cl := range l.clients {
		_ = cl.Flush(ctx) // the outcome does not matter
		cl.Close()
	}
}

// serial splits a value into its parts.
func serial(v string) (producer string, n int, err error) {
	f := strings.SplitN(v, "/", 4)
	if len(f) < 4 {
		return "", 0, fmt.Errorf("no value of ours: %.40q", v)
	}
	_, err = fmt.Sscan(f[2], &n)
	return f[0], n, err
}

// checkOrder checks that an idempotent producer's records appear in order, and each once, in the
// records read from a partition.
func checkOrder(p int32, got []string) error {
	next := 0
	for o, v := range got {
		who, n, err := serial(v)
		if err != nil {
			return fmt.Errorf("partition %d, offset %d: %w", p, o, err)
		}
		if who != producers[0] {
			continue
		}
		if n != next {
			return fmt.Errorf("partition %d, offset %d: record %d of the idempotent producer, want %d", p, o, n, next)
		}
		next++
	}
	return nil
}

// missing lists the acknowledged records that got does not have at their offset.
func missing(acks []acked, got map[recordPosition]string) []acked {
	return slices.DeleteFunc(slices.Clone(acks), func(a acked) bool { return got[a.recordPosition] == a.value })
}

// read reads a node's disk in the same way as a starting node, but without a node. It changes
// mem, which must be a clone for it alone. store has the remote segments, and may be nil.
func read(node ident.NodeID, mem *vfs.MemFS, store bucket.Bucket) offline.Holding {
	return offline.Read(mem, offline.Options{
		Node: node, Dir: dataDir, Topic: topic, FileBytes: fileBytes,
		MaxBytes: logBytes, Store: store,
	})
}

// verdictOf returns the harm to the disks of a cluster after these records were
// acknowledged: each must be on a majority of them, at its offset.
func verdictOf(left []*vfs.MemFS, acks []acked) error { return verdictWith(nil, left, acks) }

// verdictWith is verdictOf for a tiered topic. A disk also holds the records of the remote segments that it names.
func verdictWith(store bucket.Bucket, left []*vfs.MemFS, acks []acked) error {
	var held []map[offline.Position]string
	var lost []error
	for i, mem := range left {
		h := read(ident.NodeID(i+1), mem, store)
		held = append(held, h.Records)
		lost = append(lost, h.Lost...)
	}
	wrong := 0
	var first acked
	for _, a := range acks {
		n := 0
		for _, h := range held {
			if h[offline.Position{Partition: a.partition, Offset: a.offset}] == a.value {
				n++
			}
		}
		if n <= len(left)/2 {
			if wrong == 0 {
				first = a
			}
			wrong++
		}
	}
	if wrong == 0 && len(lost) == 0 {
		return nil
	}
	return &loss{records: wrong, of: len(acks), first: first, replicas: lost}
}

// loss is the harm of a power cut.
type loss struct {
	records, of int // acknowledged records that are not on a majority of the disks
	first       acked
	replicas    []error // replicas that cannot be opened, on their own or because their disk cannot be read
}

func (l *loss) Error() string {
	return fmt.Sprintf("%d of %d acknowledged records are not on a majority of the disks, the first at offset %d of "+
		"partition %d: %.40s (%v)",
		l.records, l.of, l.first.offset, l.first.partition, l.first.value, errors.Join(l.replicas...))
}
