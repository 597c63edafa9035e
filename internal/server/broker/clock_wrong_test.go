//go:build integration

package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
)

// withClocks runs a test in which node 3 leads the topic t, which keeps its records for an hour, and the shard of the
// group g. That group has committed an offset.
func withClocks(t *testing.T, test func(*testing.T, *clocks, *kgo.Client)) {
	t.Helper()
	inVirtualTime(t, 3, func(t *testing.T, nodes *trio) {
		c := &clocks{trio: nodes, groups: map[string]ident.RaftGroupID{}}
		for i := 1; i <= 3; i++ {
			c.Node(i).Wall = c.date[i].now
			inproc.SetClusterValue(c.config(i), "cluster.balance_leaders", false)
		}
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.create("t", map[string]string{"retention.ms": "3600000", "message.timestamp.type": "LogAppendTime"})
		cl := c.client(2, kgo.DefaultProduceTopic("t"))
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "t", At: 1, LeaderEpoch: -1})
		adm := kadm.NewClient(cl)
		eventually(t, "a commit", func() error { return adm.CommitAllOffsets(t.Context(), "g", offsets) })
		for _, shard := range c.parts(2).meta.Image().Coordinators {
			c.groups[shard.Name()] = shard.RaftGroup
		}
		c.lead(3)
		test(t, c, cl)
	})
}

// startsAt waits for a round of retention, and compares the log start of t.
func (c *clocks) startsAt(want int64, when string) {
	c.t.Helper()
	time.Sleep(time.Minute)
	if got := c.partition(2, "t").LogStartOffset(); got != want {
		c.t.Errorf("%s: the log starts at %d, want %d", when, got, want)
	}
}

func (c *clocks) blames(node int32) {
	c.t.Helper()
	problems := slices.DeleteFunc(c.parts(2).observe.Health(c.t.Context()).Problems,
		func(p api.Problem) bool { return p.Kind != "clock" })
	if len(problems) != 1 || !slices.Contains(problems[0].Nodes, node) {
		c.t.Fatalf("the problems %+v do not blame node %d", problems, node)
	}
	testkit.Golden(c.t, "problem", problems[0].Text)
}

func TestOneClockAheadRemovesNothing(t *testing.T) {
	withClocks(t, func(t *testing.T, c *clocks, cl *kgo.Client) {
		testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr())
		c.date[3].step(30 * day)
		c.parts(3).upkeep.ApplyRetention(c.t.Context())
		c.startsAt(0, "after the jump")
		c.blames(3)
		time.Sleep(10 * time.Minute)
		if o, _ := testkit.Must(kadm.NewClient(cl).FetchOffsets(t.Context(), "g")).Lookup("t", 0); o.At != 1 {
			t.Errorf("the committed offset is %d", o.At)
		}
		c.Crash(1)
		c.startsAt(0, "while a node is down")
		c.date[2].step(2 * time.Hour)
		c.startsAt(1, "when a majority has reached the end")
	})
}

func TestOneClockBehindStampsNoOldRecords(t *testing.T) {
	withClocks(t, func(t *testing.T, c *clocks, cl *kgo.Client) {
		c.date[3].step(-30 * day)
		testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr())
		c.lead(1)
		c.startsAt(0, "with the next leader")
		c.blames(3)
	})
}
