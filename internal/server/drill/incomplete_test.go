//go:build integration

package drill_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/test/lib/harness/testnode"
)

// noBackfills sends no missing segments.
type noBackfills struct{ transport.Handler }

func (h noBackfills) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if method == snapshot.MethodApplied {
		return nil, errors.New("the test holds the backfill back")
	}
	return h.Handler.Call(ctx, from, method, req)
}

// leaveIncomplete wipes the nodes 1 and 2, and stops node 3 before they have backfilled anything.
func (s *site) leaveIncomplete() {
	s.gate.noReads.Store(true)
	for node := 1; node <= 3; node++ {
		s.c.Stop(node)
		s.c.Node(node).Net.Receive = func(h transport.Handler) transport.Handler { return noBackfills{h} }
		s.c.Start(node)
		s.c.AwaitReady()
	}

	for node := 1; node <= 2; node++ {
		s.c.Stop(node)
		s.c.Node(node).Disk = vfs.NewCrashableMem()
		s.c.Start(node)
		s.Eventually(time.Minute, "the node votes", func() error {
			h := testnode.Broker(s.c, 3).Source().Health(s.T.Context())
			backfills := func(n api.NodeHealth) bool { return int(n.Node) == node && n.Backfill != nil }
			if h.Redundancy == nil || !h.Redundancy.AllVote || !slices.ContainsFunc(h.Nodes, backfills) {
				return fmt.Errorf("%+v", h.Problems)
			}
			return nil
		})
	}

	s.c.Stop(3)
	s.Eventually(time.Minute, "an incomplete replica leads", func() error {
		if leader, err := s.c.Leader("orders", 0); err != nil || (leader != 1 && leader != 2) {
			return errors.Join(err, fmt.Errorf("node %d leads", leader))
		}
		return nil
	})
}

// The backup is the only copy online. The drill waits half a minute for the records of the cluster.
func TestLongIncompleteLeader(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newSiteOf(t, 3, map[string]string{"snapshot.backfill_above_bytes": "1KiB"})
	s.do("", "topic create orders -p 1")
	const records = 2000
	var lines strings.Builder
	for n := range records {
		fmt.Fprintln(&lines, n)
	}
	s.do(lines.String(), "produce orders")
	s.backUp()

	dryRun := "topic delete orders --dry-run --bootstrap " + s.c.Addr(1)
	_, _, sizes := run(t.Context(), "", dryRun)
	s.leaveIncomplete()
	_, _, got := run(t.Context(), "", dryRun)
	warning, sameSizes := strings.CutSuffix(got, sizes)
	if !sameSizes {
		t.Errorf("the dry run shows\n%swant\n%s", got, sizes)
	}
	testkit.Golden(t, "the warning of a dry run", warning)

	var r result
	report, _ := s.drill("--json", 1)
	s.must(json.Unmarshal([]byte(report), &r))
	if !strings.Contains(report, `"passed": false`) {
		t.Fatal(report)
	}
	if r.BackupFault != "" || r.Topics[0].Records != records || r.Topics[0].Compared != 0 {
		t.Errorf("the fault of the backup is %q, and the topic %+v", r.BackupFault, r.Topics[0])
	}
	if d := s.drills(); !d.LastFailed.IsZero() {
		t.Errorf("the nodes distrust the backup: %+v", d)
	}
}
