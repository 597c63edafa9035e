package kafka

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/quota"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// flowRate is the quota of the tests in this file, in bytes a second.
const flowRate = 1000

// quotaRig is a node with the topic "orders" and connections of the client id "app", in virtual time. These clients
// ignore throttle times.
type quotaRig struct {
	t        *testing.T
	f        *fakeCluster
	p        *fakePartition
	listener *oneConn
	// ctx ends the connections. clients has the goroutines that use them.
	ctx     context.Context
	clients sync.WaitGroup
}

// withQuota runs a test in which "app" has flowRate for a limit.
func withQuota(t *testing.T, limit string, test func(*testing.T, *quotaRig)) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		f.setQuota(quota.ClientID, "app", limit, flowRate)
		ctx, hangUp := context.WithCancel(t.Context())
		r := &quotaRig{t: t, f: f, p: f.topic("orders", 1, nil)[0], ctx: ctx}
		r.listener = &oneConn{make(chan net.Conn), make(chan struct{})}

		server := wire.NewServer(wire.Options{Handler: h, Logger: slog.New(slog.DiscardHandler)})
		r.clients.Go(func() { _ = server.Serve(r.listener) })
		defer func() {
			hangUp()
			_ = server.Close(ctx) // it does not wait for requests
			r.clients.Wait()
		}()
		test(t, r)
	})
}

func (r *quotaRig) dial() net.Conn {
	client, server := net.Pipe()
	r.listener.conns <- server
	context.AfterFunc(r.ctx, func() { _ = client.Close() })
	return client
}

func (r *quotaRig) removeQuota(limit string) {
	r.f.apply(&metadata.AlterQuotas{Quotas: []metadata.QuotaChange{
		{Entity: map[string]string{quota.ClientID: "app"}, Limits: map[string]*float64{limit: nil}},
	}})
}

// batch returns a batch of one record, a little larger than size.
func (r *quotaRig) batch(size int) []byte {
	var b record.Builder
	b.Append(record.Record{Timestamp: now(), Value: make([]byte, size)})
	return testkit.Must(b.Build())
}

func (r *quotaRig) fill(batches, size int) {
	for range batches {
		r.p.Append(r.batch(size), partition.AppendOptions{Acks: -1}, func(partition.AppendResult) {})
	}
}

func frameOfApp(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("app")).AppendRequest(nil, req, 1)
}

// ask returns the response to a request of a flexible version, or nil if the connection ends.
func (r *quotaRig) ask(c net.Conn, req kmsg.Request) kmsg.Response {
	var size uint32
	if _, err := c.Write(frameOfApp(req)); err != nil || binary.Read(c, binary.BigEndian, &size) != nil {
		return nil
	}
	frame, resp := make([]byte, size), req.ResponseKind()
	if _, err := io.ReadFull(c, frame); err != nil {
		return nil
	}
	if err := resp.ReadFrom(frame[5:]); err != nil {
		r.t.Error(err)
	}
	return resp
}

// produce writes a batch, and returns how long that took and the throttle time.
func (r *quotaRig) produce(c net.Conn, size int) (took, throttle time.Duration) {
	began := time.Now()
	resp := r.ask(c, produceOf("orders", -1, r.batch(size))).(*kmsg.ProduceResponse)
	wantCode(r.t, "produce", resp.Topics[0].Partitions[0].ErrorCode, nil)
	return time.Since(began), time.Duration(resp.ThrottleMillis) * time.Millisecond
}

// consumed is what a consumer has got, and its longest time without records.
type consumed struct {
	bytes   int
	silence time.Duration
}

// consume reads the topic from its start for a time. change may be nil.
func (r *quotaRig) consume(d time.Duration, change func(*kmsg.FetchRequest)) (got consumed) {
	c, req, last := r.dial(), fetchOf("orders", 0, 0), time.Now()
	req.MaxWaitMillis = 60_000
	if change != nil {
		change(req)
	}
	defer time.AfterFunc(d, func() { _ = c.Close() }).Stop()

	for {
		resp, ok := r.ask(c, req).(*kmsg.FetchResponse)
		got.silence = max(got.silence, time.Since(last))
		if !ok {
			return got
		}
		if req.SessionEpoch >= 0 {
			req.SessionID = resp.SessionID
			req.SessionEpoch++
		}
		if len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].RecordBatches) > 0 {
			data := resp.Topics[0].Partitions[0].RecordBatches
			req.Topics[0].Partitions[0].FetchOffset += int64(len(values(r.t, data)))
			got.bytes += len(data)
			last = time.Now()
		}
	}
}

// wantRate checks the bytes of a time. They may also have the burst, and extra.
func (r *quotaRig) wantRate(bytes int, d time.Duration, extra int) {
	r.t.Helper()
	if least := int(d.Seconds()) * flowRate; bytes < least || bytes > least+10*flowRate+extra {
		r.t.Errorf("%d bytes in %v, with a quota of %d a second", bytes, d, flowRate)
	}
}

func TestConsumersGetTheirQuotaSteadily(t *testing.T) {
	const lasts = 5 * time.Minute
	for name, c := range map[string]struct {
		consumers, batch int
		change           func(*kmsg.FetchRequest)
		silence          time.Duration
	}{
		"one":                     {1, 200, nil, 2 * time.Second},
		"a session":               {1, 200, func(req *kmsg.FetchRequest) { req.SessionEpoch = 0 }, 2 * time.Second},
		"a high minimum":          {1, 200, func(req *kmsg.FetchRequest) { req.MinBytes = 1 << 19 }, 2 * time.Second},
		"twenty":                  {20, 200, nil, 10 * time.Second},
		"batches of 30 s":         {1, 30 * flowRate, nil, 41 * time.Second},
		"two, with large batches": {2, 12 * flowRate, nil, lasts - time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withQuota(t, quota.ConsumerBytes, func(t *testing.T, r *quotaRig) {
				r.fill(400*flowRate/c.batch, c.batch)
				total := 0
				consume := func(struct{}) consumed { return r.consume(lasts, c.change) }
				for _, got := range task.Map(make([]struct{}, c.consumers), consume) {
					total += got.bytes
					if got.silence > c.silence {
						t.Errorf("no records for %v", got.silence)
					}
				}
				r.wantRate(total, lasts, 10*flowRate+c.consumers*(c.batch+100))
			})
		})
	}
}

// A fetch that has waited gets what the quota allows when the records arrive.
func TestLongPollFollowsTheQuota(t *testing.T) {
	for name, change := range map[string]func(*quotaRig){
		"another connection has used it up": func(r *quotaRig) {
			r.ask(r.dial(), fetchOf("orders", 0, 0))
		},
		"it is lowered": func(r *quotaRig) {
			r.f.setQuota(quota.ClientID, "app", quota.ConsumerBytes, 1)
			r.ask(r.dial(), fetchOf("orders", 0, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withQuota(t, quota.ConsumerBytes, func(t *testing.T, r *quotaRig) {
				r.fill(1, 100*flowRate)
				r.fill(1, 100)
				req, responses := fetchOf("orders", 0, 2), make(chan kmsg.Response, 1)
				req.MaxWaitMillis = 60_000
				r.clients.Go(func() { responses <- r.ask(r.dial(), req) })
				synctest.Wait()

				change(r)
				r.fill(1, 100)
				resp := (<-responses).(*kmsg.FetchResponse)
				if n := len(resp.Topics[0].Partitions[0].RecordBatches); n > 0 || resp.ThrottleMillis == 0 {
					t.Errorf("%d bytes, and a pause of %d ms", n, resp.ThrottleMillis)
				}
			})
		})
	}
}

func TestShareFetchIsLimitedByTheQuota(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		size := len(batchOf(t, record.None, 0))
		r.f.setQuota(quota.User, "u", quota.ConsumerBytes, float64(size))
		r.produce(slices.Repeat([]int{1}, 100)...)
		a := r.join("a")
		r.want(a.fetch(), "0-1x1") // a tenth of the burst and the overdraft

		// A member that waits gets nothing once another one has used up the quota.
		b := r.join("b")
		req := b.request(time.Minute)
		req.Topics[0].Partitions[0].Partition = 1
		waiting := b.send(req)
		for i := 0; i < 50 && a.fetch() != ""; i++ {
			r.produce(1)
		}
		appendRecords(t, r.parts[1], 0)
		r.want(<-waiting, "")

		r.f.setQuota(quota.User, "u", quota.ConsumerBytes, 1e6)
		if got := a.fetch(); !strings.HasPrefix(got, "20-") {
			t.Errorf("with a higher quota: %q", got)
		}
	})
}

// These producers send without waiting for responses.
func TestProducersGetTheirQuota(t *testing.T) {
	const lasts = 20 * time.Minute
	for name, c := range map[string]struct {
		producers, batch int
		acks             int16
	}{
		"small batches":   {1, flowRate, -1},
		"batches of 45 s": {1, 45 * flowRate, -1},
		"acks=0":          {1, 45 * flowRate, 0},
		"five":            {5, 10 * flowRate, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withQuota(t, quota.ProducerBytes, func(_ *testing.T, r *quotaRig) {
				frame := frameOfApp(produceOf("orders", c.acks, r.batch(c.batch)))
				for range c.producers {
					conn := r.dial()
					r.clients.Go(func() { _, _ = io.Copy(io.Discard, conn) })
					r.clients.Go(func() {
						for range 2 * int(lasts.Seconds()) * flowRate / c.batch {
							_, _ = conn.Write(frame) // it fails at the end of the test
						}
					})
				}
				time.Sleep(lasts)
				size := len(frame) - 4 // the length of the frame is free
				r.wantRate(int(r.p.HighWatermark())*size, lasts, 2*c.producers*size)
			})
		})
	}
}

// The node holds no request of a producer that pauses for the throttle time. So none of them times out.
func TestProducerLearnsItsWholePause(t *testing.T) {
	withQuota(t, quota.ProducerBytes, func(t *testing.T, r *quotaRig) {
		c := r.dial()
		for range 3 {
			took, throttle := r.produce(c, 100*flowRate)
			if took > 0 || throttle < 90*time.Second || throttle > 101*time.Second {
				t.Errorf("answered after %v, with a pause of %v", took, throttle)
			}
			time.Sleep(throttle)
		}
	})
}

func TestClientWithoutTheQuotaErrorPausesForItsMutations(t *testing.T) {
	withQuota(t, quota.Mutations, func(t *testing.T, r *quotaRig) {
		r.f.setQuota(quota.ClientID, "app", quota.Mutations, 0.25)
		c, began := r.dial(), time.Now()
		create := func(name string, partitions int32, want time.Duration) {
			t.Helper()
			resp := r.ask(c, &kmsg.CreateTopicsRequest{Version: 5, Topics: []kmsg.CreateTopicsRequestTopic{
				{Topic: name, NumPartitions: partitions, ReplicationFactor: 1},
			}}).(*kmsg.CreateTopicsResponse)
			wantCode(t, name, resp.Topics[0].ErrorCode, nil)
			if got := time.Since(began); got != want {
				t.Errorf("%s is created after %v, want %v", name, got, want)
			}
		}

		create("a", 20, 0)
		create("b", 100, 70*time.Second) // the burst has paid for 10 s
		create("c", 1, 70*time.Second+maxMutationPause)
	})
}

func TestShortConnectionsDoNotStopAProducer(t *testing.T) {
	withQuota(t, quota.ProducerBytes, func(t *testing.T, r *quotaRig) {
		for range 100 {
			r.produce(r.dial(), flowRate)
		}
		if _, throttle := r.produce(r.dial(), 1); throttle > 12*time.Second {
			t.Errorf("a pause of %v", throttle)
		}
	})
}

func TestChangeOfQuotaEndsThePause(t *testing.T) {
	for name, change := range map[string]func(*quotaRig){
		"raised":  func(r *quotaRig) { r.f.setQuota(quota.ClientID, "app", quota.ProducerBytes, 1e6) },
		"removed": func(r *quotaRig) { r.removeQuota(quota.ProducerBytes) },
		"removed and set again": func(r *quotaRig) {
			r.removeQuota(quota.ProducerBytes)
			r.f.setQuota(quota.ClientID, "app", quota.ProducerBytes, flowRate)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withQuota(t, quota.ProducerBytes, func(t *testing.T, r *quotaRig) {
				c := r.dial()
				r.produce(c, 100*flowRate)
				time.AfterFunc(time.Second, func() { change(r) })
				if took, throttle := r.produce(c, 1); took != time.Second || throttle != 0 {
					t.Errorf("answered after %v, with a pause of %v", took, throttle)
				}
			})
		})
	}
}

// The client list takes the throttle time of a request without a response from Unsent.
func TestThrottledProducerWithoutAcksIsCounted(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.setQuota(quota.ClientID, "", quota.ProducerBytes, 1)
	r := request(t, produceOf("orders", 0, batchOf(t, record.None, now())))
	r.Size = 100
	h.Serve(t.Context(), nil, r, func(kmsg.Response) {})
	if r.Unsent.ThrottleMillis == 0 {
		t.Error("no throttle time")
	}
}
