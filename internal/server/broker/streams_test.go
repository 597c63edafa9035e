//go:build integration

package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/finding"
)

func TestHealthNamesAStreamsGroupWithoutItsTopic(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		c.Start(1)
		c.serving(1)
		versions, none := kversion.Stable(), []kmsg.TaskIDs{}
		versions.SetMaxKeyVersion(int16(kmsg.StreamsGroupHeartbeat), 1)
		cl := c.client(1, kgo.MaxVersions(versions))
		join := kmsg.StreamsGroupHeartbeatRequest{
			Group: "counts", MemberID: "a", RebalanceTimeoutMillis: 60_000,
			ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
			Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
					{SourceTopics: []string{"words"}},
				},
			},
		}
		eventually(t, "the member joins", func() error {
			find := kmsg.FindCoordinatorRequest{CoordinatorKey: join.Group} // it creates the coordinators
			if _, err := find.RequestWith(t.Context(), cl); err != nil {
				return err
			}
			resp, err := join.RequestWith(t.Context(), cl.Broker(1))
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		})
		c.explains(finding.StreamsNotReady.Name, 0)
		if h := c.broker(1).Source().Health(t.Context()); !h.Healthy {
			t.Errorf("%+v", h)
		}
	})
}
