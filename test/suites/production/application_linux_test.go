//go:build long

package production

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
)

const topic = "orders"

// client connects with a properties file that a guide has written.
func (o *operator) client(file string, opts ...kgo.Opt) *kgo.Client {
	f := testkit.Must(clientconfig.Read(o.path(file)))
	seeds := kgo.SeedBrokers(o.subnet+"1:9092", o.subnet+"2:9092", o.subnet+"3:9092")
	cl := testkit.Must(kgo.NewClient(append(append(f.Options(), seeds, kgo.MetadataMinAge(time.Second)), opts...)...))
	o.t.Cleanup(cl.Close)
	return cl
}

// application writes numbered records as the user billing, one at a time. None may fail.
type application struct {
	t            *testing.T
	o            *operator
	acknowledged atomic.Int64
	stop         func()
}

func startApplication(o *operator) *application {
	a := &application{t: o.t, o: o}
	cl := o.client("billing.properties", kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))

	var stopping atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		for n := 0; !stopping.Load(); n++ {
			key := strconv.Itoa(n)
			if err := cl.ProduceSync(context.Background(), kgo.KeyStringRecord(key, "order")).FirstErr(); err != nil {
				if !stopping.Load() {
					a.t.Errorf("record %d: %v", n, err)
				}
				return
			}
			a.acknowledged.Add(1)
			time.Sleep(20 * time.Millisecond)
		}
	})
	a.stop = sync.OnceFunc(func() {
		stopping.Store(true)
		cl.Close()
		writing.Wait()
	})
	a.t.Cleanup(a.stop)
	return a
}

// goesOn waits for records that are enough to reach each partition.
func (a *application) goesOn() {
	a.t.Helper()
	want := a.acknowledged.Load() + 20
	for began := time.Now(); a.acknowledged.Load() < want; time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			a.t.Fatalf("the application hangs after %d records", a.acknowledged.Load())
		}
	}
}

// check stops the application. Each acknowledged record must be there once, in the order of its partition.
func (a *application) check() {
	a.t.Helper()
	a.goesOn()
	a.stop()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	cl := a.o.client("billing.properties", kgo.ConsumeTopics(topic))

	want, found := int(a.acknowledged.Load()), 0
	next := map[int32]int{}
	for found < want && ctx.Err() == nil {
		for _, r := range cl.PollFetches(ctx).Records() {
			n, err := strconv.Atoi(string(r.Key))
			if err != nil || n >= want {
				continue // the guide's own record, or the one that was under way at the end
			}
			if n < next[r.Partition] {
				a.t.Fatalf("record %d follows %d in partition %d", n, next[r.Partition]-1, r.Partition)
			}
			next[r.Partition] = n + 1
			found++
		}
	}
	if found != want {
		a.t.Errorf("%d of %d acknowledged records are there", found, want)
	}
	a.t.Logf("read %d acknowledged records", found)
}
