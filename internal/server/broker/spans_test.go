package broker

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/group"
	"chronik/internal/raft/transport"
	"chronik/internal/server/operate"
)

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
		c.cfg[i].Group.Partitions = 8
	}
	c.start(1, 2, 3, 4)
	c.serving(1, 2, 3, 4)
	c.adm = kadm.NewClient(client(c.t, c.cfg[1]))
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
	for _, b := range c.b[1:5] {
		s := b.session()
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
	t.Parallel()
	c := &quartet{trio: newNodes(t, 4)}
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
		var d operate.GroupDetail
		c.must(2, "GET", "/v1/groups/describe?group="+url.QueryEscape(g), &d)
		if d.Lag != sum {
			t.Errorf("%s: described with lag %d, want %d", g, d.Lag, sum)
		}
	}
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

// TestLeadersThatDoNotAnswer: without an answer, the last known offsets stay. The connection stays, too, if a node of
// release 0.5.0 does not know the question.
func TestLeadersThatDoNotAnswer(t *testing.T) {
	t.Parallel()
	c := &quartet{trio: newNodes(t, 4)}
	var how atomic.Pointer[func(context.Context) error]
	for i := 1; i <= 4; i++ {
		c.net[i].Receive = func(h transport.Handler) transport.Handler { return answering{h, &how} }
	}
	unknown := func(context.Context) error {
		return transport.ErrUnknownMethod
	}
	silent := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	how.Store(&unknown)
	c.begin("g")
	var s *session
	eventually(t, "a coordinator", func() error {
		for _, b := range c.b[1:5] {
			for _, co := range b.session().served.coordinators.All() {
				for range co.Committed() {
					s = b.session()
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
		if i != s.node && !s.tr.Connected(i) {
			t.Errorf("the connection with node %d has ended", i)
		}
	}
}
