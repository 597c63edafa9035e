//go:build long

package secure

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

// TestQuotas lets two users write and read a topic at full speed. One has a quota: it gets that much, and not more.
// A change counts within seconds. No request of either user fails.
func TestQuotas(t *testing.T) {
	c := harness.Start(t, harness.Options{Secure: true})
	c.CreateTopic(topic, 1)
	free, limited := newTraffic(t, c, "free"), newTraffic(t, c, "limited")
	set := func(produce, consume string) {
		must(t, c, c.ClientFile(), "", "quota", "set", "--user", "limited", "--produce", produce, "--consume", consume)
	}
	set("1MB", "2MB")

	free.start()
	alone := free.rates(3 * time.Second)
	limited.start()
	limited.awaitPauses(c)
	beside := make(chan rates)
	go func() { beside <- free.rates(12 * time.Second) }()
	limited.expect(c, rates{1e6, 2e6}, 12*time.Second)
	t.Logf("the free user: %v alone, %v beside the limited one", alone, <-beside)

	set("500kB", "1MB")
	time.Sleep(2 * time.Second)
	limited.expect(c, rates{0.5e6, 1e6}, 10*time.Second)

	must(t, c, c.ClientFile(), "", "quota", "remove", "--user", "limited")
	c.Eventually(30*time.Second, "the user without a quota does not pause", func() error {
		pauses := limited.pauses()
		if got := limited.rates(time.Second); limited.pauses() > pauses || got.produced < 1e6 || got.consumed < 2e6 {
			return fmt.Errorf("%v, %d pauses", got, limited.pauses()-pauses)
		}
		return nil
	})
	limited.stop()
	free.stop()
	if free.pauses() > 0 {
		t.Error("the user without a quota had to pause")
	}
}

// rates are bytes a second.
type rates struct{ produced, consumed float64 }

// String returns the rates in MB.
func (r rates) String() string {
	return fmt.Sprintf("%.2f MB/s produced, %.2f MB/s consumed", r.produced/1e6, r.consumed/1e6)
}

// traffic is a user that writes and reads the topic at full speed.
type traffic struct {
	t                              *testing.T
	user                           string
	producer, consumer             *kgo.Client
	produced, consumed             atomic.Int64 // bytes of record values
	pausedProducer, pausedConsumer atomic.Int64 // responses that ask the client to pause
	failed                         chan error
	ended                          chan struct{}
	cancel                         context.CancelFunc
}

// recordSize makes the headers of records and batches negligible.
const recordSize = 10_000

// newTraffic creates the user.
func newTraffic(t *testing.T, c *harness.Cluster, user string) *traffic {
	t.Helper()
	f, err := clientconfig.Read(newUser(t, c, user))
	if err != nil {
		t.Fatal(err)
	}
	must(t, c, c.ClientFile(), "", "acl", "create", "--user", user, "--produce", topic, "--consume", topic)
	x := &traffic{t: t, user: user, failed: make(chan error, 100), ended: make(chan struct{}, 2)}
	client := func(paused *atomic.Int64, opts ...kgo.Opt) *kgo.Client {
		opts = append(opts, kgo.SeedBrokers(c.Bootstrap()...), kgo.WithHooks(&requests{x, paused}))
		cl, err := kgo.NewClient(append(opts, f.Options()...)...) // c.Client would log in as the administrator
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	x.producer = client(&x.pausedProducer, kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(100_000), kgo.MaxBufferedRecords(200))
	x.consumer = client(&x.pausedConsumer, kgo.ConsumeTopics(topic), kgo.FetchMaxPartitionBytes(200_000))
	return x
}

func (x *traffic) start() {
	ctx, cancel := context.WithCancel(x.t.Context())
	x.cancel = cancel
	x.t.Cleanup(cancel)
	go func() {
		defer func() { x.ended <- struct{}{} }()
		for ctx.Err() == nil {
			x.producer.Produce(ctx, kgo.SliceRecord(make([]byte, recordSize)), func(r *kgo.Record, err error) {
				x.fail(err)
				if err == nil {
					x.produced.Add(int64(len(r.Value)))
				}
			})
		}
	}()
	go func() {
		defer func() { x.ended <- struct{}{} }()
		for ctx.Err() == nil {
			fetched := x.consumer.PollFetches(ctx)
			fetched.EachError(func(_ string, _ int32, err error) { x.fail(err) })
			fetched.EachRecord(func(r *kgo.Record) { x.consumed.Add(int64(len(r.Value))) })
		}
	}()
}

func (x *traffic) fail(err error) {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, kgo.ErrClientClosed) {
		return
	}
	select {
	case x.failed <- err:
	default:
	}
}

// stop ends the clients and reports the errors of all requests.
func (x *traffic) stop() {
	x.t.Helper()
	x.cancel()
	<-x.ended
	<-x.ended
	for len(x.failed) > 0 {
		x.t.Errorf("user %s: %v", x.user, <-x.failed)
	}
}

func (x *traffic) rates(d time.Duration) rates {
	began, produced, consumed := time.Now(), x.produced.Load(), x.consumed.Load()
	time.Sleep(d)
	took := time.Since(began).Seconds()
	return rates{float64(x.produced.Load()-produced) / took, float64(x.consumed.Load()-consumed) / took}
}

func (x *traffic) pauses() int64 { return x.pausedProducer.Load() + x.pausedConsumer.Load() }

// awaitPauses waits until both clients must pause again. Then the user has no reserve left.
func (x *traffic) awaitPauses(c *harness.Cluster) {
	x.t.Helper()
	producer, consumer := x.pausedProducer.Load(), x.pausedConsumer.Load()
	c.Eventually(60*time.Second, "the user has used the reserve of 10 s", func() error {
		if x.pausedProducer.Load() == producer || x.pausedConsumer.Load() == consumer {
			return errors.New("it does not pause yet")
		}
		return nil
	})
}

// expect checks that the user gets no more than its quota. A busy machine may give it less, so only a benchmark checks
// that it gets as much.
func (x *traffic) expect(c *harness.Cluster, want rates, d time.Duration) {
	x.t.Helper()
	began := time.Now()
	x.awaitPauses(c)
	got := x.rates(d)
	x.t.Logf("the limited user: %v; quota: %v", got, want)

	// The user may have saved up since its last pause.
	least, most := 0.0, 1.15*time.Since(began).Seconds()/d.Seconds()
	if testkit.JudgesTimes {
		least, most = 0.85, 1.15
	}
	for _, share := range []float64{got.produced / want.produced, got.consumed / want.consumed} {
		if share <= least || share > most {
			x.t.Errorf("%v; the quota is %v", got, want)
		}
	}
}

// requests observes the requests of a client.
type requests struct {
	x      *traffic
	paused *atomic.Int64
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (r *requests) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if err := e.Err(); err != nil {
		r.x.fail(fmt.Errorf("request %d after %v: %w", key, e.DurationE2E(), err))
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (r *requests) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	if d > 0 {
		r.paused.Add(1)
	}
}
