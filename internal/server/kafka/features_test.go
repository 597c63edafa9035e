package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

func TestFeaturesFollowTheOldestNode(t *testing.T) {
	for known, want := range map[feature.Feature]string{
		feature.NextGenGroups - 1: "map[metadata.version:33]",
		feature.DeadLetters - 1:   "map[group.version:1 metadata.version:33 share.version:1]",
		feature.DeadLetters:       "map[group.version:1 metadata.version:33 share.version:2 streams.version:1]",
	} {
		f := newFakeCluster(t)
		f.older = map[ident.NodeID]feature.Version{2: known.Since()}
		h := handlerOver(f, Options{})
		req := &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "a", ClientSoftwareVersion: "1"}
		levels := map[string]int16{}
		for _, f := range roundTrip[*kmsg.ApiVersionsResponse](t, h, req).FinalizedFeatures {
			levels[f.Name] = f.MaxVersionLevel
		}
		if got := fmt.Sprint(levels); got != want {
			t.Errorf("with cluster version %d, the levels are %s, want %s", known, got, want)
		}
	}
}
