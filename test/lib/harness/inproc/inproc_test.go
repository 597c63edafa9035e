//go:build integration

package inproc_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestNetworkFaults(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, client := r.T, r.Net.Host("client")
		l, err := r.Net.Host("server").Listen("new:1")
		must(t, err)
		r.Net.Redirect(inproc.Everyone, "old:1", "new:1")
		near, err := client.Dial(t.Context(), "old:1")
		must(t, err)
		far, err := l.Accept()
		must(t, err)
		read := func(want error) {
			t.Helper()
			must(t, far.SetReadDeadline(time.Now().Add(time.Minute)))
			if _, err := io.ReadFull(far, make([]byte, 1)); !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
		r.Net.Hang("client", "old:1")
		_, err = near.Write([]byte{1})
		must(t, err)
		read(os.ErrDeadlineExceeded)
		r.Net.Heal(inproc.Everyone, "old:1")
		read(nil)
		r.Net.Cut("client", "old:1")
		read(syscall.ECONNRESET)
		if _, err := client.Dial(t.Context(), "old:1"); err == nil {
			t.Fatal("a dial has passed the cut")
		}
		_, err = r.Connect("old:1")
		must(t, err)
	})
}

func TestClusterOutlivesANode(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, site := r.T, r.Cluster("site", 3, nil)
		client := site.Client(kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"),
			kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		produce := func() {
			t.Helper()
			must(t, client.ProduceSync(t.Context(), kgo.StringRecord(strings.Repeat("x", 1000))).FirstErr())
		}
		produce()
		leader, err := site.Leader("orders", 0)
		must(t, err)
		site.Crash(leader)
		produce()
		site.Start(leader)
		site.AwaitReady()
		site.Crash(1, 2, 3)
		site.Start(1, 2, 3)
		produce()
		r.Eventually(time.Minute, "three records", func() error {
			log, err := site.Read("orders", 0)
			if err == nil && len(log.Records) != 3 {
				return fmt.Errorf("there are %d", len(log.Records))
			}
			return err
		})
		site.AwaitReady()
		var topic map[string]any
		must(t, site.Get(leader, "/v1/topics/orders", &topic))
		err = site.Post(leader, "/v1/nothing", nil)
		if status, ok := errors.AsType[*inproc.StatusError](err); !ok || status.Status < http.StatusBadRequest {
			t.Fatalf("got %v for an unknown route", err)
		}
	})
}

// newOrders returns a cluster with a topic whose six partitions have leaders on all nodes.
func newOrders(r *inproc.Env) *inproc.Cluster {
	site := r.Cluster("site", 3, nil)
	_, err := kadm.NewClient(site.Client()).CreateTopic(r.T.Context(), 6, 3, nil, "orders")
	must(r.T, err)
	time.Sleep(time.Minute)
	return site
}

func produceToAll(ctx context.Context, client *kgo.Client) error {
	var records []*kgo.Record
	for p := range int32(6) {
		records = append(records, &kgo.Record{Topic: "orders", Partition: p})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// The senders for all nodes need the producer id, which takes time while the metadata has no leader.
func TestNewProducerDoesNotFreezeTheClock(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		site := newOrders(r)
		for id := 1; id <= 3; id++ { // one of them leads the metadata
			site.Crash(id)
			must(r.T, produceToAll(r.T.Context(), site.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))))
			site.Start(id)
			site.AwaitReady()
		}
	})
}

func TestRecordsExpireWithoutAProducerID(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, site := r.T, newOrders(r)
		site.Crash(1, 2, 3)
		site.Start(1)
		client := site.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))

		var producers sync.WaitGroup
		for _, limit := range []time.Duration{time.Second, time.Minute} {
			producers.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				if err := produceToAll(ctx, client); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v without a majority", err)
				}
			})
		}
		producers.Wait()

		site.Start(2, 3)
		must(t, produceToAll(t.Context(), client))
	})
}

func TestCommitPolled(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, site := r.T, r.Cluster("site", 1, nil)
		ctx, producer := t.Context(), site.Client(kgo.AllowAutoTopicCreation())
		written, err := producer.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).First()
		must(t, err)

		member := site.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
		must(t, member.PollFetches(ctx).Err())
		must(t, inproc.CommitPolled(ctx, member))

		offsets, err := kadm.NewClient(producer).FetchOffsets(ctx, "billing")
		must(t, err)
		if got, _ := offsets.Lookup("orders", written.Partition); got.At != 1 {
			t.Errorf("the group is at %+v", got)
		}
	})
}

func TestJudgeReadsChronik(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, source := r.T, r.Kafka("old", kafkamodel.Options{})
		site, other := r.Cluster("site", 1, nil), r.Cluster("other", 1, nil)
		when := time.Now()
		for cluster, value := range map[*inproc.Cluster]string{site: "1", other: "2"} {
			client := cluster.Client(kgo.AllowAutoTopicCreation(), kgo.DisableIdempotentWrite())
			record := &kgo.Record{Topic: "orders", Key: []byte("a"), Value: []byte(value), Timestamp: when}
			must(t, client.ProduceSync(t.Context(), record).FirstErr())
		}
		log, err := site.Read("orders", 0)
		must(t, err)
		p := source.CreateTopic("orders", 1).Partition(0)
		p.RaiseEpoch(log.Records[0].Epoch)
		p.AppendBatch(kafkamodel.Batch{Records: log.Records})
		must(t, site.Compare(source, "orders", 0))
		if err := other.Compare(source, "orders", 0); err == nil || !strings.Contains(err.Error(), "offset 0 differs") {
			t.Fatalf("got %v for another value", err)
		}
	})
}

func TestCompare(t *testing.T) {
	// Each text is a record at the next offset, and "-" is a gap.
	log := func(texts string) (l inproc.Log) {
		for _, r := range kafkamodel.Parse(strings.Fields(texts)...) {
			r.Offset = l.End
			l.End++
			if string(r.Value) != "-" {
				l.Records = append(l.Records, r)
			}
		}
		l.Stable = l.End
		return l
	}
	changed := func(change func(*kafkamodel.Record)) inproc.Log {
		l := log("a=1 b=1 a=")
		change(&l.Records[1])
		return l
	}
	for i, c := range []struct {
		copied  inproc.Log
		lenient []inproc.Leniency
		want    string
	}{
		{log("a=1 b=1 a="), nil, "<nil>"},
		{log("a=1 b=1"), nil, "the end is 3 in the source and 2"},
		{log("a=1 b=1"), []inproc.Leniency{inproc.Prefix}, "<nil>"},
		{log("a=1 b=1 a= c=1"), []inproc.Leniency{inproc.Prefix}, "the end is 3 in the source and 4"},
		{log("- b=1 a="), nil, "offset 0 is missing"},
		{log("- b=1 -"), []inproc.Leniency{inproc.Compacted}, "<nil>"},
		{log("a=1 b=1 -"), []inproc.Leniency{inproc.Compacted}, "offset 2 is missing"},
		{log("a=1 - a="), []inproc.Leniency{inproc.Compacted}, "offset 1 is missing"},
		{changed(func(r *kafkamodel.Record) { r.Epoch++ }), nil, "offset 1 differs"},
		{changed(func(r *kafkamodel.Record) { r.Time++ }), nil, "offset 1 differs"},
		{changed(func(r *kafkamodel.Record) { r.Aborted = true }), nil, "offset 1 differs"},
	} {
		if got := fmt.Sprint(inproc.Compare(log("a=1 b=1 a="), c.copied, c.lenient...)); !strings.HasPrefix(got,
			c.want) {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

// The duration of this test is the price of idle time.
func TestTenIdleMinutes(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			inproc.Run(t, testnode.Start, func(r *inproc.Env) {
				site := r.Cluster("site", nodes, nil)
				time.Sleep(10 * time.Minute)
				must(r.T, site.Get(1, "/readyz", nil))
			})
		})
	}
}
