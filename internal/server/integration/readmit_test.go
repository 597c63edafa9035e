//go:build integration

package integration

import (
	"errors"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

func TestDecommissionedNodeJoinsOnlyWhenReadmitted(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		c := r.Cluster("site", 4, nil)
		hasNode4 := func() bool { return len(testnode.Broker(c, 1).Source().Cluster().Nodes) == 4 }
		readmit := func(query string) bool {
			var got api.ReadmittedNode
			testkit.NoErr(r.T, c.Post(1, "/v1/cluster/nodes/4/readmit"+query, &got))
			return got.Changed
		}
		testkit.NoErr(r.T, c.Post(1, "/v1/cluster/nodes/4/remove", nil))
		if c.Wait(r.T.Context(), 4) == nil {
			r.T.Fatal("node 4 has ended without an error")
		}

		c.Node(4).Disk = vfs.NewCrashableMem()
		c.Start(4)
		if !readmit("?dry_run=true") {
			r.T.Error("the dry run finds nothing to change")
		}
		time.Sleep(time.Minute)
		if hasNode4() || !strings.Contains(r.Logs(), "was decommissioned; to add it again") {
			r.T.Fatal("node 4 has joined, or does not say why it waits")
		}

		if first, second := readmit(""), readmit(""); !first || second {
			r.T.Errorf("the first request has changed something: %v, the second: %v", first, second)
		}
		r.Eventually(time.Minute, "node 4 joins", func() error {
			if !hasNode4() {
				return errors.New("not yet")
			}
			return nil
		})
	})
}
