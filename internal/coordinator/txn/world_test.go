package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is a shard with three replicas and its participants, all in this process. Participants apply each marker at
// once and remember it.
type world struct {
	t         *testing.T
	nodes     []*node
	stats     Stats
	retention time.Duration // of unused ids

	mu       sync.Mutex
	lead     int // -1: nobody
	term     ident.Term
	index    ident.Index
	spare    int64
	log      []raftgroup.Entry
	entries  []entryKind
	lose     bool                      // entries are applied, but their waiters get ErrTimeout
	hold     bool                      // entries wait
	waiting  []func()                  // entries that wait
	unmarked map[ident.RaftGroupID]any // participants with an error, or nil for one that does not answer
	markers  []string
	// participant plays the participants instead; nil: it does not.
	participant func(g ident.RaftGroupID, ms []txnmarker.Marker) error
}

type node struct {
	w       *world
	sm      *StateMachine
	c       *Coordinator
	readErr error
	silent  bool // read indexes are not answered
}

const (
	testCluster = "cluster"
	foreignIDs  = 1 << 36 // the first producer id of another cluster
)

func newWorld(t *testing.T) *world {
	t.Helper()
	return newWorldWith(t, 24*time.Hour)
}

// settingsWith returns Options.Settings with this txn.max_timeout.
func (w *world) settingsWith(maxTimeout time.Duration) func() *config.ClusterSettings {
	return func() *config.ClusterSettings {
		return &config.ClusterSettings{TxnMaxTimeout: maxTimeout, TxnIDRetention: w.retention}
	}
}

// newWorldWith has another retention of unused ids.
func newWorldWith(t *testing.T, retention time.Duration) *world {
	t.Helper()
	w := &world{t: t, retention: retention, lead: -1, spare: 99, unmarked: map[ident.RaftGroupID]any{}}
	for range 3 {
		n := &node{w: w}
		n.start()
		w.nodes = append(w.nodes, n)
	}
	t.Cleanup(func() {
		for _, n := range w.nodes {
			n.c.Close()
		}
	})
	w.elect(0)
	return w
}

// start starts the node with an empty disk.
func (n *node) start() {
	w := n.w
	sm, err := Open(nil, "txn-4", nil, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	n.sm = sm.(*StateMachine)
	n.c = New(n, n.sm, Options{
		Shard:          4,
		Cluster:        testCluster,
		Settings:       w.settingsWith(15 * time.Minute),
		ProposeTimeout: 5 * time.Second,
		NextProducerID: w.nextProducerID,
		OwnsProducerID: func(id int64) bool { return id < foreignIDs },
		HasCommitted:   hasCommitted,
		Mark:           w.mark,
		Stats:          &w.stats,
	})
}

// The partitions have the transactions of other clusters with one epoch, and cannot tell yet for another.
const copiedEpoch, unsearchedEpoch = 3, 9

func hasCommitted(_ context.Context, p Producer) (bool, error) {
	if p.Epoch == unsearchedEpoch {
		return false, context.DeadlineExceeded
	}
	return p.Epoch == copiedEpoch, nil
}

func (w *world) nextProducerID(context.Context) (int64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spare++
	return w.spare, nil
}

// elect makes a replica the leader and waits until it serves.
func (w *world) elect(i int) {
	w.mu.Lock()
	old := w.lead
	w.lead = i
	w.term += 2
	term := w.term
	w.mu.Unlock()
	if old >= 0 {
		w.nodes[old].sm.RoleChanged(0, term, false)
	}
	w.nodes[i].sm.RoleChanged(ident.NodeID(i+1), term, true)
	synctest.Wait()
}

func (w *world) leader() *Coordinator { return w.nodes[w.lead].c }

// Propose implements shard.Replica.
func (n *node) Propose(data []byte, _ raftgroup.ProposeOptions, waiter raftgroup.Waiter) {
	w := n.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes[w.lead] != n {
		go waiter.Applied(0, 0, nil, raftgroup.ErrNotLeader)
		return
	}
	w.waiting = append(w.waiting, func() { w.apply(data, waiter) })
	if !w.hold {
		go w.drain()
	}
}

// drain applies the entries that wait, in order, unless they are held.
func (w *world) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.waiting) > 0 && !w.hold {
		next := w.waiting[0]
		w.waiting = w.waiting[1:]
		next()
	}
}

// apply appends an entry. w.mu is held, and released while the waiter runs.
func (w *world) apply(data []byte, waiter raftgroup.Waiter) {
	w.index++
	e := raftgroup.Entry{Index: w.index, Term: w.term, Data: data}
	w.log, w.entries = append(w.log, e), append(w.entries, entryKind(data[1]))
	var res raftgroup.Result
	for _, n := range w.nodes {
		rs, err := n.sm.Apply([]raftgroup.Entry{e})
		if err != nil {
			panic(err)
		}
		res = rs[0]
	}
	var err error
	if w.lose {
		res, err = nil, raftgroup.ErrTimeout
	}
	w.mu.Unlock()
	waiter.Applied(e.Index, e.Term, res, err)
	w.mu.Lock()
}

// ReadIndex implements shard.Replica.
func (n *node) ReadIndex(_ time.Time, done func(ident.Index, error)) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if !n.silent {
		go done(0, n.readErr)
	}
}

// mark plays all participants.
func (w *world) mark(g ident.RaftGroupID, ms []txnmarker.Marker, done func(error)) {
	if w.participant != nil {
		go func() { done(w.participant(g, ms)) }()
		return
	}
	w.mu.Lock()
	answer, fails := w.unmarked[g]
	if !fails {
		for _, m := range ms {
			outcome := "abort"
			if m.Commit {
				outcome = "commit"
			}
			w.markers = append(w.markers, fmt.Sprintf("%d:%s %d/%d", g, outcome, m.ProducerID, m.Epoch))
		}
	}
	w.mu.Unlock()
	if !fails {
		done(nil)
	} else if err, ok := answer.(error); ok {
		done(err)
	}
}

// set changes the world.
func (w *world) set(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

// sent compares the markers since the last call, in any order.
func (w *world) sent(want ...string) {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.Sort(w.markers)
	if !slices.Equal(w.markers, want) {
		w.t.Errorf("markers %q, want %q", w.markers, want)
	}
	w.markers = nil
}

// logged compares the kinds of entries since the last call.
func (w *world) logged(want ...entryKind) {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.entries, want) {
		w.t.Errorf("entries %v, want %v", w.entries, want)
	}
	w.entries = nil
}

type outcome struct {
	txnRef txnmarker.TxnRef
	Producer
	err error
}

// later returns the answer to a request that may still wait for it.
func later(t *testing.T, request func(reply func(outcome))) func() outcome {
	answers := make(chan outcome, 2)
	request(func(o outcome) {
		if len(answers) > 0 {
			t.Error("answered twice")
		}
		answers <- o
	})
	return func() outcome { return <-answers }
}

// init sends InitProducerId of a new client, or of one that has a producer.
func (w *world) init(previous ...Producer) func() outcome {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, kmsg.StringPtr("a"), 60_000
	if len(previous) > 0 {
		req.ProducerID, req.ProducerEpoch = previous[0].ID, previous[0].Epoch
	}
	return later(w.t, func(reply func(outcome)) {
		w.leader().Init(w.t.Context(), req, func(resp *kmsg.InitProducerIDResponse) {
			reply(outcome{
				Producer: Producer{resp.ProducerID, resp.ProducerEpoch}, err: kerr.ErrorForCode(resp.ErrorCode),
			})
		})
	})
}

func (w *world) enlist(p Producer, add bool, gs ...ident.RaftGroupID) func() outcome {
	return later(w.t, func(reply func(outcome)) {
		e := Enlist{TransactionalID: "a", ProducerID: p.ID, Epoch: p.Epoch, RaftGroups: gs, Add: add}
		w.leader().Enlist(w.t.Context(), e, func(t txnmarker.TxnRef, err error) { reply(outcome{txnRef: t, err: err}) })
	})
}

// end sends EndTxn. Version 5 gives the client a new epoch.
func (w *world) end(version int16, p Producer, commit bool) func() outcome {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version = version
	req.TransactionalID = "a"
	req.ProducerID = p.ID
	req.ProducerEpoch = p.Epoch
	req.Commit = commit
	return later(w.t, func(reply func(outcome)) {
		w.leader().End(w.t.Context(), req, func(resp *kmsg.EndTxnResponse) {
			reply(outcome{
				Producer: Producer{resp.ProducerID, resp.ProducerEpoch}, err: kerr.ErrorForCode(resp.ErrorCode),
			})
		})
	})
}

// begin starts a client and its first transaction.
func (w *world) begin(gs ...ident.RaftGroupID) Producer {
	w.t.Helper()
	p := w.init()()
	if p.err != nil {
		w.t.Fatal(p.err)
	}
	if got := w.enlist(p.Producer, true, gs...)(); got.err != nil || got.txnRef.Shard != 4 {
		w.t.Fatal(got)
	}
	return p.Producer
}

func expect(t *testing.T, got outcome, want error) {
	t.Helper()
	if !errors.Is(got.err, want) {
		t.Errorf("%v, want %v", got.err, want)
	}
}
