package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// olderCluster has a node 2 that knows the entries up to a generation.
type olderCluster struct {
	*fakeCluster
	known int
}

func (c olderCluster) Applies(node ident.NodeID, entries int) bool {
	return node != 2 || entries <= c.known
}

func TestFeaturesFollowTheOldestNode(t *testing.T) {
	for known, want := range map[int]string{
		metadata.GroupEntries - 1: "map[metadata.version:33]",
		metadata.QueueEntries - 1: "map[group.version:1 metadata.version:33 share.version:1]",
		metadata.QueueEntries:     "map[group.version:1 metadata.version:33 share.version:2 streams.version:1]",
	} {
		h := NewHandler(Options{Cluster: olderCluster{newFakeCluster(t), known}})
		req := &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "a", ClientSoftwareVersion: "1"}
		levels := map[string]int16{}
		for _, f := range roundTrip[*kmsg.ApiVersionsResponse](t, h, req).FinalizedFeatures {
			levels[f.Name] = f.MaxVersionLevel
		}
		if got := fmt.Sprint(levels); got != want {
			t.Errorf("with generation %d, the levels are %s, want %s", known, got, want)
		}
	}
}
