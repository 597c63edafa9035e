package operate

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/client/adminapi"
)

// AddEvents adds the recent past of a group, and the clients that hold it up. It adds nothing if the coordinator does
// not answer or has an older release.
func (c *Cluster) AddEvents(ctx context.Context, g *adminapi.GroupDetail) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	req := &kmsg.DescribeGroupsRequest{Groups: []string{g.Group}}
	resp, err := req.RequestWith(ctx, c.client.Broker(int(g.Coordinator))) // a merged response would lack the tag
	if err != nil {
		return
	}
	resp.UnknownTags.Each(func(tag uint32, detail []byte) {
		var report api.GroupReport
		if tag == api.DetailTag && codec.UnmarshalJSON(detail, &report) == nil {
			g.Events, g.GroupHoldups = &report.GroupEvents, report.GroupHoldups
		}
	})
}
