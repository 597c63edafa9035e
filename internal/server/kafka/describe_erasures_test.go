package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

func init() {
	on(func(int16) kmsg.Request {
		return &kafkaext.DescribeErasuresRequest{Topics: []string{"orders"}}
	}, func(t *testing.T, _ int16, resp *kafkaext.DescribeErasuresResponse) {
		if len(resp.Erasures) > 0 {
			t.Errorf("a new cluster has the erasures %q", resp.Erasures)
		}
	})
	requirements = append(requirements, tested{key: kafkaext.DescribeErasures})
}

func TestErasuresNeedReadOnTheirTopic(t *testing.T) {
	f := newFakeCluster(t)
	prepare(t, f)
	f.apply(&metadata.SetClusterVersion{Version: feature.Latest, Nodes: f.Image().Nodes()})
	f.secure(metadata.ACLOn)
	f.apply(&metadata.StartErasure{Erasure: &metadata.Erasure{
		ID: "e1", Token: 1, Secret: []byte("secret"), Keys: make([]byte, metadata.FingerprintBytes),
		Topics: []metadata.ErasedTopic{
			{ID: f.Image().Topic("orders").ID, Name: "orders"}, {ID: metadata.TopicID{9}, Name: "hidden"},
		},
	}})
	want := func(erasures int, known ...string) {
		t.Helper()
		req := &kafkaext.DescribeErasuresRequest{Topics: []string{"orders", "hidden"}, Known: known}
		got := as[*kafkaext.DescribeErasuresResponse](t, handlerOver(f, Options{}), userClient, req).Erasures
		if len(got) != erasures || (erasures > 0 && strings.Contains(string(got[0]), "hidden")) {
			t.Errorf("got %q, want %d erasures of orders", got, erasures)
		}
	}

	want(0)
	f.apply(&metadata.AlterACLs{Create: []acl.ACL{readACL(userClient.User, "orders")}})
	want(1)
	want(0, "e1")
}
