//go:build long

package clients

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestNodesWithDifferentBounds: each node checks a change against its own bounds, and status names what follows.
func TestNodesWithDifferentBounds(t *testing.T) {
	const bound = "group.share.max.record.lock.duration.ms"
	c := harness.Start(t, harness.Options{SetFor: func(id int) []string {
		return map[int][]string{1: {bound + "=600000"}}[id]
	}})
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.record.lock.duration.ms", Value: new("600000")},
		},
	}}
	cl := c.Client()
	for node, want := range map[int]int16{1: 0, 2: kerr.InvalidConfig.Code} {
		if r := testkit.Must(req.RequestWith(t.Context(), cl.Broker(node))).Resources[0]; r.ErrorCode != want {
			t.Errorf("node %d answers %+v, want the code %d", node, r, want)
		}
	}
	c.Eventually(time.Minute, "status has both notes", func() error {
		out, err := c.CLI("status")
		out = strings.Join(strings.Fields(out), " ")
		for _, note := range []string{
			bound + ` is "60000" on nodes 2, 3, and "600000" on node 1`,
			`group "jobs": a bound applies in place of its value: share.record.lock.duration.ms: 600000 is more than 60000`,
		} {
			if !strings.Contains(out, note) {
				return fmt.Errorf("%q is not in %s", note, out)
			}
		}
		return err
	})
}
