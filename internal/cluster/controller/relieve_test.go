package controller

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

const mb = 1_000_000

// loadedCluster runs the movers of three nodes on a fake clock. Node 1 leads the metadata. The topic "small" has 12
// partitions, and "large" has 100. Leaderships follow the preferred leaders within returnEvery.
type loadedCluster struct {
	commands // only Submit is called
	*model
	rand  *rand.Rand
	nodes []*loadedNode

	mu       sync.Mutex
	leader   map[ident.RaftGroupID]ident.NodeID
	moves    int // of leaderships
	second   int
	followed *metadata.Image
	log      bytes.Buffer
}

// loadedNode is all that the mover of one node sees of it.
type loadedNode struct {
	*loadedCluster
	id     ident.NodeID
	mover  *mover
	jitter *rand.Rand
	served map[ident.RaftGroupID]uint64
	// oldRates is not nil if the node answers as release 0.6 does: half of a rate is from the last ten seconds.
	oldRates  map[ident.RaftGroupID]int64
	oldTotals map[ident.RaftGroupID]uint64
}

// withLoadedCluster runs a test for each seed. The seed chooses the moments at which the nodes measure.
func withLoadedCluster(t *testing.T, seeds uint64, test func(t *testing.T, c *loadedCluster)) {
	t.Helper()
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &loadedCluster{model: newModel(t, 3), rand: rand.New(rand.NewPCG(seed, 0))}
				c.balance = true
				c.settle()
				c.topic("small", 12, 3)
				c.topic("large", 100, 3)
				c.settle()
				c.leader = map[ident.RaftGroupID]ident.NodeID{}
				c.follow()
				if small, large := c.busiest(c.even("small", mb)), c.busiest(c.even("large", mb)); small > 100 ||
					large > 102 {
					t.Fatalf("a node leads %d %% and %d %% of its share of the topics", small, large)
				}
				for id := range ident.NodeID(3) {
					c.addNode(id + 1)
				}
				var running sync.WaitGroup
				defer running.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				for _, n := range c.nodes {
					running.Go(func() { n.mover.run(ctx) })
					time.Sleep(time.Duration(c.rand.Int64N(int64(measureEvery))))
				}
				test(t, c)
			})
		})
	}
}

func (c *loadedCluster) addNode(id ident.NodeID) {
	n := &loadedNode{
		loadedCluster: c, id: id, jitter: rand.New(rand.NewPCG(c.rand.Uint64(), 0)),
		served: map[ident.RaftGroupID]uint64{},
	}
	v := &view{
		features: upgraded(id, c.cache),
		node:     id, metadata: c.cache, leaders: leaders.New(id), groups: n, connections: n, away: newAbsence(),
		log: slog.New(slog.NewTextHandler(c, nil)),
	}
	v.leaders.Set(ident.MetaRaftGroup, 1, id == 1)
	for peer := range ident.NodeID(3) {
		v.away.set(peer+1, true)
	}
	p := &planner{view: v, commands: c, served: n, known: &knownLoads{}, askLoads: n.askLoads}
	n.mover = &mover{planner: p, traffic: &traffic{}, jobs: jobs.NewRunner(v.log, nil)}
	c.nodes = append(c.nodes, n)
}

func (c *loadedCluster) Submit(_ context.Context, cmd metadata.Command) (any, error) {
	return c.do(cmd), nil
}

// do applies a command for the test or for a mover.
func (c *loadedCluster) do(cmd metadata.Command) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.model.do(cmd)
}

// Write adds to the log.
func (c *loadedCluster) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(b)
}

func (c *loadedCluster) logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.String()
}

// ReplicaCount is called before each pass. It takes a moment, so that the passes are as irregular as real ones.
func (n *loadedNode) ReplicaCount() int {
	time.Sleep(time.Duration(n.jitter.Int64N(int64(time.Millisecond))))
	return 0
}

func (*loadedNode) Replicas() []*raftgroup.Replica               { return nil }
func (*loadedNode) Replica(ident.RaftGroupID) *raftgroup.Replica { return nil }
func (*loadedNode) Recovery() raftgroup.Recovery                 { return raftgroup.Recovery{} }
func (*loadedNode) Silent(ident.NodeID) bool                     { return false }
func (*loadedNode) Fitness(ident.NodeID) raftgroup.Fitness       { return raftgroup.Fit }
func (*loadedNode) Full(ident.NodeID) bool                       { return false }
func (*loadedNode) Peers() []transport.PeerStatus                { return nil }
func (n *loadedNode) Connected(peer ident.NodeID) bool           { return n.mover.away.since(peer) == 0 }

func (n *loadedNode) Led() (out []Led) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for g, leader := range n.leader {
		if leader == n.id {
			out = append(out, Led{RaftGroup: g, Traffic: n.served[g]})
		}
	}
	return out
}

func (n *loadedNode) askLoads(context.Context, bool) {
	for _, peer := range n.nodes {
		loads := peer.mover.traffic.loads(peer.Led(), false)
		n.mu.Lock()
		if peer.oldRates != nil {
			loads = nil
			for g, rate := range peer.oldRates {
				loads = append(loads, load{group: g, rate: rate})
			}
		}
		n.mu.Unlock()
		n.mover.known.learn(n.img(), loads, false)
	}
}

// follow gives each leadership to the preferred leader.
func (c *loadedCluster) follow() {
	if c.followed == c.img() {
		return
	}
	c.followed = c.img()
	for p := range c.followed.RaftGroups() {
		nodes := p.ReplicaNodes()
		if old := c.leader[p.RaftGroup]; old != 0 && old != nodes[0] {
			c.moves++
		}
		c.leader[p.RaftGroup] = nodes[0]
	}
}

// rates has the bytes a second of each partition.
type rates map[ident.RaftGroupID]uint64

// even spreads a rate over the partitions of a topic.
func (c *loadedCluster) even(topic string, rate uint64) rates {
	out, all := rates{}, c.img().Topic(topic).Partitions
	for _, p := range all {
		out[p.RaftGroup] = rate / uint64(len(all))
	}
	return out
}

// on gives the partitions of "small" that a node leads these megabytes a second, and the others the rest each.
func (c *loadedCluster) on(node ident.NodeID, rest uint64, each ...uint64) rates {
	out := c.even("small", 12*rest*mb)
	for _, p := range c.img().Topic("small").Partitions {
		if p.ReplicaNodes()[0] == node && len(each) > 0 {
			out[p.RaftGroup], each = each[0]*mb, each[1:]
		}
	}
	return out
}

// serve lets clients work for some seconds. Their load follows the leaderships.
func (c *loadedCluster) serve(seconds int, r rates) {
	for range seconds {
		time.Sleep(time.Second)
		c.mu.Lock()
		for g, rate := range r {
			c.nodes[c.leader[g]-1].served[g] += rate
		}
		c.second++
		if c.second%5 == 0 {
			c.follow()
		}
		if n := c.nodes[2]; n.oldRates != nil && c.second%10 == 0 {
			for g, total := range n.served {
				n.oldRates[g] = (n.oldRates[g] + int64(total-n.oldTotals[g])/10) / 2
				n.oldTotals[g] = total
			}
		}
		c.mu.Unlock()
	}
}

// bursts serves bursts of 5 to 10 s with pauses. Each is spread evenly over one topic.
func (c *loadedCluster) bursts(minutes int) {
	longest := []int{10, 30, 90, 300}[c.rand.IntN(4)]
	for end := c.second + 60*minutes; c.second < end; {
		topic := []string{"small", "large"}[c.rand.IntN(2)]
		c.serve(5+c.rand.IntN(6), c.even(topic, (20+c.rand.Uint64N(1400))*mb))
		c.serve(c.rand.IntN(longest), nil)
	}
}

// busiest returns the highest load of a node, in percent of the mean.
func (c *loadedCluster) busiest(r rates) uint64 {
	var of [3]uint64
	for g, rate := range r {
		of[c.leader[g]-1] += rate
	}
	return slices.Max(of[:]) * 300 / (of[0] + of[1] + of[2])
}

func (c *loadedCluster) wantMoves(when string, want int) {
	c.t.Helper()
	if c.moves != want {
		c.t.Fatalf("%s: leaderships have moved %d times, want %d", when, c.moves, want)
	}
}

// TestEvenBurstsMoveNoLeadership: the nodes measure at different moments, so one has seen a burst that another has not.
func TestEvenBurstsMoveNoLeadership(t *testing.T) {
	withLoadedCluster(t, 40, func(_ *testing.T, c *loadedCluster) {
		c.bursts(14)
		c.wantMoves("even bursts", 0)
	})
}

func TestEvenBurstsWithAnOlderNode(t *testing.T) {
	withLoadedCluster(t, 6, func(_ *testing.T, c *loadedCluster) {
		c.mu.Lock()
		c.nodes[2].oldRates, c.nodes[2].oldTotals = map[ident.RaftGroupID]int64{}, rates{}
		c.mu.Unlock()
		c.bursts(14)
		c.wantMoves("even bursts", 0)
	})
}

// TestPassingLoadMovesNoLeadership: however uneven a minute is, it moves nothing. Minutes far apart do not add up.
func TestPassingLoadMovesNoLeadership(t *testing.T) {
	withLoadedCluster(t, 2, func(_ *testing.T, c *loadedCluster) {
		for _, between := range []rates{nil, nil, c.even("small", 30*mb), nil} {
			c.serve(60, c.on(2, 0, 500, 500, 500, 500))
			c.serve(5*60, between)
		}
		c.wantMoves("single minutes", 0)
	})
}

// TestLastingLoadIsSpreadOnce: the load follows the leaderships, and they stay at their new nodes.
func TestLastingLoadIsSpreadOnce(t *testing.T) {
	withLoadedCluster(t, 12, func(t *testing.T, c *loadedCluster) {
		hot := c.on(ident.NodeID(1+c.rand.IntN(3)), 2, 30, 30, 15, 15)
		pause := []int{0, 20, 50}[c.rand.IntN(3)]
		minutes := func(n int) {
			for range n * 60 / (10 + pause) {
				c.serve(10, hot)
				c.serve(pause, nil)
			}
		}
		minutes(4)
		c.wantMoves("after four minutes", 0)
		minutes(3)
		moves := c.moves
		if got := c.busiest(hot); got > 120 || moves > 6 {
			t.Fatalf("after %d moves, a node has %d %% of the mean load", moves, got)
		}
		minutes(15)
		c.wantMoves("the same load goes on", moves)
		log, counted := c.logged(), c.nodes[0].mover.relieved.Load()
		if int(counted) != moves || strings.Count(log, "moved a leadership to spread the load") != moves {
			t.Errorf("%d moves, of which %d are counted. The log:\n%s", moves, counted, log)
		}
	})
}

// TestReliefIsExplained: the log has the reason and the figures.
func TestReliefIsExplained(t *testing.T) {
	withLoadedCluster(t, 1, func(t *testing.T, c *loadedCluster) {
		c.serve(10*60, c.on(2, 0, 30, 30, 30))
		for _, want := range []string{
			`a node leads too much load" peer=2 for=5m`,
			"load=90.0MB/s mean=30.0MB/s highest_after=30.0MB/s",
			"to spread the load\" group=small-", "from=2 to=3 load=30.0MB/s",
		} {
			if log := c.logged(); !strings.Contains(log, want) {
				t.Errorf("the log lacks %q:\n%s", want, log)
			}
		}
	})
}

// TestSmallGainMovesNoLeadership: node 2 has more than twice the mean, but nearly all of it is one partition.
func TestSmallGainMovesNoLeadership(t *testing.T) {
	withLoadedCluster(t, 1, func(t *testing.T, c *loadedCluster) {
		c.serve(10*60, c.on(2, 0, 300, 8))
		c.wantMoves("a gain of 8 %", 0)
		c.serve(10*60, c.on(2, 0, 300, 13))
		if c.moves == 0 {
			t.Error("a gain of 12 % moves nothing")
		}
	})
}

// TestEachNodeWaitsForItsRelief: the minutes of one node do not count for another.
func TestEachNodeWaitsForItsRelief(t *testing.T) {
	withLoadedCluster(t, 1, func(t *testing.T, c *loadedCluster) {
		first, both := c.on(2, 0, 10, 10, 10, 10), c.on(3, 0, 10, 10, 10, 10)
		for g, rate := range first {
			both[g] += rate
		}
		c.serve(2*60, first)
		c.serve(4*60, both)
		if log := c.logged(); !strings.Contains(log, "peer=2") || strings.Contains(log, "peer=3") {
			t.Errorf("want a relief for node 2 after six minutes, and none for node 3 after four:\n%s", log)
		}
	})
}

// TestAbsenceRestartsTheWait: the loads from before a restart and those after it do not add up.
func TestAbsenceRestartsTheWait(t *testing.T) {
	withLoadedCluster(t, 1, func(t *testing.T, c *loadedCluster) {
		hot, m := c.on(2, 0, 30, 30, 30), c.nodes[0].mover
		c.serve(4*60, hot)
		m.away.set(3, false)
		c.serve(30, hot)
		m.away.set(3, true)
		c.serve(4*60, hot)
		early := m.relieved.Load()
		c.serve(2*60, hot)
		if early > 0 || m.relieved.Load() == 0 {
			t.Errorf("%d moves four minutes after the return of node 3, %d after six", early, m.relieved.Load())
		}
	})
}

// TestNumbersDoNotWait: uneven numbers of leaderships are corrected at the next look, also under load.
func TestNumbersDoNotWait(t *testing.T) {
	withLoadedCluster(t, 1, func(t *testing.T, c *loadedCluster) {
		c.serve(60, c.even("small", 100*mb))
		nodes := slices.Repeat([][]ident.NodeID{{1, 2, 3}}, 30)
		c.do(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
			Name: "t", ID: metadata.TopicID{1},
			Assignments: nodes,
		}}})
		c.serve(30, c.even("small", 100*mb))
		leads := map[ident.NodeID]int{}
		for p := range c.img().RaftGroups() {
			leads[p.ReplicaNodes()[0]]++
		}
		if leads[1] > leads[2]+2 {
			t.Errorf("preferred leaders: %v", leads)
		}
	})
}

func (*loadedNode) ReplicasOf(ident.RaftGroupID) iter.Seq[*raftgroup.Replica] {
	return func(func(*raftgroup.Replica) bool) {}
}
