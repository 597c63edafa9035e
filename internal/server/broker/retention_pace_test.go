//go:build integration

package broker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

func TestRetentionWakesGroupsInSteps(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		const partitions, proposal = 130, "proposed a new log start"
		c.Start(1)
		c.serving(1)
		cl := c.client(1, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		testkit.Must(kadm.NewClient(cl).CreateTopic(t.Context(), partitions, 1, nil, "old"))
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: "old", Partition: p, Timestamp: time.Now().Add(-30 * day)})
		}
		testkit.NoErr(t, cl.ProduceSync(t.Context(), records...).FirstErr())
		go c.parts(1).upkeep.ApplyRetention(t.Context())
		time.Sleep(time.Millisecond)
		first := c.logged(proposal)
		time.Sleep(time.Second)
		if all := c.logged(proposal); first != 100 || all != partitions {
			t.Errorf("%d proposals at once, and %d in all", first, all)
		}
	})
}
