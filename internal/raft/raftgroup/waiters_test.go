package raftgroup

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
)

// Rule 4: in one pass a leader hears of its successor, loses the entry it had at an index, and learns that the
// successor's is committed there. The index alone would acknowledge an entry that was never committed.
func TestRule4AnotherTermsEntryIsNoAnswer(t *testing.T) {
	added := Member{Replica: 98, Node: 4, DirectoryID: dirIDOf(4, 0)}
	change := func(m Member, generation uint64) []byte {
		b, err := ConfChange{Generation: generation, AddLearner: []Member{m}}.Encode()
		must(t, err)
		return b
	}
	for _, tt := range []struct {
		name    string
		propose func(r *Replica, w Waiter)
		typ     pb.EntryType
		data    []byte
	}{
		{
			"entry", func(r *Replica,
				w Waiter,
			) {
				r.Propose([]byte("mine=1"), ProposeOptions{}, w)
			}, pb.EntryNormal, []byte("theirs=1"),
		},
		{
			"membership change", func(r *Replica, w Waiter) { r.AddLearner(added, 1, ProposeOptions{}, w) },
			pb.EntryConfChangeV2, change(Member{Replica: 99, Node: 5, DirectoryID: dirIDOf(5, 0)}, 2),
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inCluster(t, 3, nil, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 3)
				c.converge(3)
				time.Sleep(time.Second)
				l := c.leader()
				r := l.replica()
				c.net.Isolate(l.id)
				w := make(waiter, 1)
				tt.propose(r, w)
				time.Sleep(50 * time.Millisecond) // less than its leadership lasts
				from := uint64(c.other(l).replica().ID())
				r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
					at, next := uint64(r.last), uint64(r.hs.Term)+1
					prev, prevTerm := at-1, uint64(r.hs.Term)
					to, typ := uint64(r.spec.Replica), tt.typ
					_ = r.rn.Step(&pb.Message{
						Type:    pb.MsgApp.Enum(),
						From:    &from,
						To:      &to,
						Term:    &next,
						Index:   &prev,
						LogTerm: &prevTerm,
						Commit:  &at,
						Entries: []*pb.Entry{{Index: &at, Term: &next, Type: &typ, Data: tt.data}},
					})
				})
				got := <-w
				isErr(t, got.err, ErrLeadershipLost)
				c.eventually("the successor's entry is applied", func() bool {
					return r.Status().AppliedIndex >= got.index
				})
				if tt.typ == pb.EntryNormal && (l.sm().Get("theirs") != "1" || l.sm().Get("mine") != "") {
					t.Fatal("the replica applied another entry than the successor's")
				}
			})
		})
	}
}

// other returns a node that is not l.
func (c *cluster) other(l *node) *node {
	return c.nodes[l.id%3+1]
}

// Rule 4: entries that a leader had proposed and that were committed wait in its apply when a snapshot passes them.
// The snapshot does not contain their results, so their proposers learn that the outcome is unknown, even if no other
// entry follows.
func TestRule4WaitersFailOnInstall(t *testing.T) {
	stuckCluster(t, 3, func(c *cluster, stick func(*node), release func()) {
		c.create(3)
		c.fill("k", 0, 5)
		l := c.leader()
		r := l.replica()
		stick(l)
		const n = 4
		var ws [n]waiter
		for i := range ws {
			ws[i] = make(waiter, 1)
			r.Propose([]byte("k5=v"), ProposeOptions{}, ws[i])
			time.Sleep(50 * time.Millisecond) // each is committed by itself
		}
		c.net.Isolate(l.id)
		c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != l })
		c.fill("k", 6, 80)
		c.trimmedLeader(60)
		c.net.HealAll()
		l.installing(c)
		release()
		last := ident.Index(0)
		for i, w := range ws {
			var got answer
			select {
			case got = <-w:
			case <-time.After(testTimeout):
				t.Fatalf("proposal %d was never answered", i)
			}
			if i > 0 {
				isErr(t, got.err, ErrLeadershipLost)
			}
			if got.index <= last {
				t.Fatalf("proposal %d at index %d after %d", i, got.index, last)
			}
			last = got.index
		}
	})
}
