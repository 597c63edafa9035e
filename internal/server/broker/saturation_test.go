//go:build integration

package broker

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
)

// limitDisk lets each file of a node take a megabyte a second while slow is set.
func (c *trio) limitDisk(node int, slow *atomic.Bool) {
	c.Disk(node).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
	c.Node(node).FS = testkit.Watch(c.Disk(node), func(op testkit.Op) error {
		if op.Kind == testkit.OpWriteAt && slow.Load() {
			time.Sleep(time.Duration(op.Size) * time.Microsecond)
		}
		return nil
	})
}

// backfill keeps several megabytes for topic t on their way, until the returned function is called.
func (c *trio) backfill() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	value := testkit.Noise(1, 100_000)
	var producers sync.WaitGroup
	for i := range 20 {
		cl := c.client(1, kgo.ClientID("backfill-"+strconv.Itoa(i)), kgo.ProducerBatchCompression(kgo.NoCompression()))
		producers.Go(func() {
			defer cl.Close()
			for ctx.Err() == nil {
				cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: value})
			}
		})
	}
	return func() {
		cancel()
		producers.Wait()
	}
}

// TestSaturation: health and the client list name the busy resource and its user. The time in the queue neither
// degrades the node nor counts for a quota.
func TestSaturation(t *testing.T) {
	for _, resource := range []string{api.ResourceDisk, api.ResourceReplication} {
		t.Run(resource, func(t *testing.T) {
			inVirtualTime(t, 3, func(t *testing.T, c *trio) { c.saturate(resource) })
		})
	}
}

func (c *trio) saturate(resource string) {
	t := c.t
	var slow [4]atomic.Bool
	for node := 1; node <= 3; node++ {
		c.limitDisk(node, &slow[node])
		c.config(node).Raftlog = config.Default().Raftlog // small files would keep such a disk busy with their zeros
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	testkit.Must(kadm.NewClient(c.client(1)).CreateTopic(t.Context(), 1, 3, nil, "t"))
	c.must(1, http.MethodPost, "/v1/quotas?client_id=*&processor=1", new(any))
	c.produce(0, 1)
	leader := testkit.Must(c.Leader("t", 0))
	asked := leader%3 + 1
	problems := func() []api.Problem { return c.broker(asked).Source().Health(t.Context()).Problems }

	for node := 1; node <= 3; node++ {
		slow[node].Store(node != leader || resource == api.ResourceDisk)
	}
	stop := sync.OnceFunc(c.backfill())
	defer stop()
	time.Sleep(12 * time.Second)

	all := problems()
	if len(all) != 1 || all[0].Kind != finding.Saturated.Name || !strings.Contains(all[0].Text, `"backfill-*" (100%)`) {
		t.Errorf("the problems are %+v", all)
	}
	var list adminapi.ClientList
	c.must(asked, http.MethodGet, "/v1/clients?client_id=backfill", &list)
	if s := list.Saturated; len(s) != 1 || s[0].Node != int32(leader) || s[0].Resource != resource {
		t.Errorf("node %d leads, and these are saturated: %+v", leader, s)
	}
	wrong := func(k adminapi.KafkaClient) bool { return k.QueuedMs.PerSecond < 100 || k.Throttled.Total > 0 }
	if len(list.Clients) == 0 || slices.ContainsFunc(list.Clients, wrong) {
		t.Errorf("the clients are %+v", list.Clients)
	}
	for _, want := range []string{`saturated{resource="` + resource + `"} 1`, `limited{lane="writes"} 0`} {
		if !strings.Contains(c.trafficMetrics(leader), "\nchronik_scheduler_"+want) {
			t.Errorf("the metrics lack %s", want)
		}
	}

	// A light load goes on.
	stop()
	shop := c.client(1, kgo.ProducerLinger(0))
	for range 2500 {
		shop.Produce(t.Context(), &kgo.Record{Topic: "t"}, nil)
		time.Sleep(10 * time.Millisecond)
	}
	if all := problems(); len(all) > 0 {
		t.Errorf("after the backfill: %+v", all)
	}
}
