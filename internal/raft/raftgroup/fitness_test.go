package raftgroup

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// fullNodes is a set of nodes that refuse records.
type fullNodes struct{ set sync.Map }

func (f *fullNodes) tune(o *Options) {
	node := o.Node
	o.RefusesRecords = func() bool { _, is := f.set.Load(node); return is }
}

// TestFullNodeHandsItsLeadershipOver: a leader whose node refuses records hands over, also if its group is idle. It
// does not lead again while another voter can.
func TestFullNodeHandsItsLeadershipOver(t *testing.T) {
	for _, idle := range []bool{false, true} {
		var full fullNodes
		inCluster(t, 3, func(c *cluster) { c.tune = full.tune }, func(c *cluster) {
			c.create(3)
			c.fill("a", 0, 5)
			l := c.leader()
			if idle {
				c.eventually("the group is idle", func() bool { return l.replica().Status().Idle })
			}
			full.set.Store(l.id, true)
			c.within(3*time.Second, "a node with room leads", func() bool { n := c.leads(); return n != nil && n != l })
			c.fill("b", 0, 5)

			// An orderly stop and a crash: each time the third node leads, not the full one.
			next := c.leader()
			if idle {
				next.stop(context.Background())
			} else {
				next.kill(100)
			}
			c.within(3*time.Second, "the other node with room leads", func() bool {
				n := c.leads()
				return n != nil && n != l
			})
			c.fill("c", 0, 5)
		})
	}
}

// TestFullNodesKeepTheirLeaderships: a leadership stays where it is if no other voter's node accepts records, and full
// nodes can win elections then.
func TestFullNodesKeepTheirLeaderships(t *testing.T) {
	var full fullNodes
	inCluster(t, 3, func(c *cluster) { c.tune = full.tune }, func(c *cluster) {
		for id := range ident.NodeID(3) {
			full.set.Store(id+1, true)
		}
		c.create(3)
		c.fill("a", 0, 5)
		l := c.leader()
		term := l.replica().Status().Term
		time.Sleep(30 * time.Second)
		if st := l.replica().Status(); st.Role != RoleLeader || st.Term != term {
			t.Errorf("it was leader in term %d, and is %v in term %d", term, st.Role, st.Term)
		}
		l.kill(100)
		c.within(3*time.Second, "another leads", func() bool { return c.leads() != nil })
		c.fill("b", 0, 5)
	})
}

// freesAhead has space again once it has been shown an entry that begins with "free".
type freesAhead struct{ *fullForSome }

func (s freesAhead) FreeAhead(e Entry) bool {
	if !bytes.HasPrefix(e.Data, []byte("free")) {
		return false
	}
	s.full.Store(false)
	return true
}

// TestSpaceIsFreedAhead: an entry that needs room does not wait for ever for one behind it that frees room. A
// checkpoint follows although no entry was applied, because files are deleted only after one (correctness rule 12).
func TestSpaceIsFreedAhead(t *testing.T) {
	sm := freesAhead{&fullForSome{}}
	inCluster(t, 1, func(c *cluster) {
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			var err error
			sm.StateMachine, err = OpenMemory(fs, dir, blob, files)
			return sm, err
		}
	}, func(c *cluster) {
		c.create(1)
		nd := c.leader()
		must(t, nd.propose("a=1", ProposeOptions{}).err)
		taken := make(chan error, 1)
		nd.replica().TakeCheckpoint(func(_ ident.Index, err error) { taken <- err })
		must(t, <-taken)
		created := nd.replica().Status().CheckpointsCreated
		sm.full.Store(true)
		take, free := make(waiter, 1), make(waiter, 1)
		nd.replica().Propose([]byte("take=1"), ProposeOptions{}, take)
		nd.replica().Propose([]byte("free=1"), ProposeOptions{}, free)
		must(t, (<-take).err)
		must(t, (<-free).err)
		if n := nd.replica().Status().CheckpointsCreated; n != created+1 {
			t.Errorf("%d checkpoints after the space was freed", n-created)
		}
		nd.replica().FreeSpace(func() bool { return true })
		c.eventually("another checkpoint", func() bool { return nd.replica().Status().CheckpointsCreated > created+1 })
	})
}

// withFitness runs a test on a group of three whose nodes have the Fitness in a map, and disks that can hang.
func withFitness(t *testing.T, test func(c *cluster, fitness *sync.Map, disks map[ident.NodeID]*heldSync)) {
	t.Helper()
	var fitness sync.Map
	disks := map[ident.NodeID]*heldSync{}
	inCluster(t, 3, func(c *cluster) {
		c.logsOn(disks)
		logs := c.tune
		c.tune = func(o *Options) {
			logs(o)
			o.Fitness = func(node ident.NodeID) Fitness {
				f, _ := fitness.LoadOrStore(node, Fit)
				return f.(Fitness)
			}
		}
	}, func(c *cluster) {
		c.create(3)
		c.put("a", "1")
		c.waitIdle()
		test(c, &fitness, disks)
	})
}

// The followers commit the entry, which the leader cannot apply. Its client must not wait for that.
func TestLeaderWithAHangingDiskLeaves(t *testing.T) {
	withFitness(t, func(c *cluster, fitness *sync.Map, disks map[ident.NodeID]*heldSync) {
		l := c.leader()
		gate := disks[l.id].hold()
		time.AfterFunc(time.Second, func() { fitness.Store(l.id, Stalled) })
		got := l.propose("b=1", ProposeOptions{Deadline: time.Now().Add(2 * time.Second)})
		led := l.replica().IsLeader()
		close(gate)
		isErr(t, got.err, ErrLeadershipLost)
		if led {
			t.Error("the stalled node still led")
		}
		c.converge(2)
	})
}

// No follower can catch up for a hand-over. The stalled node has the longest log, and must not win the election.
func TestLeaderWhoseEntriesAreLostStepsDown(t *testing.T) {
	withFitness(t, func(c *cluster, fitness *sync.Map, _ map[ident.NodeID]*heldSync) {
		l := c.leader()
		for _, nd := range c.nodes {
			nd.setFilter(func(from transport.PeerInfo, it raftwire.Item) bool {
				if from.Node == l.id && it.Message.GetType() == pb.MsgPreVoteResp {
					t.Error("the stalled node answers a PreVote, and its term may delay the election")
				}
				return from.Node == l.id && it.Kind == raftwire.KindMessage && it.Message.GetType() == pb.MsgApp
			})
		}
		time.AfterFunc(time.Second, func() { fitness.Store(l.id, Stalled) })
		isErr(t, l.propose("b=1", ProposeOptions{Deadline: time.Now().Add(2 * time.Second)}).err, ErrLeadershipLost)
		c.within(time.Second, "another node leads", func() bool { n := c.leads(); return n != nil && n != l })
		c.put("c", "1")
		c.converge(2)
	})
}

func TestLeadershipGoesOnlyToAFitterNode(t *testing.T) {
	withFitness(t, func(c *cluster, fitness *sync.Map, _ map[ident.NodeID]*heldSync) {
		l := c.leader()
		for id := range c.nodes {
			fitness.Store(id, Stalled)
		}
		time.Sleep(10 * time.Second)
		st := l.replica().Status()
		if !st.Idle || st.Role != RoleLeader || st.Followers[0].Fitness != Stalled {
			t.Fatalf("while all nodes are stalled: %+v", st)
		}
		best := c.nodes[st.Followers[1].Node]
		fitness.Store(l.id, Slow)
		fitness.Store(st.Followers[0].Node, Recovering)
		fitness.Store(best.id, Maintenance)
		c.within(time.Second, "the fittest node leads", func() bool { return c.leads() == best })
		if term := best.replica().Status().Term; term != st.Term+1 {
			t.Errorf("term %d after term %d", term, st.Term)
		}
	})
}

// One old voter is gone, and the other takes no further entries. A successor could never serve, but this leader does.
func TestFullLeaderStaysWhileJointChangeWaits(t *testing.T) {
	var full fullNodes
	inCluster(t, 4, func(c *cluster) { c.tune = full.tune }, func(c *cluster) {
		c.create(3)
		l := c.leader()
		gone, tight := c.nodes[l.id%3+1], c.nodes[(l.id+1)%3+1]
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 9, ProposeOptions{}, w) })
		time.Sleep(5 * time.Second)

		old, joint := gone.replica().ID(), uint64(l.replica().Status().LastIndex)+1
		gone.kill(100)
		full.set.Store(tight.id, true)
		tight.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			return it.Message.GetType() == pb.MsgApp && it.Message.GetIndex()+uint64(len(it.Message.GetEntries())) > joint
		})
		c.change(func(l *Replica, w Waiter) { l.ReplaceVoter(fresh, old, 9, ProposeOptions{}, w) })
		full.set.Store(l.id, true)
		time.Sleep(30 * time.Second)
		if st := l.replica().Status(); !st.Serving || !st.Changing {
			t.Fatalf("%+v", st)
		}

		tight.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return false })
		c.eventually("the node with room leads", func() bool { return c.leads() == c.nodes[4] })
	})
}
