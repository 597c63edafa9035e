package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// TestCheckpointsOnAllNodes: one request takes the checkpoints of all nodes. It names a node that is away.
func TestCheckpointsOnAllNodes(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 5)
	for i := 1; i <= 3; i++ {
		c.records(i, 5)
	}
	take := func() (got api.TakenCheckpoints, nodes []int32) {
		c.must(1, http.MethodPost, "/v1/snapshots?nodes=all&topic=t", &got)
		for _, s := range got.Checkpoints {
			if s.RaftGroup != "t-0" || s.Index == 0 || s.Error != "" {
				t.Errorf("%+v", s)
			}
			nodes = append(nodes, s.Node)
		}
		return got, nodes
	}
	if got, nodes := take(); !slices.Equal(nodes, []int32{1, 2, 3}) || len(got.Failed) > 0 {
		t.Errorf("%+v", got)
	}
	for i := 1; i <= 3; i++ {
		if !slices.ContainsFunc(c.b[i].Source().Checkpoints(), func(s api.Checkpoint) bool {
			return s.RaftGroup == "t-0" && s.Index > 0
		}) {
			t.Errorf("node %d has no snapshot", i)
		}
	}
	if code, text := c.ask(1, http.MethodPost, "/v1/snapshots?nodes=all&topic=none", nil); code != http.StatusNotFound {
		t.Errorf("a topic that does not exist: %d %s", code, text)
	}
	c.stop(3)
	eventually(t, "node 3 is away", func() error {
		if c.b[1].session().tr.Connected(3) {
			return errors.New("not yet")
		}
		return nil
	})
	if got, nodes := take(); !slices.Equal(nodes, []int32{1, 2}) || len(got.Failed) != 1 || got.Failed[0].Node != 3 ||
		got.Failed[0].Error == "" {
		t.Errorf("without node 3: %+v", got)
	}
}

// TestOldReleaseIsRecognized: a node of an older release does not know a method.
func TestOldReleaseIsRecognized(t *testing.T) {
	t.Parallel()
	s, _ := underFakeLeader(t, func(_ *fakePeer, _ context.Context, method string) ([]byte, error) {
		return nil, fmt.Errorf("%w %q", transport.ErrUnknownMethod, method)
	})
	eventually(t, "the error", func() error { // the connection may be new
		method := peers.Method[[]byte, []byte]{Name: "new", Timeout: time.Second}
		if _, err := method.Ask(t.Context(), s.self, 9, nil); !errors.Is(err, peers.ErrOldRelease) {
			return fmt.Errorf("%w, want %w", err, peers.ErrOldRelease)
		}
		return nil
	})
}
