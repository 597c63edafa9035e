package wire

import (
	"bytes"
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// awaitBudget waits, without polling, until q is down to n: by asking for room.
func awaitBudget(t testing.TB, q *Budget, n int64) {
	t.Helper()
	stop := make(chan struct{})
	timer := time.AfterFunc(10*time.Second, func() { close(stop) })
	defer timer.Stop()
	if !q.acquire(q.limit-n, stop) {
		t.Fatalf("%d bytes still held", q.Used())
	}
	q.release(q.limit - n)
	if q.Used() > n {
		t.Fatalf("%d bytes held, want %d", q.Used(), n)
	}
}

// A length alone gets little memory: a client that announces 100 MiB and sends no more
// holds 64 KiB, and nothing of the budget.
func TestSilentPeersCostLittle(t *testing.T) {
	q := NewBudget(1 << 20)
	r := start(t, Options{Memory: q},
		func(_ context.Context, req *Request, reply func(kmsg.Response)) { reply(echo(req)) })
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var cs []*client
	for range 20 {
		c := r.dial()
		c.raw([]byte{0x06, 0x3f, 0xff, 0xff, 0, 0, 0, 7, 0, 0, 0, 1, 0, 0})
		cs = append(cs, c)
	}
	c := r.dial() // the server still serves
	c.send(1, metadata(1, "t"))
	c.recvMetadata(1)
	runtime.ReadMemStats(&after)
	if n := int64(after.TotalAlloc - before.TotalAlloc); n > 20*(growthStep+32<<10) {
		t.Errorf("%d bytes allocated for 20 silent peers", n)
	}
	awaitBudget(t, q, 0)
	for _, c := range cs {
		_ = c.Close()
	}
}

// produceOf is a Produce request of about n bytes.
func produceOf(n int) kmsg.Request {
	req := kmsg.NewPtrProduceRequest()
	req.Version = 7
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = "t"
	rp := kmsg.NewProduceRequestTopicPartition()
	rp.Records = bytes.Repeat([]byte{7}, n)
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

func TestLargeFrame(t *testing.T) {
	r := start(t, Options{Memory: NewBudget(1 << 30)},
		func(_ context.Context, req *Request, reply func(kmsg.Response)) {
			p := req.Body.(*kmsg.ProduceRequest).Topics[0].Partitions[0]
			if len(p.Records) != 3_000_000 || bytes.Count(p.Records, []byte{7}) != 3_000_000 {
				t.Errorf("%d bytes of records", len(p.Records))
			}
			reply(req.Body.ResponseKind())
		})
	c := r.dial()
	c.send(5, produceOf(3_000_000))
	if id, _ := c.recv(); id != 5 {
		t.Errorf("response to %d", id)
	}
	awaitBudget(t, r.srv.opt.Memory, 0)
}

// Readers wait for memory in a queue. The response releases the memory, and small
// requests pass in the meantime.
func TestMemoryBudget(t *testing.T) {
	q := NewBudget(300_000)
	produced := make(chan func(), 10)
	r := start(t, Options{Memory: q}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		if req.Key == 3 {
			reply(echo(req))
			return
		}
		produced <- func() { reply(req.Body.ResponseKind()) }
	})
	a, b := r.dial(), r.dial()
	a.send(1, produceOf(200_000))
	first := <-produced
	b.send(2, produceOf(200_000)) // no room
	c := r.dial()
	c.send(3, metadata(1, "small"))
	c.recvMetadata(1)
	q.mu.Lock()
	waiting := len(q.waiters)
	q.mu.Unlock()
	if waiting > 1 || len(produced) != 0 {
		t.Fatalf("%d waiters, %d requests served over the budget", waiting, len(produced))
	}
	first()
	a.recv()
	(<-produced)()
	b.recv()
	awaitBudget(t, q, 0)
	// When a client disconnects, the answer to its request releases the memory.
	a.send(4, produceOf(200_000))
	late := <-produced
	_ = a.Close()
	b.send(5, produceOf(200_000))
	late()
	(<-produced)()
	b.recv()
	awaitBudget(t, q, 0)
	// A request above the whole budget is served alone.
	b.send(6, produceOf(900_000))
	(<-produced)()
	b.recv()
	awaitBudget(t, q, 0)
}

// A peer that does not read its responses stops being served.
func TestSlowReaderIsBounded(t *testing.T) {
	var mu sync.Mutex
	served := 0
	reached := make(chan struct{}, 1000)
	r := start(t, Options{MaxPendingBytes: 4 << 20, MaxInflight: 1000},
		func(_ context.Context, req *Request, reply func(kmsg.Response)) {
			resp := req.Body.ResponseKind().(*kmsg.FetchResponse)
			rt := kmsg.NewFetchResponseTopic()
			rp := kmsg.NewFetchResponseTopicPartition()
			rp.RecordBatches = make([]byte, 1<<20)
			rt.Partitions = append(rt.Partitions, rp)
			resp.Topics = append(resp.Topics, rt)
			mu.Lock()
			served++
			mu.Unlock()
			reply(resp)
			reached <- struct{}{}
		})
	c := r.dial()
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 4
	for i := range 200 {
		c.send(int32(i), fetch)
	}
	for range 4 {
		<-reached
	}
	// Another connection completes many rounds. That gives the first one enough time
	// for anything it still does.
	d := r.dial()
	for i := range 20 {
		d.send(int32(i), fetch)
		d.recv()
		<-reached
	}
	mu.Lock()
	n := served
	mu.Unlock()
	if n > 20+40 {
		t.Errorf("%d of 200 responses of 1 MiB were made for a peer that reads nothing", n-20)
	}
	for i := range 200 { // nothing is lost once it reads
		if id, b := c.recv(); id != int32(i) || len(b) < 1<<20 {
			t.Fatalf("response %d: id %d, %d bytes", i, id, len(b))
		}
	}
}

// A waiter that gives up does not keep the next ones waiting.
func TestBudgetLine(t *testing.T) {
	q := NewBudget(100)
	q.add(60)
	stop := make(chan struct{})
	large, small := make(chan bool), make(chan bool)
	lines := func(n int) {
		for {
			q.mu.Lock()
			got := len(q.waiters)
			q.mu.Unlock()
			if got == n {
				return
			}
			runtime.Gosched()
		}
	}
	go func() { large <- q.acquire(80, stop) }()
	lines(1)
	go func() { small <- q.acquire(30, nil) }() // fits, and waits for its turn
	lines(2)
	close(stop)
	if <-large {
		t.Error("acquired after stop")
	}
	if !<-small || q.Used() != 90 {
		t.Errorf("%d bytes held", q.Used())
	}
	q.release(90)
	if !q.acquire(1000, nil) || q.Used() != 1000 {
		t.Errorf("alone: %d bytes held", q.Used())
	}
	var none *Budget
	none.add(5)
	none.release(5)
	if !none.acquire(1<<40, nil) || none.Used() != 0 {
		t.Error("a nil budget limits")
	}
}

// acquire is acquireNudging without nudge.
func (q *Budget) acquire(n int64, stop <-chan struct{}) bool {
	return q.acquireNudging(n, stop, nil)
}
