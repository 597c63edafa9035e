//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/txn"
	"chronik/internal/coordinator/txn/txnrpc"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/txnmarker"
	"chronik/test/lib/harness/inproc"
)

// lossy drops messages with markers, and the answers of other nodes, as its cluster says.
type lossy struct {
	transport.Handler
	c    *txnCluster
	node int32
}

func (l lossy) Frame(from transport.PeerInfo, class transport.Class, frame []byte) {
	const questionMark = 2 // the kind of a question with markers
	marker := len(frame) >= 10 && frame[0] == txnrpc.FrameQuestion && frame[9] == questionMark
	answer := len(frame) > 0 && frame[0] == txnrpc.FrameAnswer
	if (marker && l.c.loseMarkers.Load()) || (answer && l.c.loseAnswersTo.Load() == l.node) {
		return
	}
	l.Handler.Frame(from, class, frame)
}

// txnCluster is a trio with one shard of transactional ids. loseMarkers loses all markers between nodes, loseAnswersTo
// the answers to the questions of one node.
type txnCluster struct {
	*trio
	loseMarkers   atomic.Bool
	loseAnswersTo atomic.Int32
	topics        byte
}

func newTxnCluster(nodes *trio) *txnCluster {
	nodes.t.Helper()
	c := &txnCluster{trio: nodes}
	for i := 1; i <= 3; i++ {
		c.config(i).Txn.Partitions = 1
		inproc.SetClusterValue(c.config(i), "cluster.balance_leaders", false)
		c.Node(i).Net.Receive = func(h transport.Handler) transport.Handler { return lossy{h, c, int32(i)} }
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	return c
}

// create makes a topic of one partition on the given nodes.
func (c *txnCluster) create(name string, nodes ...ident.NodeID) ident.RaftGroupID {
	c.t.Helper()
	c.topics++
	s := c.parts(1)
	nt := metadata.NewTopic{Name: name, ID: metadata.TopicID{c.topics}, Assignments: [][]ident.NodeID{nodes}}
	res, err := s.controller.Submit(c.t.Context(), &metadata.CreateTopics{Topics: []metadata.NewTopic{nt}})
	if err != nil {
		c.t.Fatal(err)
	}
	if err := res.(*metadata.CreateTopicsResult).Topics[0].Err; err != nil {
		c.t.Fatal(err)
	}
	return s.meta.Image().TopicPartition(name, 0).RaftGroup
}

// lead makes a node the leader of a group.
func (c *txnCluster) lead(g ident.RaftGroupID, node int) {
	c.t.Helper()
	eventually(c.t, "another leader", func() error {
		heir := c.parts(node).host.Replica(g)
		switch {
		case heir == nil:
			return errors.New("no replica")
		case heir.IsLeader():
			return nil
		}
		for _, b := range c.brokers() {
			if r := partsOf(b).host.Replica(g); r != nil && r.IsLeader() {
				r.TransferLeadership(heir.ID())
			}
		}
		return errors.New("another leads")
	})
}

func (c *txnCluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return c.Client(append(opts, kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))...)
}

// settled waits until the given node, which leads the shard, has no transaction that is open or decided. A former
// leader is no proof: its successor may have to send the markers again.
func (c *txnCluster) settled(leader int) {
	c.t.Helper()
	eventually(c.t, "all transactions are settled", func() error {
		for _, co := range c.parts(leader).served.txnCoordinators.All() {
			all, err := co.List()
			if err == nil && !slices.ContainsFunc(all, func(s txn.Status) bool { return s.Phase != txn.PhaseIdle }) {
				return nil
			}
		}
		return errors.New("not yet")
	})
}

// transact writes a value to each topic in one transaction and ends it.
func (c *txnCluster) transact(cl *kgo.Client, value string, end kgo.TransactionEndTry, topics ...string) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 60*time.Second)
	defer cancel()
	for _, topic := range topics {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
			return err
		}
	}
	return cl.EndTransaction(ctx, end)
}

// committed compares the records that a read_committed consumer reads in a topic, up to a new record without a
// transaction.
func (c *txnCluster) committed(topic string, want ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 60*time.Second)
	defer cancel()
	const last = "the last one"
	if err := c.client().ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(last)}).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
	cl := c.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []string
	for !slices.Contains(got, last) {
		fs := cl.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			c.t.Fatalf("after %q: %v", got, err)
		}
		fs.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, append(want, last)) {
		c.t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

func TestTransactions(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, nodes *trio) {
		c := newTxnCluster(nodes)
		for i, topic := range []string{"a", "b", "c"} {
			c.lead(c.create(topic, 1, 2, 3), i+1)
		}
		cl := c.client(kgo.TransactionalID("x"))
		for _, tx := range []struct {
			value string
			end   kgo.TransactionEndTry
		}{{"1", kgo.TryCommit}, {"2", kgo.TryAbort}, {"3", kgo.TryCommit}} {
			if err := c.transact(cl, tx.value, tx.end, "a", "b", "c"); err != nil {
				t.Fatal(err)
			}
		}
		c.committed("a", "1", "3")

		t.Log("a new instance fences the old one and aborts its transaction")
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "b", Value: []byte("4")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		successor := c.client(kgo.TransactionalID("x"))
		if err := c.transact(successor, "5", kgo.TryCommit, "b"); err != nil {
			t.Fatal(err)
		}
		if err := cl.EndTransaction(t.Context(), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) &&
			!errors.Is(err, kerr.InvalidProducerEpoch) {
			t.Errorf("commit of the old instance: %v", err)
		}
		c.committed("b", "1", "3", "5")

		t.Log("a transaction that lasts too long is aborted")
		slow := c.client(kgo.TransactionalID("slow"), kgo.TransactionTimeout(time.Second))
		if err := slow.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := slow.ProduceSync(t.Context(), &kgo.Record{Topic: "c", Value: []byte("6")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		c.committed("c", "1", "3")
		if err := slow.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
			t.Error("the commit after the timeout succeeds")
		}
	})
}

// The coordinator's leader changes at each stage behind the decision.
func TestLongNextCoordinatorCompletesTheTransaction(t *testing.T) {
	testkit.Long(t)
	inVirtualTime(t, 3, func(t *testing.T, nodes *trio) {
		c := newTxnCluster(nodes)
		c.lead(c.create("a", 1, 2, 3), 1)
		cl := c.client(kgo.TransactionalID("x"))
		if err := c.transact(cl, "begin", kgo.TryCommit, "a"); err != nil {
			t.Fatal(err)
		}
		shard := c.parts(1).meta.Image().TxnCoordinators[0].RaftGroup
		want := []string{"begin"}
		for _, stage := range []struct {
			name      string
			lose, end func()
		}{
			{"no marker has arrived", func() { c.loseMarkers.Store(true) }, func() { c.loseMarkers.Store(false) }},
			{
				"the marker is applied, its answer is lost", func() { c.loseAnswersTo.Store(2) },
				func() { c.loseAnswersTo.Store(0) },
			},
			{"the transaction may be settled, but not in the log", func() {}, func() {}},
		} {
			for _, outcome := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
				t.Logf("%s, commit %v", stage.name, outcome)
				c.lead(shard, 2)
				c.settled(2)
				stage.lose()
				value := fmt.Sprint(stage.name, outcome)
				if err := c.transact(cl, value, outcome, "a"); err != nil {
					t.Fatal(err)
				}
				if outcome {
					want = append(want, value)
				}
				c.lead(shard, 3)
				stage.end()
				if err := c.transact(cl, "after "+value, kgo.TryCommit, "a"); err != nil {
					t.Fatal(err)
				}
				want = append(want, "after "+value)
			}
		}
		c.committed("a", want...)
	})
}

// A participant without a leader stops the next transaction of the id, until it returns or its topic is deleted.
func TestLongParticipantWithoutALeader(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, deleted := range []bool{false, true} {
		c := newTxnCluster(newTrio(t))
		c.create("a", 3)
		c.create("b", 1, 2, 3)
		cl := c.client(kgo.TransactionalID("x"))
		if err := c.transact(cl, "1", kgo.TryCommit, "a", "b"); err != nil {
			t.Fatal(err)
		}
		shard := c.parts(1).meta.Image().TxnCoordinators[0].RaftGroup
		c.lead(shard, 1)
		c.settled(1)
		c.loseMarkers.Store(true)
		if err := c.transact(cl, "2", kgo.TryCommit, "a", "b"); err != nil {
			t.Fatal(err)
		}
		c.Stop(3)
		c.loseMarkers.Store(false)
		next := make(chan error, 1)
		go func() { next <- c.transact(cl, "3", kgo.TryCommit, "b") }()
		select {
		case err := <-next:
			t.Errorf("the next transaction does not wait: %v", err)
		case <-time.After(2 * time.Second):
		}
		if deleted {
			if _, err := c.parts(1).controller.Submit(t.Context(),
				&metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "a"}}}); err != nil {
				t.Fatal(err)
			}
		} else {
			c.Start(3)
		}
		if err := <-next; err != nil {
			t.Error(err)
		}
		c.committed("b", "1", "2", "3")
		if !deleted {
			c.committed("a", "1", "2")
		}
	}
}

// Rule T16: participants ask about transactions that are open for long. Those that continue stay open. Unknown ones,
// and those of a shard that does not exist any more, are aborted.
func TestForgottenTransactionsEnd(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, nodes *trio) {
		c := newTxnCluster(nodes)
		g := c.create("a", 1, 2, 3)
		cl := c.client(kgo.TransactionalID("x"))
		if err := c.transact(cl, "1", kgo.TryCommit, "a"); err != nil {
			t.Fatal(err)
		}
		c.lead(g, 1)
		c.lead(c.parts(1).meta.Image().TxnCoordinators[0].RaftGroup, 2)
		s := c.parts(1)
		p := s.served.partitions.Get(g)
		for i, shard := range []int32{0, 7} {
			b := record.Builder{Transactional: true}
			b.SetProducer(int64(900+i), 0, 0)
			b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("forgotten")})
			batch, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			opt := partition.AppendOptions{
				Acks: -1, TxnRef: txnmarker.TxnRef{Shard: shard, Number: txnmarker.Number{Term: 1, Index: 1}},
			}
			p.Append(batch, opt, func(res partition.AppendResult) { done <- res.Err })
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte("2")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		eventually(t, "one transaction is open", func() error {
			s.txns.AskAbout(t.Context(), 0)
			if open := p.Open(0); len(open) != 1 {
				return fmt.Errorf("%+v", open)
			}
			return nil
		})
		if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		c.committed("a", "1", "2")
	})
}

// Rule T15: only an Image that is newer than a participant shows that it was deleted.
func TestMarkersForDeletedParticipants(t *testing.T) {
	t.Parallel()
	b := standalone(t, testConfig(t, nil), vfs.NewCrashableMem())
	s := serves(t, b)
	adm := kadm.NewClient(client(t, b.opt.Config))
	if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "a"); err != nil {
		t.Fatal(err)
	}
	deleted := s.meta.Image().TopicPartition("a", 0).RaftGroup
	if _, err := adm.DeleteTopic(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	next := s.meta.Image().NextRaftGroup
	for g, gone := range map[ident.RaftGroupID]bool{deleted: true, next: false} {
		s.txns.Mark(g, nil, func(err error) {
			if err == nil || errors.Is(err, txn.ErrGone) != gone {
				t.Errorf("group %d of %d: %v, deleted %v", g, next, err, gone)
			}
		})
	}
}
