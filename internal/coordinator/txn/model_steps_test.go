package txn

import (
	"math/bits"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// modelCoordinator is the state of the client's transactional id, and the part of the leader's memory that matters.
type modelCoordinator struct {
	epoch         int8
	phase         Phase
	number        int8
	participants  partSet
	applied       partSet // participants that have applied the marker, as the leader knows
	next          partSet // participants of the next transaction, number + 1; it waits until this one is settled
	committed     bool
	marked        int8 // the epoch in the markers
	answered      answeredRequest
	answeredEpoch int8
	// addConn and endConn are the newest connections that brought requests of each kind (T21).
	addConn, endConn int8
}

// modelRequest is an entry of the coordinator. Its epochs belong to the only producer id; -1 is none.
type modelRequest struct {
	kind     entryKind
	epoch    int8
	previous int8
	part     int8
	commit   bool
	bump     bool
	settled  bool
	early    bool
}

type modelAnswer struct {
	coordinator modelCoordinator
	err         error
}

// modelAnswers remembers answers of the apply code: a search asks the same millions of times.
var modelAnswers = map[modelQuestion]modelAnswer{}

type modelQuestion struct {
	coordinator modelCoordinator
	request     modelRequest
}

const modelProducer = 7

// call applies an entry with the real code.
func (c *modelCoordinator) call(req modelRequest) error {
	question := modelQuestion{*c, req}
	if a, ok := modelAnswers[question]; ok {
		*c = a.coordinator
		return a.err
	}
	s := newState()
	if c.epoch >= 0 {
		s.put(c.txn())
	}
	res, err := s.apply(raftgroup.Entry{Term: 1, Index: ident.Index(c.number) + 1, Data: c.encode(req)})
	if err != nil {
		panic(err)
	}
	c.load(s.txn("a"))
	modelAnswers[question] = modelAnswer{*c, res.err}
	return res.err
}

func (c *modelCoordinator) encode(req modelRequest) []byte {
	r := request{id: "a"}
	if req.settled {
		r.settled = c.txn().Number
	}
	p := Producer{modelProducer, int16(req.epoch)}
	switch req.kind {
	case kindInit:
		previous := noProducer
		if req.previous >= 0 {
			previous = Producer{modelProducer, int16(req.previous)}
		}
		return encodeInit(0, &initEntry{request: r, previous: previous, spare: modelProducer})
	case kindEnlist:
		return encodeEnlist(0, &enlistEntry{
			request: r, producer: p, participants: []ident.RaftGroupID{
				ident.RaftGroupID(req.part) + 1,
			}, early: req.early,
		})
	case kindEnd:
		return encodeEnd(0, &endEntry{request: r, producer: p, commit: req.commit, bump: req.bump, spare: -1})
	case kindSettled:
		return encodeSettled(0, []txnmarker.Number{c.txn().Number})
	default:
		return encodeExpire(0, &expireEntry{"a", c.txn().Number})
	}
}

// txn returns the state that c stands for.
func (c *modelCoordinator) txn() Txn {
	t := Txn{ID: "a", Producer: Producer{modelProducer, int16(c.epoch)}, Phase: c.phase, Committed: c.committed}
	if c.number > 0 {
		t.Number = txnmarker.Number{Term: 1, Index: ident.Index(c.number)}
	}
	t.Participants = c.participants.groups()
	if c.next != 0 {
		t.next = nextTxn{
			number: txnmarker.Number{Term: 1, Index: ident.Index(c.number) + 1}, participants: c.next.groups(),
		}
	}
	if c.phase.Decided() {
		t.markedAs, t.coordinator = Producer{modelProducer, int16(c.marked)}, 1
	}
	if c.answered != answeredNone {
		t.answered = answered{c.answered, Producer{modelProducer, int16(c.answeredEpoch)}}
	}
	return t
}

func (s partSet) groups() (gs []ident.RaftGroupID) {
	for p := range modelParts {
		if s&only(p) != 0 {
			gs = append(gs, ident.RaftGroupID(p)+1)
		}
	}
	return gs
}

func partsOf(gs []ident.RaftGroupID) (s partSet) {
	for _, g := range gs {
		s |= only(int(g) - 1)
	}
	return s
}

// load is the reverse of txn.
func (c *modelCoordinator) load(t *Txn) {
	if int8(t.Number.Index) != c.number || t.Phase == PhaseIdle {
		c.applied = 0
	}
	c.epoch = int8(t.Producer.Epoch)
	c.phase = t.Phase
	c.number = int8(t.Number.Index)
	c.committed = t.Committed
	c.participants, c.next = partsOf(t.Participants), partsOf(t.next.participants)
	c.marked, c.answered, c.answeredEpoch = int8(t.markedAs.Epoch), t.answered.request, int8(t.answered.producer.Epoch)
}

// isSettled reports whether the leader knows that the last transaction has ended in all participants.
func (c *modelCoordinator) isSettled() bool { return c.phase.Decided() && c.applied == c.participants }

// enlist returns the TxnRef of a transaction. The next one may begin before the last one is settled. The client then
// gets no TxnRef yet, and asks again.
func (r *rules) enlist(w *modelWorld, epoch int8, p int) (number int8, err error) {
	c := &w.coordinator
	if epoch == c.epoch && c.next&only(p) != 0 && (c.isSettled() || r.begins) {
		return c.number + 1, nil // needs no entry
	}
	early := c.phase.Decided() && !c.isSettled() && !r.begins
	err = r.ask(w, modelRequest{kind: kindEnlist, epoch: epoch, part: int8(p), early: early})
	switch {
	case err == nil && early && r.hasty:
		return c.number + 1, nil
	case err == nil && early:
		err = kerr.ConcurrentTransactions
	}
	return c.number, err
}

// ask applies an entry. The leader adds that the last transaction is settled, if it is.
func (r *rules) ask(w *modelWorld, req modelRequest) error {
	c := &w.coordinator
	if req.kind == kindEnlist && c.phase != PhaseOpen && c.number == modelNumbers {
		return kerr.ConcurrentTransactions // the model ends here
	}
	req.settled = c.isSettled() || (c.phase.Decided() && r.begins)
	err := c.call(req)
	if m := &w.markers[max(c.number, 1)-1]; c.phase.Decided() && m.outcome == undecided {
		*m = modelMarker{participants: c.participants, epoch: c.marked, outcome: aborted}
		if c.committed {
			m.outcome = committed
		}
	}
	return err
}

// coordinatorSteps are timeouts, and markers that arrive.
func (r *rules) coordinatorSteps(w *modelWorld, f visit) {
	if w.coordinator.phase == PhaseOpen {
		n := *w
		_ = r.ask(&n, modelRequest{kind: kindExpire})
		f(n, "transaction %[1]d expires", int(w.coordinator.number), 0)
	}
	if c := &w.coordinator; c.next != 0 {
		n := *w
		n.coordinator.applied = 0
		if c.applied != 0 {
			f(n, "another coordinator sends the markers of transaction %[1]d again", int(c.number), 0)
		}
		n = *w
		if c.isSettled() {
			_ = r.ask(&n, modelRequest{kind: kindSettled})
			f(n, "transaction %[1]d is settled in the log", int(c.number), 0)
		}
	}
	for i, m := range w.markers {
		for p := range modelParts {
			if m.participants&only(p) == 0 {
				continue
			}
			n := *w
			n.parts[p].mark(r, int8(i)+1, m)
			if int(n.coordinator.number) == i+1 && n.coordinator.phase.Decided() {
				n.coordinator.applied |= only(p)
			}
			f(n, "partition %[2]d gets the marker of transaction %[1]d", i+1, p)
		}
	}
}

// modelMarker is the marker of a decided transaction, for all its participants.
type modelMarker struct {
	participants partSet
	epoch        int8
	outcome      modelOutcome
}

// modelPart is the state of a producer in a partition.
type modelPart struct {
	epoch   int8                       // -1: it knows none
	next    int8                       // the sequence that continues; -1: it knows no batch
	open    int8                       // the number of the open transaction
	last    int8                       // the last ended number
	batches uint8                      // the sequences of the open transaction's batches, as bits
	records [modelTxns]int8            // the number with which the record of each client transaction was appended
	ended   [modelNumbers]modelOutcome // outcomes of transactions that had records here
	twice   bool                       // a record was appended twice
}

func (q *modelPart) mark(r *rules, number int8, m modelMarker) {
	if (number <= q.last && !(r.opensAgain && q.open == number)) || (r.ignoresEmpty && q.open != number) {
		return
	}
	q.last = max(q.last, number)
	if q.open == number {
		q.ended[number-1], q.open = m.outcome, 0
		if !r.remembers {
			q.batches = 0
		}
	}
	if q.epoch < 0 {
		q.epoch = m.epoch // still no sequence
	} else if m.epoch > q.epoch {
		q.epoch, q.next, q.batches = m.epoch, 0, 0
	}
}

// append applies the batch of the client's transaction k. It reports whether the client gets a good answer.
func (q *modelPart) append(r *rules, number int8, k int, epoch, sequence int8) bool {
	late := number <= q.last && !r.opensAgain
	if late || (q.open != 0 && q.open != number) || epoch < q.epoch {
		return false
	}
	known := epoch == q.epoch && q.next >= 0
	free := r.v1 && q.next < 0 && (q.epoch < 0 || q.epoch == epoch)
	switch {
	case known && q.batches&(1<<sequence) != 0:
		return true // a duplicate
	case known && sequence != q.next, !known && sequence != 0 && !free:
		return false
	case !known:
		q.batches = 0
	}
	q.epoch, q.next, q.open = epoch, sequence+1, number
	q.batches |= 1 << sequence
	q.twice = q.twice || q.records[k] != 0
	q.records[k] = number
	return true
}

// modelTxn is a transaction of the client: its content, and its messages that are sent and may arrive.
type modelTxn struct {
	epoch     int8
	fate      modelOutcome // as the client knows it, when it has gone on
	sequences [modelParts]int8
	adds      [modelConns]partSet // AddPartitionsToTxn, by connection
	commits   uint8               // EndTxn, a bit for each connection
	aborts    uint8
	batches   partSet               // Produce
	txnRefs   [modelParts]numberSet // batches that have got a TxnRef and are not appended yet
	added     partSet               // answers
	appended  partSet
	end       modelOutcome
	nextEpoch int8
}

// requestSteps are the requests to the coordinator that arrive.
func (r *rules) requestSteps(w *modelWorld, k int, f visit) {
	x := &w.txns[k]
	for conn := range modelConns {
		bit := uint8(1) << conn
		for p := range modelParts {
			if x.adds[conn]&only(p) != 0 && r.isNext(w, k, conn, false) {
				n := *w
				r.add(&n, k, conn, p)
				f(n, "the coordinator gets the request to add partition %[2]d to the client's transaction %[1]d", k+1,
					p)
			}
		}
		if (x.commits|x.aborts)&bit == 0 || !r.isNext(w, k, conn, true) {
			continue
		}
		for _, o := range []modelOutcome{committed, aborted} {
			if (o == committed && x.commits&bit == 0) || (o == aborted && x.aborts&bit == 0) {
				continue
			}
			n := *w
			r.end(&n, k, conn, o)
			f(n, [...]string{
				committed: "the coordinator gets the commit of the client's transaction %d over connection %d",
				aborted:   "the coordinator gets the abort of the client's transaction %d over connection %d",
			}[o], k+1, conn+1)
		}
	}
}

// ordered reports whether requests arrive once and in order on each connection, and an older connection is ignored
// (T21). The coordinator does not need this for clients with an epoch for each transaction.
func (r *rules) ordered() bool { return r.v1 && !r.anyConnection }

// isNext reports whether a request is the next one of its connection.
func (r *rules) isNext(w *modelWorld, k, conn int, end bool) bool {
	if !r.ordered() {
		return true
	}
	for i := range k {
		x := &w.txns[i]
		if x.adds[conn] != 0 || (x.commits|x.aborts)&(1<<conn) != 0 {
			return false
		}
	}
	return !end || w.txns[k].adds[conn] == 0
}

func (r *rules) add(w *modelWorld, k, conn, p int) {
	c, x := &w.coordinator, &w.txns[k]
	if r.ordered() {
		x.adds[conn] &^= only(p)
		c.addConn = max(c.addConn, int8(conn))
	}
	if _, err := r.enlist(w, x.epoch, p); err == nil {
		x.added |= only(p)
	} else if r.ordered() {
		x.adds[conn] |= only(p) // the client repeats it
	}
}

func (r *rules) end(w *modelWorld, k, conn int, o modelOutcome) {
	c, x := &w.coordinator, &w.txns[k]
	if r.ordered() {
		x.commits &^= 1 << conn
		x.aborts &^= 1 << conn
		c.endConn = max(c.endConn, int8(conn))
	}
	if r.ask(w, modelRequest{kind: kindEnd, epoch: x.epoch, commit: o == committed, bump: !r.v1}) == nil {
		x.end, x.nextEpoch = o, c.epoch
	}
}

// batchSteps are batches that arrive at a partition's leader, and those that it appends.
func (r *rules) batchSteps(w *modelWorld, k int, f visit) {
	for p := range modelParts {
		x := &w.txns[k]
		if x.batches&only(p) != 0 {
			if n := *w; r.getTxnRef(&n, k, p) || n.coordinator != w.coordinator {
				f(n, "the leader of partition %[2]d asks for a ticket for the client's transaction %[1]d", k+1, p)
			}
		}
		for set := x.txnRefs[p]; set != 0; set &= set - 1 {
			number := int8(bits.TrailingZeros8(uint8(set)))
			n := *w
			good := n.parts[p].append(r, number, k, x.epoch, x.sequences[p])
			f(n, "partition %[2]d appends the client's transaction %[1]d, and the answer is lost", k+1, p)
			if good {
				n.txns[k].appended |= only(p)
				f(n, "partition %[2]d appends the client's transaction %[1]d", k+1, p)
			}
		}
	}
}

// getTxnRef lets a partition's leader ask the coordinator. A V1 client has added the partition itself. For it, a
// deposed coordinator may answer from its old state.
func (r *rules) getTxnRef(w *modelWorld, k, p int) bool {
	c, x := &w.coordinator, &w.txns[k]
	if !r.v1 {
		number, err := r.enlist(w, x.epoch, p)
		if err == nil {
			x.txnRefs[p] |= 1 << number
		}
		return err == nil
	}
	for i, m := range w.markers {
		if m.participants&only(p) != 0 {
			x.txnRefs[p] |= 2 << i
		}
	}
	if c.epoch == x.epoch && c.phase == PhaseOpen && c.participants&only(p) != 0 {
		x.txnRefs[p] |= 1 << c.number
	}
	if c.epoch == x.epoch && c.next&only(p) != 0 && w.ended(c.number) {
		x.txnRefs[p] |= 2 << c.number
	}
	return x.txnRefs[p] != 0
}
