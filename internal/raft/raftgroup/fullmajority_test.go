package raftgroup

import (
	"errors"
	"strings"
	"testing"
	"time"

	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

var someRecords = "records=" + strings.Repeat("v", 2*etcdraft.SmallEntry)

// withFullFollowers runs a test in which the nodes in full refuse records, and store only needed entries.
func withFullFollowers(t *testing.T, test func(c *cluster, l *node, full *fullNodes)) {
	var full fullNodes
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) {
			full.tune(o)
			isFull := o.RefusesRecords
			o.DiskFull = func(_ Spec, u Urgency) bool { return u == Ordinary && isFull() }
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("a", 0, 3)
		c.converge(3)
		test(c, c.leader(), &full)
	})
}

func soon() time.Time { return time.Now().Add(10 * time.Second) }

// Rule 31: the leader has appended records before it heard of the full disk. The entry that frees space follows them.
func TestRule31FullMajorityCommitsWhatFreesIt(t *testing.T) {
	for name, hurt := range map[string]func(third *node, full *fullNodes){
		"full": func(third *node, full *fullNodes) { full.set.Store(third.id, true) },
		"dead": func(third *node, _ *fullNodes) { third.kill(100) },
		"connected, but stores nothing": func(third *node, _ *fullNodes) {
			third.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool { return it.EntryBytes > 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFullFollowers(t, func(c *cluster, l *node, full *fullNodes) {
				second := c.other(l)
				full.set.Store(second.id, true)
				hurt(c.other(second), full)

				inFlight := make(waiter, 1)
				l.replica().Propose([]byte(someRecords), ProposeOptions{Records: true, Deadline: soon()}, inFlight)
				must(t, l.propose("free=1", ProposeOptions{Deadline: soon()}).err)
				must(t, (<-inFlight).err)

				for range 5 {
					isErr(t, l.propose(someRecords, ProposeOptions{Records: true, Deadline: soon()}).err, ErrNoRoom)
					must(t, l.propose(someRecords, ProposeOptions{Deadline: soon()}).err) // as a new retention
					time.Sleep(time.Second)
				}

				full.set.Delete(second.id)
				time.Sleep(5 * time.Second)
				must(t, l.propose(someRecords, ProposeOptions{Records: true, Deadline: soon()}).err)
			})
		})
	}
}

// Rule 31: a full follower keeps its last room while the group does not need it, or while it lacks too much to help.
func TestRule31FullFollowerStoresOnlyWhatHelps(t *testing.T) {
	withFullFollowers(t, func(c *cluster, l *node, full *fullNodes) {
		f := c.other(l)
		full.set.Store(f.id, true)
		for _, nd := range c.nodes {
			nd.setRefuse(func(string) error { return errors.New("no snapshot fits on the disk") })
		}
		last := f.replica().Status().LastIndex
		large := "records=" + strings.Repeat("v", 1<<20)
		for range 2 * mostNeededLag / len(large) {
			must(t, l.propose(large, ProposeOptions{Records: true}).err)
			time.Sleep(100 * time.Millisecond)
		}

		c.other(f).kill(100)
		isErr(t, l.propose(large, ProposeOptions{Deadline: soon()}).err, ErrTimeout)
		if got := f.replica().Status().LastIndex; got != last {
			t.Errorf("the log of the full follower has grown from %d to %d", last, got)
		}
	})
}
