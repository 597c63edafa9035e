//go:build long

package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestWitnessesFollowTheUpgrade takes topics with two replicas from the last release without witnesses to this build,
// with all nodes stopped. After the witnesses have dropped files, the nodes go back to the last release.
func TestWitnessesFollowTheUpgrade(t *testing.T) {
	t.Parallel()
	older, newer := programOf(t, "0.9.0"), harness.Binary(t)
	c := harness.Start(t, harness.Options{Exe: older})
	before, after := newOperator(t, c, older), newOperator(t, c, newer)
	written := map[string]int{}
	large := func(n int) string { return value(n) + strings.Repeat(".", 1000) }
	write := func(topics ...string) {
		cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for _, topic := range topics {
			for range 20 {
				r := &kgo.Record{Topic: topic, Value: []byte(large(written[topic]))}
				testkit.NoErr(t, cl.ProduceSync(t.Context(), r).FirstErr())
				written[topic]++
			}
		}
	}
	swapAll := func(exe string) {
		swapStopped(c, exe, 1, 2, 3)
		after.awaitHealthy()
	}
	const settings = " --partitions 1 --replication-factor 2 --config segment.bytes=4096"
	before.await("", "topic create old"+settings)
	write("old")

	before.await("", "cluster upgrade hold")
	swapAll(newer)
	after.await("", "topic create held"+settings)
	write("old", "held")
	after.awaitVoters(2, "old", "held")
	if mentions(t, c, `"witness"`) {
		t.Error("the held cluster has stored a witness")
	}

	after.await("", "cluster upgrade finalize")
	after.awaitVoters(3, "old", "held")
	after.await("", "topic create new"+settings)
	write("old", "held", "new")
	after.awaitVoters(3, "new")
	eventually(t, "the witnesses have dropped files", func() error {
		for id := 1; id <= 3; id++ {
			var all api.Replicas
			testkit.NoErr(t, c.Get(id, "/v1/replicas", &all))
			for _, r := range all.Replicas {
				if r.Witness && r.SizeBytes > 10_000 {
					return fmt.Errorf("%+v", r)
				}
			}
		}
		return nil
	})

	prepareDowngrade(after, lastRelease())
	swapAll(programOf(t, lastRelease().version))
	write("old", "held", "new")
	for topic, end := range written {
		testkit.NoErr(t, c.CheckRecords(topic, 0, end, large))
	}
	checkNoQuarantine(t, c)
}

// awaitVoters waits until the first partition of each topic has so many voters, and no move.
func (o operator) awaitVoters(n int, topics ...string) {
	o.t.Helper()
	eventually(o.t, fmt.Sprint(n, " voters"), func() error {
		var all api.Cluster
		testkit.NoErr(o.t, o.c.Get(1, "/v1/cluster", &all))
		for _, topic := range topics {
			p := all.Topic(topic).Partitions[0]
			joins := slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool { return r.Joining })
			if len(p.Replicas) != n || joins || p.Move != nil {
				return fmt.Errorf("%+v", p)
			}
		}
		return nil
	})
	o.awaitHealthy()
}
