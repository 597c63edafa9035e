package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/security/acl"
)

func init() {
	on(func(int16) kmsg.Request { return kmsg.NewPtrListConfigResourcesRequest() },
		func(t *testing.T, v int16, resp *kmsg.ListConfigResourcesResponse) {
			wantCode(t, "resources", resp.ErrorCode, nil)
			if want := []int{0, 7}[v]; len(resp.ConfigResources) != want { // a topic, and 3 nodes with a log each
				t.Errorf("%d resources, want %d: %+v", len(resp.ConfigResources), want, resp)
			}
		})
	requirements = append(requirements, tested{
		key:   kmsg.ListConfigResources,
		min:   1,
		needs: []need{needOf(noCluster, acl.DescribeConfigs, acl.Cluster), needOf(nil, acl.Describe, acl.Topic)},
	})
}
