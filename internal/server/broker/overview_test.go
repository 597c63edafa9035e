package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

// TestOverview: the short form has the same verdict as /v1/health, also while a node is away, and the leaders and sizes
// of all nodes.
func TestOverview(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 5)
	same := func(healthy bool) api.Overview {
		t.Helper()
		var o api.Overview
		eventually(t, fmt.Sprintf("both verdicts are healthy: %v", healthy), func() error {
			h := c.b[1].Source().Health(t.Context())
			o = c.b[1].Source().Overview(t.Context())
			if o.Summary != h.Summary || len(o.Problems) != len(h.Problems) || o.Healthy != healthy {
				return fmt.Errorf("%+v, want %+v", o, h)
			}
			for i, n := range o.Nodes {
				if n.Leaders != h.Nodes[i].Leaders || n.Replicas != h.Nodes[i].Replicas || n.State != h.Nodes[i].State {
					return fmt.Errorf("%+v, want %+v", n, h.Nodes[i])
				}
			}
			return nil
		})
		return o
	}
	o := same(true)
	if o.Partitions != 1 || o.Topics != 1 || o.Backup != nil {
		t.Errorf("%+v", o)
	}
	if len(o.Nodes) != 3 || o.Nodes[2].Kafka == "" {
		t.Errorf("%+v", o)
	}
	var b briefly
	text, err := c.b[2].session().methods.Call(t.Context(), transport.PeerInfo{}, "admin.brief", nil)
	if err == nil {
		err = json.Unmarshal(text, &b)
	}
	if err != nil || len(b.State.Replicas.Replicas) > 0 || len(b.Ordinary) == 0 {
		t.Errorf("replicas without problems are sent in full: %s, %v", text, err)
	}

	c.stop(3)
	o = same(false)
	if h := c.b[1].Source().History(t.Context(), 0); h.Nodes[2].Error == "" || h.Nodes[1].Error != "" ||
		len(h.Times) != int(api.HistoryLength/api.HistoryStep) {
		t.Errorf("%+v", h.Nodes[2])
	}
	if o.Nodes[2].State != api.NodeUnreachable {
		t.Errorf("%+v", o.Nodes[2])
	}
}

// briefly is the begin of an answer to "admin.brief".
type briefly struct {
	State    api.State `json:"state"`
	Ordinary []uint64  `json:"ordinary"`
	Same     bool      `json:"same"`
}

// briefs counts the questions for the whole state of a node, and the answers that leave it out.
type briefs struct {
	transport.Handler
	whole, same *atomic.Int32
}

func (h briefs) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	answer, err := h.Handler.Call(ctx, from, method, req)
	var b briefly
	switch {
	case method != "admin.brief":
	case len(req) == 0:
		h.whole.Add(1)
	case json.Unmarshal(answer, &b) == nil && b.Same && len(b.Ordinary) == 0 && b.State.Replicas.Disk != nil:
		h.same.Add(1)
	}
	return answer, err
}

// TestVerdictIsReused: while nothing changes, a new overview needs no new verdict, and the other nodes send only their
// tags. Records change nothing. A new partition, or a node that stops, does.
func TestVerdictIsReused(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	var whole, same atomic.Int32 // for a new verdict, node 1 asks node 2 for its whole state
	c.net[2].Receive = func(h transport.Handler) transport.Handler { return briefs{h, &whole, &same} }
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 5)
	last := time.Time{}
	look := func() (o api.Overview) {
		t.Helper()
		eventually(t, "a new overview", func() error {
			if o = c.b[1].Source().Overview(t.Context()); !o.Time.After(last) {
				return errors.New("the last one")
			}
			return nil
		})
		last = o.Time
		return o
	}
	settled := func() {
		t.Helper()
		eventually(t, "the verdict stays", func() error {
			before := whole.Load()
			if o := look(); !o.Healthy || whole.Load() != before {
				return fmt.Errorf("a new one: %+v", o)
			}
			return nil
		})
	}
	look()
	settled()
	// new producer ids would change the metadata
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.cfg[1].Kafka.Listen), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("one more")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	wholeBefore, sameBefore := whole.Load(), same.Load()
	look()
	if whole.Load() != wholeBefore || same.Load() == sameBefore {
		t.Errorf("after records, node 2 was asked for its whole state: %d and %d", whole.Load(), same.Load())
	}
	c.submit(&metadata.CreateTopics{
		Topics: []metadata.NewTopic{{Name: "new", ID: metadata.TopicID{9}, Partitions: 1, ReplicationFactor: 3}},
	})
	eventually(t, "the new topic is counted", func() error {
		if o := look(); o.Topics != 2 {
			return fmt.Errorf("%+v", o)
		}
		return nil
	})
	settled()
	c.stop(3)
	eventually(t, "node 3 is missed", func() error {
		if o := look(); o.Healthy || o.Nodes[2].State != api.NodeUnreachable {
			return fmt.Errorf("%+v", o)
		}
		return nil
	})
}
