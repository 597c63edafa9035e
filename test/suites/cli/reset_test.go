//go:build long

package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// The rate makes the backfill outlast the node's other steps.
func TestResetWaitsForTheBackfill(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Faults: true, Set: []string{"snapshot.max_bytes_per_second=1MiB"}})
	c.CreateTopic("orders", 1)
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	for i := range uint64(12) {
		testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.SliceRecord(testkit.Noise(i, 512<<10))).FirstErr())
	}

	c.Kill(3)
	c.Wipe(3)
	c.Must("dev", "reset", "--data-dir", c.Dir)
	var h api.Health
	testkit.NoErr(t, c.Get(3, "/v1/health", &h))
	if h.Redundancy.IncompletePartitions > 0 || !strings.Contains(c.NodeLog(3), "backfilled replica") {
		t.Errorf("reset has not waited for a backfill: %+v", h.Redundancy)
	}
}
