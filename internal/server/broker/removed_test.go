//go:build integration

package broker

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// TestRemovedRecordsOfAStoppedGroup: the coordinator lacks replicas of some partitions. A single offset may be a marker,
// and a group without an offset has lost nothing.
func TestRemovedRecordsOfAStoppedGroup(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, nodes *trio) {
		c := &quartet{trio: nodes}
		c.begin("stopped")
		marker := kadm.OffsetsList{{Topic: "t", Partition: 1, At: removedTo - 1, LeaderEpoch: -1}}
		testkit.NoErr(t, c.adm.CommitAllOffsets(t.Context(), "steady", marker.Offsets()))
		eventually(t, "the removed records", func() error {
			c.lags()
			c.lags()
			var stopped, intact adminapi.GroupDetail
			c.must(2, "GET", "/v1/groups/describe?group=stopped", &stopped)
			c.must(2, "GET", "/v1/groups/describe?group=steady", &intact)
			if intact.Events == nil || len(intact.Events.Removed) > 0 {
				return fmt.Errorf("the steady group has %+v", intact.Events)
			}
			const want = lagPartitions / 2 * (removedTo - committedAt)
			if e := stopped.Events; e == nil || len(e.Removed) != 1 || e.Removed[0].Records != want {
				return fmt.Errorf("the stopped group has %+v", e)
			}
			return nil
		})
	})
}
