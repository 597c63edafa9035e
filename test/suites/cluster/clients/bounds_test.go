//go:build long

package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestNodesWithDifferentBounds: all nodes check a change against the same bound, and status names the other file.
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
	for node, want := range map[int]int16{1: kerr.InvalidConfig.Code, 2: kerr.InvalidConfig.Code} {
		if r := testkit.Must(req.RequestWith(t.Context(), cl.Broker(node))).Resources[0]; r.ErrorCode != want {
			t.Errorf("node %d answers %+v, want the code %d", node, r, want)
		}
	}

	var notes []string
	c.Eventually(time.Minute, "status has the note", func() error {
		var status api.Health
		if code := c.CLIJSON(&status, "status"); code != 0 {
			return fmt.Errorf("exit code %d: %+v", code, status.Problems)
		}
		notes = nil
		for _, p := range status.Problems {
			if p.Kind == finding.DifferentSettings.Name || p.ConsumerGroup == "jobs" {
				notes = append(notes, p.Kind+": "+p.Text)
			}
		}
		if len(notes) == 0 {
			return fmt.Errorf("%+v", status.Problems)
		}
		return nil
	})
	slices.Sort(notes)
	testkit.Golden(t, "notes", strings.Join(notes, "\n"))
}
