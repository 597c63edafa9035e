//go:build long

package clients

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

func rackOf(node int) string { return fmt.Sprint("zone-", node) }

// consumer reads topic t and checks that it gets each record once and in order.
type consumer struct {
	*kgo.Client
	// from is the node that sent the last records.
	from          atomic.Int32
	written, next int64
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (r *consumer) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	r.from.Store(b.NodeID)
}

// pass writes ten records and reads them.
func (r *consumer) pass(t *testing.T, producer *kgo.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range 10 {
		rec := &kgo.Record{Topic: "t", Value: fmt.Append(nil, r.written)}
		if err := producer.ProduceSync(ctx, rec).FirstErr(); err != nil {
			t.Fatal(err)
		}
		r.written++
	}
	for r.next < r.written {
		fs := r.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatalf("read %d of %d records, the last from node %d: %v", r.next, r.written, r.from.Load(), err)
		}
		for _, rec := range fs.Records() {
			if rec.Offset != r.next || string(rec.Value) != fmt.Sprint(r.next) {
				t.Fatalf("offset %d has %s, where record %d belongs", rec.Offset, rec.Value, r.next)
			}
			r.next++
		}
	}
}

// startInRacks returns a cluster whose nodes have got their racks with a restart.
func startInRacks(t *testing.T) *harness.Cluster {
	c := harness.Start(t, harness.Options{})
	for node := 1; node <= 3; node++ {
		c.Set(node, "node.rack="+rackOf(node))
		c.Kill(node)
		c.Restart(node)
	}
	adm := kadm.NewClient(c.Client())
	c.Eventually(20*time.Second, "Metadata has the racks", func() error {
		brokers, err := adm.ListBrokers(t.Context())
		if err != nil || len(brokers) != 3 {
			return fmt.Errorf("%d nodes (%w)", len(brokers), err)
		}
		for _, b := range brokers {
			if b.Rack == nil || *b.Rack != rackOf(int(b.NodeID)) {
				return fmt.Errorf("node %d is not in its rack", b.NodeID)
			}
			if err := c.Ready(int(b.NodeID)); err != nil {
				return err
			}
		}
		return nil
	})
	return c
}

func leaderOf(c *harness.Cluster) (leader int) {
	c.Eventually(20*time.Second, "a leader", func() (err error) { leader, _, err = c.Leader("t-0"); return err })
	return leader
}

// TestNearestReplica: a consumer reads from the follower in its rack. It goes on when this follower is killed
// (rule R8), returns to it later, and stays in its rack when the leader is killed.
func TestNearestReplica(t *testing.T) {
	c := startInRacks(t)
	c.CreateTopic("t", 1)
	near := leaderOf(c)%3 + 1
	r, producer := new(consumer), c.Client()
	r.Client = c.Client(kgo.Rack(rackOf(near)), kgo.ConsumeTopics("t"), kgo.WithHooks(r),
		kgo.FetchMaxWait(200*time.Millisecond))
	servedBy := func(what string, node int) {
		t.Helper()
		took := c.Eventually(20*time.Second, what, func() error {
			r.pass(t, producer)
			if int(r.from.Load()) != node {
				return fmt.Errorf("node %d serves, not node %d", r.from.Load(), node)
			}
			return nil
		})
		t.Logf("%s: after %v", what, took)
	}
	servedBy("the follower serves", near)
	if n, err := harness.Metric(c.Node(near).Admin, "chronik_kafka_follower_fetch_bytes_total"); err != nil {
		t.Error(err)
	} else if n == 0 && leaderOf(c) != near {
		t.Error("the follower has counted no bytes")
	}

	c.Kill(near)
	began := time.Now()
	r.pass(t, producer)
	t.Logf("node %d serves %v after the follower's death", r.from.Load(), time.Since(began))
	c.Restart(near)
	servedBy("the follower serves again", near)

	c.Kill(leaderOf(c))
	if c.Node(near).Alive() {
		servedBy("the rack serves after the leader's death", near)
	}
	r.pass(t, producer)
}
