//go:build integration

package broker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/server/usage"
	"chronik/internal/storage/partition"
)

func TestHeldClusterOnlyRefusesProducerIDs(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		c.config(1).Node.MaxProducerIDs = 1
		c.Start(1)
		c.serving(1)
		c.holdAt(feature.V061)
		cl, limit := c.client(1), c.parts(1).producerLimit
		testkit.Must(kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "orders"))
		group := c.parts(1).meta.Image().Topic("orders").Partitions[0].RaftGroup
		var last error
		for id := range int64(1100) {
			d := limit.Admit(usage.Client{ID: "careless"}, partition.NewProducer{RaftGroup: group, ID: 1e6 + id})
			if last = d.Err; d.ShortLived {
				t.Error("a producer is short-lived")
			}
		}
		testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
		time.Sleep(partition.ShortExpiration + time.Minute)
		if last == nil || limit.Used.Load() != 1 {
			t.Errorf("the flood ends with %v, and %d ids are left", last, limit.Used.Load())
		}
		testkit.NoErr(t, c.Post(1, "/v1/cluster/upgrade/finalize", nil))
		time.Sleep(time.Minute)
		if limit.Used.Load() != 0 {
			t.Error("the full node keeps its ids after the hold")
		}
	})
}
