//go:build integration

package integration

import (
	"net/http"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// A Streams group gets its offsets in a clone. Its member prevents a restore under the old name.
func TestOffsetsOfAStreamsGroup(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		s.write("orders", 0, 10)
		s.commit("app", "orders", 7)
		at := s.recoveryPoint()
		heartbeat := func(req *kmsg.StreamsGroupHeartbeatRequest) {
			req.Group, req.MemberID = "app", "a"
			resp, err := s.Request(1, req)
			testkit.NoErr(s.t, err)
			testkit.NoErr(s.t, kerr.ErrorForCode(resp.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode))
		}
		heartbeat(&kmsg.StreamsGroupHeartbeatRequest{
			RebalanceTimeoutMillis: 60_000, ProcessID: new("p"),
			ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
			Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
					{SubtopologyID: "0", SourceTopics: []string{"orders"}},
				},
			},
		})
		if got := s.copy("orders/clone?as=test&wait=true"); !slices.Equal(got.Groups, []string{"app"}) {
			s.t.Fatalf("%+v", got)
		}
		s.expectOffsets("app", "test", 7)

		s.delete("orders")
		s.refuses("orders/restore?at="+at, http.StatusConflict)
		heartbeat(&kmsg.StreamsGroupHeartbeatRequest{MemberEpoch: -1})
		s.copy("orders/restore?wait=true&at=" + at)
		s.expectOffsets("app", "orders", 7)
	})
}
