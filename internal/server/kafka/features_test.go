package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFeatureLevels(t *testing.T) {
	h := handlerOver(newFakeCluster(t), Options{})
	req := &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "a", ClientSoftwareVersion: "1"}
	levels := map[string]int16{}
	for _, f := range roundTrip[*kmsg.ApiVersionsResponse](t, h, req).FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}

	const want = "map[group.version:1 metadata.version:33 share.version:2 streams.version:1 transaction.version:2]"
	if got := fmt.Sprint(levels); got != want {
		t.Errorf("the levels are %s, want %s", got, want)
	}
}
