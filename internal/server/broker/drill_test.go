package broker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/objstore/restore"
)

// TestDrillBesideItsOriginal makes a new cluster from a copy of a disk, and starts it while the old cluster runs. It
// neither names nor dials a node of the old one, and reports the missing nodes.
func TestDrillBesideItsOriginal(t *testing.T) {
	t.Parallel()
	original, drill := newTrio(t), newTrio(t)
	original.start(1, 2, 3)
	original.produce(0, 1)
	original.serving(1, 2, 3)
	eventually(t, "node 1 knows all nodes", func() error {
		if known := original.b[1].Source().Cluster().Nodes; len(known) < 3 {
			return fmt.Errorf("%+v", known)
		}
		return nil
	})
	original.stop(1)
	drill.fs[1] = original.disk(1)
	if _, err := restore.Recover(t.Context(), restore.Options{FS: drill.fs[1], Dir: "/data"}); err != nil {
		t.Fatal(err)
	}
	drill.start(1)
	drill.serving(1)

	md, err := kadm.NewClient(client(t, drill.cfg[1])).BrokerMetadata(t.Context())
	if err != nil || len(md.Brokers) != 1 {
		t.Errorf("Metadata: %+v, %v", md.Brokers, err)
	}
	src := drill.b[1].Source()
	shown, err := json.Marshal([]any{src.Cluster(), src.Overview(t.Context()), drill.b[1].image().Brokers()})
	if err != nil {
		t.Fatal(err)
	}
	for _, cfg := range original.cfg[1:4] {
		for _, addr := range []string{cfg.Kafka.Listen, cfg.Raft.Listen, cfg.Admin.Listen} {
			if strings.Contains(string(shown), `"`+addr+`"`) {
				t.Errorf("the drill names %s of the old node %d", addr, cfg.Node.ID)
			}
		}
	}
	drill.awaits(2, 3)
	drill.start(2) // its address is in the settings of node 1, and the old one has not replaced it
	drill.serving(2)
	drill.awaits(3)
	if n := drill.logged.of("refused by a peer"); n > 0 {
		t.Errorf("the drill has dialed the old cluster %d times", n)
	}

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
		"http://"+original.cfg[2].Admin.Listen+"/v1/snapshots", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Chronik-Cluster", md.Cluster)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("the old cluster answers a request for the drill with %s", resp.Status)
	}
}

// awaits checks that node 1 reports these nodes as not joined, and none as down.
func (c *trio) awaits(nodes ...int32) {
	c.t.Helper()
	problems := c.b[1].Source().Health(c.t.Context()).Problems
	waits := func(p api.Problem) bool { return p.Kind == "not_joined" && slices.Equal(p.Nodes, nodes) }
	misleads := func(p api.Problem) bool { return p.Kind == "node_down" || p.Kind == "admin_address" }
	if !slices.ContainsFunc(problems, waits) || slices.ContainsFunc(problems, misleads) {
		c.t.Errorf("nodes %v have not joined: %+v", nodes, problems)
	}
}
