//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/client/adminapi"
	"chronik/internal/coordinator/group"
	"chronik/internal/raft/transport"
)

// TestOverview: the short form has the same verdict as /v1/health, also while a node is away, and the leaders and sizes
// of all nodes.
func TestOverview(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 5)
		same := func(healthy bool) api.Overview {
			t.Helper()
			var o api.Overview
			eventually(t, fmt.Sprintf("both verdicts are healthy: %v", healthy), func() error {
				h := c.broker(1).Source().Health(t.Context())
				o = c.broker(1).Source().Overview(t.Context()).Overview
				if o.Summary != h.Summary || len(o.Problems) != len(h.Problems) || o.Healthy != healthy {
					return fmt.Errorf("%+v, want %+v", o, h)
				}
				for i, n := range o.Nodes {
					if n.Leaders != h.Nodes[i].Leaders || n.Replicas != h.Nodes[i].Replicas ||
						n.State != h.Nodes[i].State {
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

		c.Stop(3)
		o = same(false)
		if h := c.history(1); h.Nodes[2].Error == "" || h.Nodes[1].Error != "" ||
			len(h.Times) != int(api.HistoryLength/api.HistoryStep) {
			t.Errorf("%+v", h.Nodes[2])
		}
		if o.Nodes[2].State != api.NodeUnreachable {
			t.Errorf("%+v", o.Nodes[2])
		}
	})
}

// TestHealth: a node gives a verdict about the whole cluster. It asks the others over the connections between the
// nodes. A node whose raft.listen is not the address in cluster.peers names that error, and does not advise to
// recover.
func TestHealth(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		verdict := func(want string) {
			t.Helper()
			eventually(t, "the verdict "+want, func() error {
				h := c.broker(1).Source().Health(t.Context())
				if want == "" != h.Healthy || !strings.Contains(fmt.Sprint(h.Problems), want) {
					return fmt.Errorf("%+v", h)
				}
				return nil
			})
		}
		c.Start(1)
		verdict(finding.NodeStarting.Name)
		c.Start(2, 3)
		c.serving(1, 2, 3)
		verdict("")
		if h := c.broker(1).Source().Health(t.Context()); len(h.Nodes) != 3 || h.Nodes[2].Version != "test" ||
			h.Nodes[2].Disk == nil || h.Nodes[2].Replicas != 1 {
			t.Errorf("%+v", h.Nodes)
		}
		c.Stop(3)
		verdict(finding.NodeDown.Name)
		right := c.RaftAddr(3)
		c.config(3).Raft.Listen = c.Host(3) + ":9193"
		c.Start(3)
		eventually(t, "node 3 names the wrong address", func() error {
			err := c.broker(3).Source().Ready()
			want := fmt.Sprintf("nodes [1 2] answer, but cannot connect to this node at %s, its address in "+
				"cluster.peers; raft.listen is %s", right, c.RaftAddr(3))
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "recover") {
				return fmt.Errorf("%w, want %s", err, want)
			}
			return nil
		})
	})
}

// TestReplicaBeforeItServes: a replica that was opened, and that clients cannot use yet, is shown with its records and
// size.
func TestReplicaBeforeItServes(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		c.Start(1)
		c.serving(1)
		c.produce(0, 3)
		c.records(1, 3)
		s := c.parts(1)
		group := s.meta.Image().TopicPartition("t", 0).RaftGroup
		s.served.Forget(group, s.host.Replica(group).ID())
		rows := c.broker(1).Source().Replicas().Replicas
		i := slices.IndexFunc(rows, func(r api.Replica) bool { return r.Topic == "t" })
		if i < 0 || rows[i].State != "running" || rows[i].HighWatermark != 3 || rows[i].SizeBytes == 0 {
			t.Errorf("%+v", rows)
		}
	})
}

// TestFetchWithoutWait: the time for which a consumer waits for new records is not in the latency of the history.
func TestFetchWithoutWait(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		c.Start(1)
		c.serving(1)
		c.produce(0, 1)
		cl := c.client(1, kgo.ConsumeTopics("t"))
		read := func() {
			for cl.PollFetches(t.Context()).NumRecords() == 0 {
			}
		}
		read()
		const pause = time.Second
		next := 1
		eventually(t, "a fetch that waited is in the history", func() error { // it begins with the second step
			produced := make(chan struct{})
			time.AfterFunc(pause, func() {
				defer close(produced)
				c.produce(next, 1)
			})
			read()
			<-produced
			next++
			longest := slices.Max(c.history(1).Nodes[0].Series["fetch_p99_ms"])
			if longest >= 500 {
				t.Fatalf("a fetch took %v ms, of which it waited %v", longest, pause)
			}
			if longest < 0 {
				return errors.New("not yet")
			}
			return nil
		})
	})
}

// quartet is four nodes with eight shards of consumer groups. Each partition of topic t has ten records and three
// replicas.
type quartet struct {
	*trio
	adm *kadm.Client
}

// The first records of odd partitions are removed. All groups have committed offset 2 in each partition.
const (
	lagPartitions = 8
	removedTo     = 7
	committedAt   = 2
)

func (c *quartet) begin(groups ...string) {
	c.t.Helper()
	for i := 1; i <= 4; i++ {
		c.config(i).Group.Partitions = 8
	}
	c.Start(1, 2, 3, 4)
	c.serving(1, 2, 3, 4)
	c.adm = kadm.NewClient(c.client(1))
	if _, err := c.adm.CreateTopic(c.t.Context(), lagPartitions, 3, nil, "t"); err != nil {
		c.t.Fatal(err)
	}
	c.fill(lagPartitions)
	starts, commits := kadm.Offsets{}, kadm.Offsets{}
	for p := range int32(lagPartitions) {
		commits.AddOffset("t", p, committedAt, -1)
		if p%2 == 1 {
			starts.AddOffset("t", p, removedTo, -1)
		}
	}
	// a leadership may change meanwhile, and kadm does not repeat this
	eventually(c.t, "records are removed", func() error {
		_, err := c.adm.DeleteRecords(c.t.Context(), starts)
		return err
	})
	for _, g := range groups {
		if err := c.adm.CommitAllOffsets(c.t.Context(), g, commits); err != nil {
			c.t.Fatal(err)
		}
	}
}

// lags returns the lags that the nodes have, after each has asked the others.
func (c *quartet) lags() map[group.CommittedOffset][]int64 {
	all := map[group.CommittedOffset][]int64{}
	for _, b := range c.brokers() {
		s := partsOf(b)
		s.lag.Update(c.t.Context())
		for o, lag := range s.lag.Offsets() {
			all[o] = append(all[o], lag)
		}
	}
	return all
}

// TestLagWhereverTheCoordinatorIs: with more nodes than replicas, each committed offset has its lag, at one node. The
// overview and the description of the group agree with it. Removed records do not count.
func TestLagWhereverTheCoordinatorIs(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, nodes *trio) {
		c := &quartet{trio: nodes}
		var groups []string
		for i := range 12 {
			groups = append(groups, fmt.Sprint("group", i))
		}
		c.begin(groups...)
		eventually(t, "the lag of each committed offset", func() error {
			all := c.lags()
			for _, g := range groups {
				for p := range int32(lagPartitions) {
					want := int64(10 - committedAt)
					if p%2 == 1 {
						want = 10 - removedTo
					}
					got := all[group.CommittedOffset{Group: g, Topic: "t", Partition: p, Offset: committedAt}]
					if !slices.Equal(got, []int64{want}) {
						return fmt.Errorf("%s, partition %d: %v, want %d", g, p, got, want)
					}
				}
			}
			return nil
		})
		sum := int64(lagPartitions / 2 * (10 - committedAt + 10 - removedTo))
		eventually(t, "the overview has all groups", func() error {
			var o api.Overview
			c.must(3, "GET", "/v1/overview", &o)
			if len(o.Lag) != len(groups) ||
				slices.ContainsFunc(o.Lag, func(l api.GroupLag) bool { return l.Lag != sum }) {
				return fmt.Errorf("%+v, want a lag of %d for each group", o.Lag, sum)
			}
			return nil
		})
		for _, g := range groups {
			var d adminapi.GroupDetail
			c.must(2, "GET", "/v1/groups/describe?group="+url.QueryEscape(g), &d)
			if d.Lag != sum {
				t.Errorf("%s: described with lag %d, want %d", g, d.Lag, sum)
			}
		}
	})
}

// answering changes a node's answers about the offsets of partitions.
type answering struct {
	transport.Handler
	how *atomic.Pointer[func(context.Context) error] // nil: the right answer
}

func (h answering) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if fail := h.how.Load(); method == "partition.spans" && fail != nil {
		return nil, (*fail)(ctx)
	}
	return h.Handler.Call(ctx, from, method, req)
}

// TestLeadersThatDoNotAnswer: without an answer, the last known offsets stay. The connection stays, too, if a node does
// not know the question.
func TestLeadersThatDoNotAnswer(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, nodes *trio) {
		c := &quartet{trio: nodes}
		var how atomic.Pointer[func(context.Context) error]
		for i := 1; i <= 4; i++ {
			c.Node(i).Net.Receive = func(h transport.Handler) transport.Handler { return answering{h, &how} }
		}
		unknown := func(context.Context) error {
			return transport.ErrUnknownMethod
		}
		silent := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		how.Store(&unknown)
		c.begin("g")
		var s *parts
		eventually(t, "a coordinator", func() error {
			for _, b := range c.brokers() {
				for _, co := range partsOf(b).served.coordinators.All() {
					if co.Ready() && co.Stats().Offsets > 0 {
						s = partsOf(b)
						return nil
					}
				}
			}
			return errors.New("none")
		})
		known := func() (n int) {
			for range s.lag.Offsets() {
				n++
			}
			return n
		}
		s.lag.Update(t.Context())
		if n := known(); n == 0 || n == lagPartitions {
			t.Errorf("%d of %d lags are known without an answer", n, lagPartitions)
		}
		how.Store(nil)
		eventually(t, "all lags", func() error {
			s.lag.Update(t.Context())
			if known() < lagPartitions {
				return fmt.Errorf("%d", known())
			}
			return nil
		})
		for _, fail := range []func(context.Context) error{unknown, silent} {
			how.Store(&fail)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			s.lag.Update(ctx)
			cancel()
			if n := known(); n != lagPartitions {
				t.Errorf("%d lags are left, want %d", n, lagPartitions)
			}
		}
		for i := ident.NodeID(1); i <= 4; i++ {
			if i != s.id && !s.tr.Connected(i) {
				t.Errorf("the connection with node %d has ended", i)
			}
		}
	})
}

func (c *trio) history(node int) (h api.History) {
	c.t.Helper()
	c.must(node, http.MethodGet, "/v1/history", &h)
	return h
}
