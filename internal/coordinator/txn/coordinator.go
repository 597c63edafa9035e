package txn

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// holdTime is how long a request waits for the participants of the id's last transaction. Then the client gets
// CONCURRENT_TRANSACTIONS and repeats it.
const holdTime = time.Second

// Options configure a Coordinator. All fields are required, except that Stats and Logger may be nil.
type Options struct {
	// Shard is the number N of __transaction_state-N.
	Shard int32
	// Cluster is the id of the cluster.
	Cluster string
	// Settings returns the cluster settings in force, with txn.max_timeout and txn.id_retention.
	Settings func() *config.ClusterSettings
	// ProposeTimeout bounds how long a client waits for a commit.
	ProposeTimeout time.Duration
	// NextProducerID returns a new producer id.
	NextProducerID func(ctx context.Context) (int64, error)
	// OwnsProducerID reports whether a producer id is in the range of this cluster.
	OwnsProducerID func(id int64) bool
	// HasCommitted reports whether the partitions have the transaction of another cluster's producer, and have not
	// aborted any part of it. It may block. After an error, a later call may know more.
	HasCommitted func(context.Context, Producer) (bool, error)
	// Mark sends markers to the leader of a participant, on any node. done is called once: with nil after all are
	// applied, with ErrGone if the participant was deleted. Neither may block.
	Mark   func(g ident.RaftGroupID, ms []txnmarker.Marker, done func(error))
	Stats  *Stats
	Logger *slog.Logger
}

// Coordinator serves the transactional ids of one shard while its replica leads. Each request that changes something
// becomes an entry, and the result of the entry is the answer.
//
// All methods may be called from any goroutine. Each answer is given by calling reply exactly once, now or later,
// without a lock held. All errors are of type *kerr.Error.
type Coordinator struct {
	shard *shard.Shard // owns the lock of the fields below
	sm    *StateMachine
	opt   Options
	log   *slog.Logger

	// moved: the state belongs to this cluster (correctness rule T20). Before, no request is served.
	moved bool
	// marking has the decided transactions whose markers this leader has sent. An item stays until the
	// transaction is settled in the log, too.
	marking map[txnmarker.Number]*marking
	markers map[ident.RaftGroupID]*outbox
	held    map[string][]*call // requests that wait, by transactional id
	chores  bool               // the timer of doChores is set
	// leadership ends with the leadership, by resign.
	leadership context.Context
	resign     context.CancelFunc
	term       ident.Term // of the leadership
}

// New returns the Coordinator of a shard whose replica is r and state machine sm.
func New(r shard.Replica, sm *StateMachine, opt Options) *Coordinator {
	opt.Logger = cmp.Or(opt.Logger, slog.New(slog.DiscardHandler))
	if opt.Stats == nil {
		opt.Stats = &Stats{}
	}
	c := &Coordinator{
		sm: sm, opt: opt, log: opt.Logger,
		marking: map[txnmarker.Number]*marking{}, markers: map[ident.RaftGroupID]*outbox{}, held: map[string][]*call{},
	}
	c.shard = shard.New(r, &sm.Role,
		shard.Options{Load: c.load, Unload: c.unload, Timeout: opt.ProposeTimeout, Logger: opt.Logger})
	c.shard.Start()
	return c
}

// Close ends the Coordinator: waiting requests get NOT_COORDINATOR.
func (c *Coordinator) Close() { c.shard.Close() }

func (c *Coordinator) load(term ident.Term) {
	st := c.sm.view()
	c.log.Info("loaded transaction coordinator", "term", uint64(term), "ids", st.txns.Len(), "unsettled", st.busy.Len())
	c.term = term
	c.leadership, c.resign = context.WithCancel(context.Background())
	c.moveToCluster()
	c.scheduleForget(time.Now(), time.Now())
}

// moveToCluster begins to serve. If the state comes from another cluster, an entry changes that first.
func (c *Coordinator) moveToCluster() {
	switch {
	case c.shard.Err() != nil || c.moved:
		return
	case c.sm.view().cluster == c.opt.Cluster:
		c.moved = true
		c.doChores(time.Now())
		return
	}
	c.shard.Propose(encodeCluster(c.sm.Now(), c.opt.Cluster), func(_ raftgroup.Result, err error) {
		c.shard.Do(func() {
			if err == nil {
				c.moveToCluster()
				return
			}
			c.shard.At(time.Now().Add(choresEvery), func(time.Time) { c.moveToCluster() })
		})
	})
}

// unload answers the requests that wait. The next leader sends the markers.
func (c *Coordinator) unload() {
	c.resign()
	for _, calls := range c.held {
		for _, q := range calls {
			c.answer(q, result{err: kerr.NotCoordinator})
		}
	}
	clear(c.held)
	clear(c.marking)
	clear(c.markers)
	c.moved, c.chores = false, false
}

// err returns Kafka's error for requests while the Coordinator does not serve, else nil.
func (c *Coordinator) err() error {
	if err := c.shard.Err(); err != nil {
		return errorOf(err)
	}
	if !c.moved {
		return kerr.CoordinatorLoadInProgress
	}
	return nil
}

// call is a client's request until it is answered.
type call struct {
	id string
	// entry encodes the request. settled is the id's last transaction if it is settled, but not yet in the log.
	entry func(settled txnmarker.Number) []byte
	// needsSettled: nothing can come of the request while a transaction of the id is decided and not settled.
	needsSettled bool
	// enlists is the entry of a request for a TxnRef, else nil.
	enlists *enlistEntry
	reply   func(result)
	until   time.Time // it is held until then; zero: it was never held
}

func (c *Coordinator) answer(q *call, res result) {
	res.err = errorOf(res.err)
	c.shard.Later(func() { q.reply(res) })
}

// do proposes a request, or holds it.
func (c *Coordinator) do(q *call) {
	if err := c.err(); err != nil {
		c.answer(q, result{err: err})
		return
	}
	t, settled := c.current(q.id)
	unsettled := t != nil && t.Phase.Decided()
	if e := q.enlists; e != nil {
		if t.has(e.producer, e.participants) { // true even if another coordinator has ended it meanwhile
			c.answer(q, result{txn: t})
			return
		}
		e.early = unsettled &&
			(!contains(t.next.participants, e.participants) || c.sm.Now()-t.next.askedMs >= holdTime.Milliseconds())
	}
	if unsettled && q.needsSettled && (q.enlists == nil || !q.enlists.early) {
		c.hold(q)
		return
	}
	c.shard.Propose(q.entry(settled), func(res raftgroup.Result, err error) {
		c.shard.Do(func() { c.done(q, res, err) })
	})
}

// current returns the state of a transactional id, as after the entry that settles its last transaction if that is
// settled but not yet in the log. Then settled is its number.
func (c *Coordinator) current(id string) (t *Txn, settled txnmarker.Number) {
	if t = c.sm.Txn(id); t != nil && t.Phase.Decided() && c.isSettled(t.Number) {
		return t.settled(t.SinceMs), t.Number
	}
	return t, txnmarker.Number{}
}

// done answers a request after its entry was applied.
func (c *Coordinator) done(q *call, applied raftgroup.Result, err error) {
	if err != nil {
		c.answer(q, result{err: err})
		return
	}
	res := applied.(result)
	serving := c.err() == nil
	if serving && res.txn != nil {
		c.follow(res.txn)
	}
	waits := q.enlists != nil && res.err == nil && res.txn.Phase.Decided() // for the TxnRef of the next transaction
	switch {
	case !waits && !errors.Is(res.err, kerr.ConcurrentTransactions):
		c.answer(q, res)
	case !serving:
		c.answer(q, result{err: kerr.NotCoordinator})
	case c.isSettled(res.txn.Number):
		c.do(q)
	default:
		c.hold(q)
	}
}

// hold keeps a request until the id's last transaction is settled, or its time is over.
func (c *Coordinator) hold(q *call) {
	now := time.Now()
	if q.until.IsZero() {
		q.until = now.Add(holdTime)
		c.shard.At(q.until, func(time.Time) {
			if i := slices.Index(c.held[q.id], q); i >= 0 {
				c.setHeld(q.id, slices.Delete(c.held[q.id], i, i+1))
				c.answer(q, result{err: kerr.ConcurrentTransactions})
			}
		})
	} else if !now.Before(q.until) {
		c.answer(q, result{err: kerr.ConcurrentTransactions})
		return
	}
	c.held[q.id] = append(c.held[q.id], q)
}

func (c *Coordinator) setHeld(id string, calls []*call) {
	if len(calls) == 0 {
		delete(c.held, id)
		return
	}
	c.held[id] = calls
}

// Enlist asks for the TxnRef of a transaction.
type Enlist struct {
	TransactionalID string
	ProducerID      int64
	Epoch           int16
	// RaftGroups are the participants: ids of the Raft groups of partitions and of shards of the consumer groups.
	RaftGroups []ident.RaftGroupID
	// Add: participants that are missing are added. Otherwise they must be there already: clients before KIP-890 part 2
	// add them themselves.
	Add bool
}

// Enlist returns the TxnRef of the open transaction, and begins one if necessary.
func (c *Coordinator) Enlist(ctx context.Context, e Enlist, reply func(txnmarker.TxnRef, error)) {
	groups := slices.Clone(e.RaftGroups)
	slices.Sort(groups)
	groups = slices.Compact(groups)
	if e.TransactionalID == "" || e.ProducerID < 0 || e.Epoch < 0 || len(groups) == 0 {
		reply(txnmarker.TxnRef{}, kerr.InvalidRequest)
		return
	}
	producer := Producer{e.ProducerID, e.Epoch}
	answer := func(res result) {
		if res.err != nil {
			reply(txnmarker.TxnRef{}, res.err)
			return
		}
		reply(txnmarker.TxnRef{Shard: c.opt.Shard, Number: res.txn.Number}, nil)
	}
	c.shard.Do(func() {
		entry := &enlistEntry{producer: producer, participants: groups}
		q := &call{
			id: e.TransactionalID, reply: answer, needsSettled: true, enlists: entry,
			entry: func(settled txnmarker.Number) []byte {
				entry.request = request{e.TransactionalID, settled}
				return encodeEnlist(c.sm.Now(), entry)
			},
		}
		t, _ := c.current(e.TransactionalID)
		switch {
		case e.Add || c.err() != nil || t.has(producer, groups):
			c.do(q)
		default:
			c.confirm(ctx, func(err error) { c.refuse(q, producer, groups, err) })
		}
	})
}

// has reports whether the transaction of this producer is open and has these participants.
func (t *Txn) has(p Producer, groups []ident.RaftGroupID) bool {
	if t.check(p) != nil || t.Phase != PhaseOpen {
		return false
	}
	return contains(t.Participants, groups)
}

// contains reports whether all Raft groups are among the participants, which ascend.
func contains(participants, groups []ident.RaftGroupID) bool {
	return !slices.ContainsFunc(groups, func(g ident.RaftGroupID) bool {
		_, found := slices.BinarySearch(participants, g)
		return !found
	})
}

// confirm calls then, on another goroutine, after a majority has confirmed that this coordinator leads and knows all
// earlier entries. The wait ends with the leadership: Close may run on the raft worker that would answer the read
// index.
func (c *Coordinator) confirm(ctx context.Context, then func(error)) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(c.leadership, cancel)
	c.shard.Go(func() {
		defer cancel()
		defer stop()
		then(c.shard.Confirm(ctx))
	})
}

// refuse answers a client that has not added its participants. err is the result of confirm.
func (c *Coordinator) refuse(q *call, p Producer, groups []ident.RaftGroupID, err error) {
	c.shard.Do(func() {
		t, _ := c.current(q.id)
		switch {
		case err != nil:
		case t.has(p, groups):
		case t.check(p) != nil:
			err = t.check(p)
		case contains(t.next.participants, groups):
			err = kerr.ConcurrentTransactions // a new leader sends the last markers again
		default:
			err = kerr.InvalidTxnState
		}
		c.answer(q, result{t, err})
	})
}

// Init answers InitProducerId with a transactional id. It may block while it gets a producer id.
func (c *Coordinator) Init(
	ctx context.Context, req *kmsg.InitProducerIDRequest, reply func(*kmsg.InitProducerIDResponse),
) {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = noProducer.ID, noProducer.Epoch
	fail := func(err error) {
		resp.ErrorCode = codeOf(err, req.Version, 4)
		reply(resp)
	}
	if req.TransactionalID == nil || *req.TransactionalID == "" {
		fail(kerr.InvalidRequest)
		return
	}
	if ms := int64(req.TransactionTimeoutMillis); ms <= 0 || ms > c.opt.Settings().TxnMaxTimeout.Milliseconds() {
		fail(kerr.InvalidTransactionTimeout)
		return
	}
	if err := c.Err(); err != nil {
		fail(err)
		return
	}
	spare, err := c.opt.NextProducerID(ctx)
	if err != nil {
		c.log.Warn("no producer id for a transactional id", "err", err)
		fail(kerr.CoordinatorNotAvailable)
		return
	}
	e := initEntry{previous: noProducer, timeoutMs: req.TransactionTimeoutMillis, spare: spare}
	if req.ProducerID >= 0 && req.ProducerEpoch >= 0 {
		e.previous = Producer{req.ProducerID, req.ProducerEpoch}
	}
	q := &call{id: *req.TransactionalID, needsSettled: true, entry: func(settled txnmarker.Number) []byte {
		e.request = request{*req.TransactionalID, settled}
		return encodeInit(c.sm.Now(), &e)
	}, reply: func(res result) {
		if res.err != nil {
			fail(res.err)
			return
		}
		resp.ProducerID, resp.ProducerEpoch = res.txn.Producer.ID, res.txn.Producer.Epoch
		reply(resp)
	}}
	c.shard.Do(func() { c.do(q) })
}

// newEpochs is the version of EndTxn with which a client gets a new epoch for each transaction (KIP-890 part 2).
const newEpochs = 5

// End answers EndTxn once the outcome is decided. It may block while it gets a producer id.
func (c *Coordinator) End(ctx context.Context, req *kmsg.EndTxnRequest, reply func(*kmsg.EndTxnResponse)) {
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ProducerID, resp.ProducerEpoch = noProducer.ID, noProducer.Epoch
	fail := func(err error) {
		resp.ErrorCode = codeOf(err, req.Version, 2)
		reply(resp)
	}
	if req.TransactionalID == "" || req.ProducerID < 0 || req.ProducerEpoch < 0 {
		fail(kerr.InvalidRequest)
		return
	}
	e := endEntry{
		producer: Producer{req.ProducerID, req.ProducerEpoch},
		commit:   req.Commit,
		bump:     req.Version >= newEpochs,
		spare:    noProducer.ID,
	}
	if e.bump && e.producer.Epoch >= lastEpoch {
		var err error
		if e.spare, err = c.opt.NextProducerID(ctx); err != nil {
			c.log.Warn("no producer id for a transactional id", "err", err)
			fail(kerr.CoordinatorNotAvailable)
			return
		}
	}
	q := &call{id: req.TransactionalID, entry: func(settled txnmarker.Number) []byte {
		e.request = request{req.TransactionalID, settled}
		return encodeEnd(c.sm.Now(), &e)
	}, reply: func(res result) {
		if res.err != nil {
			c.refuseEnd(ctx, req, res, fail)
			return
		}
		if e.bump {
			resp.ProducerID, resp.ProducerEpoch = res.txn.Producer.ID, res.txn.Producer.Epoch
		}
		reply(resp)
	}}
	c.shard.Do(func() { c.do(q) })
}
