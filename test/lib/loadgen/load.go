// Package loadgen loads a cluster that speaks Kafka's protocol. It sends prepared batches and decodes no records, so
// the brokers, and not the client, use the processors.
//
// Each connection has one goroutine, and serves the partitions that its broker leads at the time. An error that a
// client would retry is counted, and the leaders are looked up again. Any other error ends the load.
package loadgen

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// backoff is the pause after an error, and that of a connection whose broker leads nothing.
	backoff = 20 * time.Millisecond
	// patience is the longest wait for an answer.
	patience = time.Minute
	// maxResponse is above the size of each response that is asked for.
	maxResponse = 64 << 20
)

// Counts are the totals of a load since its start.
type Counts struct {
	Records int64 // that are acknowledged
	Written int64 // the bytes of their values
	Read    int64 // the bytes of the whole batches that readers have got
	Answers int64 // one for each partition in each response
	Errors  int64 // answers with an error that a client would retry
}

// Since returns the growth of the counts.
func (c Counts) Since(before Counts) Counts {
	return Counts{
		c.Records - before.Records, c.Written - before.Written, c.Read - before.Read, c.Answers - before.Answers,
		c.Errors - before.Errors,
	}
}

// Dialer makes connections, as net.Dialer and tls.Dialer do.
type Dialer interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// Load is the producers and readers of one cluster.
type Load struct {
	client   *kgo.Client // for everything but records
	dialer   Dialer
	ctx      context.Context
	cancel   context.CancelCauseFunc
	stopping atomic.Bool
	// Producers end when they have all their answers. Readers and floods end when their connections are closed.
	producers, unawaited sync.WaitGroup
	produced             []*topic

	records, written, read, answers, errors atomic.Int64
}

var errStopped = errors.New("the load is stopped")

// New returns a load without clients. The caller must call Stop.
func New(ctx context.Context, seeds []string, dialer Dialer) (*Load, error) {
	l := &Load{dialer: dialer}
	var err error
	l.client, err = kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.Dialer(l.dialer.DialContext),
		kgo.MetadataMinAge(backoff), kgo.RetryBackoffFn(func(int) time.Duration { return backoff }))
	if err != nil {
		return nil, err
	}
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	return l, nil
}

// Count returns the totals, and the error that has ended the load, if there is one.
func (l *Load) Count() (Counts, error) {
	c := Counts{l.records.Load(), l.written.Load(), l.read.Load(), l.answers.Load(), l.errors.Load()}
	if err := context.Cause(l.ctx); !errors.Is(err, errStopped) {
		return c, err
	}
	return c, nil
}

// Stop waits for the answers to all produce requests, and ends the load. It fails if the load has failed, or if a
// topic has fewer new records than were acknowledged.
func (l *Load) Stop() error {
	l.stopping.Store(true)
	l.producers.Wait()
	for _, t := range l.produced {
		l.fail(t.checkGrowth())
	}
	l.cancel(errStopped)
	l.unawaited.Wait()
	l.client.Close()
	_, err := l.Count()
	return err
}

// fail ends the load, unless err is nil. The first error stays.
func (l *Load) fail(err error) {
	if err != nil {
		l.cancel(err)
	}
}

func (l *Load) pause() {
	select {
	case <-l.ctx.Done():
	case <-time.After(backoff):
	}
}

// retry repeats f while it returns an error that a client would retry.
func (l *Load) retry(f func() error) error {
	for began := time.Now(); ; l.pause() {
		err := f()
		if !kerr.IsRetriable(err) || time.Since(began) > patience || l.ctx.Err() != nil {
			return err
		}
	}
}

// topic knows the leaders of a topic's partitions.
type topic struct {
	load    *Load
	name    string
	brokers []kmsg.MetadataResponseBroker
	first   []int64 // the end offsets before the load, by partition
	acked   atomic.Int64
	led     atomic.Pointer[map[int32][]int32] // the partitions of each broker

	mu    sync.Mutex // for a lookup
	asked time.Time
}

func (l *Load) topic(name string) (t *topic, err error) {
	t = &topic{load: l, name: name}
	if t.first, err = t.ends(); err != nil {
		return nil, err
	}
	t.brokers, err = t.lookUp()
	return t, err
}

// lookUp asks for the leaders, and returns the brokers.
func (t *topic) lookUp() ([]kmsg.MetadataResponseBroker, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &t.name}}
	resp, err := req.RequestWith(t.load.ctx, t.load.client)
	if err != nil {
		return nil, fmt.Errorf("the leaders of %s: %w", t.name, err)
	}
	led := map[int32][]int32{}
	for _, found := range resp.Topics {
		if err := kerr.ErrorForCode(found.ErrorCode); err != nil {
			return nil, fmt.Errorf("the leaders of %s: %w", t.name, err)
		}
		for _, p := range found.Partitions {
			led[p.Leader] = append(led[p.Leader], p.Partition)
		}
	}
	t.led.Store(&led)
	return resp.Brokers, nil
}

// refresh looks the leaders up again after a pause. Connections that get their errors together share one lookup.
func (t *topic) refresh() error {
	called := time.Now()
	t.load.pause()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.asked.After(called) {
		return nil
	}
	t.asked = time.Now()
	_, err := t.lookUp()
	return err
}

// ledBy returns the partitions of a broker. If it has none, a partition may lack a leader, so it looks again.
func (t *topic) ledBy(broker int32) ([]int32, error) {
	led := *t.led.Load()
	switch {
	case len(led[broker]) > 0:
		return led[broker], nil
	case len(led[-1]) > 0:
		return nil, t.refresh()
	}
	t.load.pause()
	return nil, nil
}

// ends returns the end offsets, by partition.
func (t *topic) ends() ([]int64, error) {
	var listed kadm.ListedOffsets
	err := t.load.retry(func() (err error) {
		if listed, err = kadm.NewClient(t.load.client).ListEndOffsets(t.load.ctx, t.name); err != nil {
			return err
		}
		return listed.Error()
	})
	if err != nil {
		return nil, fmt.Errorf("the end offsets of %s: %w", t.name, err)
	}
	ends := make([]int64, len(listed[t.name]))
	for p := range ends {
		ends[p] = listed[t.name][int32(p)].Offset
	}
	return ends, nil
}

// checkGrowth finds batches that were acknowledged and not stored, as duplicates are.
func (t *topic) checkGrowth() error {
	ends, err := t.ends()
	if err != nil {
		return err
	}
	var grown int64
	for p, end := range ends {
		grown += end - t.first[p]
	}
	if acked := t.acked.Load(); grown < acked {
		return fmt.Errorf("%d records were acknowledged, but %s has only %d new ones", acked, t.name, grown)
	}
	return nil
}

// conn is a connection to a broker. It is closed when the load ends.
type conn struct {
	net.Conn
	broker  int32
	reader  *bufio.Reader
	out, in []byte
	// forget ends the watch over the end of the load.
	forget func() bool
}

func (l *Load) dial(b kmsg.MetadataResponseBroker) (*conn, error) {
	c, err := l.dialer.DialContext(l.ctx, "tcp", net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
	if err != nil {
		return nil, err
	}
	forget := context.AfterFunc(l.ctx, func() { _ = c.Close() })
	return &conn{Conn: c, broker: b.NodeID, reader: bufio.NewReader(c), forget: forget}, nil
}

// hangUp closes the connection before the load ends.
func (c *conn) hangUp() {
	c.forget()
	_ = c.Close() // it has failed already
}

// ClientID is that of all requests with records.
const ClientID = "loadgen"

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID(ClientID))

func (c *conn) send(req kmsg.Request) error {
	c.out = formatter.AppendRequest(c.out[:0], req, 1)
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	_, err := c.Write(c.out)
	return err
}

// receive reads a response of a version without tagged fields. It is valid until the next call.
func (c *conn) receive(resp kmsg.UnsafeReadFrom) error {
	var head [8]byte // the size and the correlation id
	if _, err := io.ReadFull(c.reader, head[:]); err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(head[:])) - 4
	if size < 0 || size > maxResponse {
		return fmt.Errorf("a response of %d bytes", size)
	}
	c.in = slices.Grow(c.in[:0], size)[:size]
	if _, err := io.ReadFull(c.reader, c.in); err != nil {
		return err
	}
	return resp.UnsafeReadFrom(c.in)
}
