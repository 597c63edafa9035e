package partition

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// Replica has the methods of *raftgroup.Replica that a Partition uses.
type Replica interface {
	// Propose appends data as one entry; proposals of one goroutine keep their order.
	Propose(data []byte, opt raftgroup.ProposeOptions, w raftgroup.Waiter)
	// ReadIndex calls done once this replica has applied everything committed before.
	ReadIndex(deadline time.Time, done func(ident.Index, error))
	// IsLeader reports whether this replica leads and may serve (correctness rule 25).
	IsLeader() bool
	// ServeReaders reports whether this replica follows and may serve clients.
	ServeReaders() bool
	// SentReaders records that this leader has sent clients to another node.
	SentReaders(to ident.NodeID)
	// Alive is the number of voters on connected nodes.
	Alive() int
	// ReportCorruption reports stored data that is corrupt.
	ReportCorruption(err error)
	// Prepare returns nil when a majority of the voters has a prepared file on disk.
	Prepare(ctx context.Context, f raftgroup.PreparedFile) error
	// ReleasePrepared removes a prepared file that no entry names.
	ReleasePrepared(name string)
}

var (
	_ Replica                = (*raftgroup.Replica)(nil)
	_ raftgroup.StateMachine = (*StateMachine)(nil)
	_ raftgroup.RoleWatcher  = (*StateMachine)(nil)
	_ raftgroup.OpenFunc     = Opener{}.Open
)

// Partition serves clients' requests with one local replica of a topic partition. All
// methods may be called from any goroutine.
type Partition struct {
	replica Replica
	sm      *StateMachine
	traffic atomic.Uint64
	gate    Gate // nil: all batches pass

	// turn has a token while the leader compacts, or proposes another change of the sealed segments.
	turn chan struct{}
	// covered is the end of the log that the last pass has covered completely.
	covered atomic.Int64
	// erasedBelow is the log start at the last EraseBelowStart.
	erasedBelow atomic.Int64
	// future has the result of FutureRecord.
	future atomic.Pointer[sighting]
	seen   sightings
}

// New returns the serving side of a replica whose state machine is sm.
func New(replica Replica, sm *StateMachine) *Partition {
	return &Partition{replica: replica, sm: sm, turn: make(chan struct{}, 1)}
}

// takeTurn returns false if other work has the turn.
func (p *Partition) takeTurn() bool {
	select {
	case p.turn <- struct{}{}:
		return true
	default:
		return false
	}
}

func (p *Partition) endTurn() { <-p.turn }

// AppendOptions define when an append is complete.
type AppendOptions struct {
	// Acks is that of the request: -1 waits for MinISR voters; 0 and 1 wait for the commit, which is
	// more than Kafka promises.
	Acks int16
	// Timeout limits the wait; 0 means no limit.
	Timeout time.Duration
	// MinISR is min.insync.replicas, for Acks -1.
	MinISR int
	// TxnRef identifies the batch's transaction. It is zero if there is none.
	TxnRef txnmarker.TxnRef
	// AnySequence lets a transaction's producer begin at any sequence if the partition may have forgotten it. Clients
	// before KIP-890 part 2 need this, because they do not start again at 0 with each transaction.
	AnySequence bool
	// Admitter decides about a producer that the partition does not know; nil admits all. It is told the RaftGroup.
	Admitter  Admitter
	RaftGroup ident.RaftGroupID
	// Light is raftgroup.ProposeOptions.Light.
	Light bool
	// MayCopy is for a batch that may have dead-letter records or redriven ones. Append refuses copies of erased records.
	MayCopy bool
}

// AppendResult is the result of an append.
type AppendResult struct {
	// BaseOffset is the offset of the first record; -1 if the batch is not in the log, or if this
	// is unknown.
	BaseOffset int64
	// LogAppendTimeMs is the batch's timestamp if its type is LogAppendTime, else -1.
	LogAppendTimeMs int64
	LogStartOffset  int64
	Err             error
}

// appendWaiter answers one append.
type appendWaiter struct {
	p    *Partition
	time int64
	done func(AppendResult)
}

// Applied implements raftgroup.Waiter.
func (w *appendWaiter) Applied(_ ident.Index, _ ident.Term, res raftgroup.Result, err error) {
	r := AppendResult{BaseOffset: -1, LogAppendTimeMs: w.time, LogStartOffset: -1, Err: fromEngine(err)}
	if o, ok := res.(*outcome); ok {
		r.BaseOffset, r.LogStartOffset = o.baseOffset, o.logStart
		if r.Err == nil {
			r.Err = o.err
		}
	}
	if r.LogStartOffset < 0 {
		r.LogStartOffset = w.p.LogStartOffset()
	}
	w.done(r)
}

// Append proposes one validated batch. Batches of one goroutine keep their order.
// done is called exactly once, perhaps before Append returns, and must not block.
// batch may be reused when Append returns. Errors in the result: ErrNotLeader
// (ErrLeadershipLost), ErrBusy, ErrNoRoom, ErrTimeout, ErrNotEnoughReplicas,
// ErrNotEnoughReplicasAfterAppend, ErrDuplicateSequence (with the offset),
// ErrOutOfOrderSequence, ErrInvalidProducerEpoch, ErrInvalidTxnState, ErrLateBatch, ErrConcurrentTransactions,
// ErrMirror, ErrErased, ErrStorage, record's ErrCorrupt for bytes that are not exactly one batch, and ErrTooLarge above
// MaxBatch.
// Append does not check the batch's checksum: the raftlog of each replica does, before it stores the entry (Checksum).
// The result can also have the errors of a Gate and of an Admitter.
func (p *Partition) Append(batch []byte, opt AppendOptions, done func(AppendResult)) {
	if p.gate != nil {
		p.appendThroughGate(batch, opt, done)
		return
	}
	p.append(batch, opt, 0, done)
}

// append is Append without the Gate. If epoch is not 0, the batch is appended only in this leader epoch.
func (p *Partition) append(batch []byte, opt AppendOptions, epoch int32, done func(AppendResult)) {
	w := &appendWaiter{p: p, time: -1, done: done}
	fail := func(err error) {
		done(AppendResult{BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: p.LogStartOffset(), Err: err})
	}
	h, err := record.Header(batch)
	switch {
	case err != nil:
		fail(err)
		return
	case h.Size() != len(batch):
		fail(fmt.Errorf("%w: batch of %d bytes in %d", record.ErrCorrupt, h.Size(), len(batch)))
		return
	case len(batch) > MaxBatch:
		fail(fmt.Errorf("%w: %d bytes, at most %d are possible", record.ErrTooLarge, len(batch), MaxBatch))
		return
	case h.IsTransactional() == opt.TxnRef.IsZero():
		fail(fmt.Errorf("%w: transactional is %v, the transaction %v", ErrInvalidTxnState, h.IsTransactional(),
			opt.TxnRef))
		return
	case opt.MayCopy && p.sm.erasures.Recent().hasCopy(h):
		fail(ErrErased)
		return
	}
	lead := p.leading()
	if lead == nil {
		p.Refused(batch)
		fail(ErrNotLeader)
		return
	}
	if h.TimestampType() == record.LogAppendTime {
		w.time = h.MaxTimestamp()
	}
	now := time.Now()
	ms := lead.stamp(now)
	if !opt.TxnRef.IsZero() {
		p.Remember(h.ProducerID(), h.ProducerEpoch(), opt.TxnRef)
	}
	b, err := p.sm.entryFor(h, &opt, ms)
	if err != nil {
		fail(err)
		return
	}
	b.bytes = batch
	po := raftgroup.ProposeOptions{Term: ident.Term(epoch), Release: releaseEntry, Light: opt.Light, Records: true}
	if opt.Timeout > 0 {
		po.Deadline = now.Add(opt.Timeout)
	}
	if opt.Acks == -1 && opt.MinISR > 1 {
		if alive := p.replica.Alive(); alive < opt.MinISR {
			fail(fmt.Errorf("%w: %d alive, %d required", ErrNotEnoughReplicas, alive, opt.MinISR))
			return
		}
		po.MinReplicas = opt.MinISR
	}
	p.traffic.Add(uint64(len(batch)))
	p.replica.Propose(encodeBatch(ms, b), po, w)
}

// Refused informs the partition about a batch that is refused before Append. The producer will send it again, and its
// later batches must not overtake it.
func (p *Partition) Refused(batch []byte) {
	if h, err := record.Header(batch); err == nil {
		_, _ = p.sm.entryFor(h, &AppendOptions{}, p.sm.view.Load().maxTime) // only an Admitter has errors
	}
}

// leading returns this replica's role if it leads and serves, else nil.
func (p *Partition) leading() *role {
	if p.sm.waitsForOrigin() {
		return nil
	}
	return p.elected()
}

// elected is leading, but also for a partition that waits for Begin.
func (p *Partition) elected() *role {
	if r := p.sm.role.Load(); r != nil && r.leading && p.replica.IsLeader() {
		return r
	}
	return nil
}

// Leader reports whether this replica leads and serves, and its leader epoch.
func (p *Partition) Leader() (ok bool, epoch int32) {
	r := p.sm.role.Load()
	if r == nil {
		return false, -1
	}
	return r.leading && p.replica.IsLeader() && !p.sm.waitsForOrigin(), r.epoch
}

// LeaderSince returns when this replica has learned of the present leader. The election was no later.
func (p *Partition) LeaderSince() time.Time {
	if r := p.sm.role.Load(); r != nil {
		return r.since
	}
	return time.Now()
}

// HighWatermark returns the offset after the last committed and applied record.
func (p *Partition) HighWatermark() int64 { return p.sm.view.Load().next }

// LastStable returns the last stable offset: all transactions with records below it have ended. It is at most the high
// watermark.
func (p *Partition) LastStable() int64 { return p.sm.view.Load().stable }

// LogStartOffset returns the first readable offset.
func (p *Partition) LogStartOffset() int64 { return p.sm.view.Load().start }

// Config returns the last applied Config with its defaults.
func (p *Partition) Config() Config { return p.sm.view.Load().cfg }

// Size returns the bytes of the log that are on the disk.
func (p *Partition) Size() int64 {
	log := p.sm.view.Load().log
	_, missing := log.Missing()
	return max(0, log.Size()-missing)
}

// Traffic returns how many bytes clients have written and read here since the start of the node.
func (p *Partition) Traffic() uint64 { return p.traffic.Load() }

// Scrub reads every batch and checks its CRC and order. With a limit it reads the device instead of the page cache, not
// faster than limit permits. If it finds corruption, the engine repairs the replica.
func (p *Partition) Scrub(ctx context.Context, limit segment.Limit) error {
	return p.report(p.sm.verify(ctx, limit))
}

// Watch notifies w whenever the high watermark, the log start or the
// leadership changes, until Unwatch. The caller must read these after Watch, so that it
// misses no change.
func (p *Partition) Watch(w *Watcher) { p.sm.watchers.add(w) }

// Unwatch ends Watch. w may be notified once more while Unwatch runs.
func (p *Partition) Unwatch(w *Watcher) { p.sm.watchers.remove(w) }

// read calls fn with the current view. If fn finds corrupt data, the engine repairs the replica.
func (p *Partition) read(fn func(*view) error) error { return p.report(p.sm.read(fn)) }

// report returns err. If data is corrupt, or the device cannot read it any more, the engine repairs the replica.
func (p *Partition) report(err error) error {
	if errors.Is(err, raftgroup.ErrCorrupt) || errors.Is(err, segment.ErrUnreadable) {
		p.replica.ReportCorruption(err)
	}
	return err
}

// read calls fn with the current view, and again if an install has replaced the log in the meantime.
func (s *StateMachine) read(fn func(*view) error) error {
	for {
		v := s.view.Load()
		err := fn(v)
		switch {
		case err == nil || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrOffsetOutOfRange):
			return err
		case errors.Is(err, segment.ErrClosed) && s.view.Load() != v:
			continue
		default:
			return fromSegment(err)
		}
	}
}

// RecordAt is the place of a record in the log and in time, and the leader epoch that wrote it. All are -1 if there is
// no such record.
type RecordAt struct {
	Offset, Timestamp int64
	Epoch             int32
}

var noRecord = RecordAt{-1, -1, -1}

// OffsetForTimestamp returns the first record whose timestamp is ts or later.
func (p *Partition) OffsetForTimestamp(ts int64) (RecordAt, error) {
	return p.lookUp(func(v *view) (segment.RecordAt, bool, error) { return v.log.OffsetForTimestamp(ts, v.next) })
}

// MaxTimestamp returns the first record with the largest timestamp.
func (p *Partition) MaxTimestamp() (RecordAt, error) {
	return p.lookUp(func(v *view) (segment.RecordAt, bool, error) { return v.log.MaxTimestamp(v.next) })
}

func (p *Partition) lookUp(fn func(*view) (segment.RecordAt, bool, error)) (RecordAt, error) {
	found := noRecord
	err := p.read(func(v *view) error {
		r, ok, err := fn(v)
		if ok && err == nil {
			found = RecordAt{r.Offset, r.Timestamp, v.epochs.at(r.Offset)}
		}
		return err
	})
	return found, err
}

// EpochAt returns the leader epoch that wrote an offset, also if compaction has removed its record. From the high
// watermark on, it is the last epoch that wrote any. It is -1 if that is unknown, as before the log start.
func (p *Partition) EpochAt(offset int64) int32 { return p.sm.view.Load().epochs.at(offset) }

// EpochEndOffset returns the largest leader epoch at or below epoch, and the offset
// after its last record. It returns (-1, -1) if epoch is newer than this leader's.
func (p *Partition) EpochEndOffset(epoch int32) (foundEpoch int32, endOffset int64) {
	v := p.sm.view.Load()
	_, current := p.Leader()
	current = max(current, v.epochs.last()) // apply may know a new leader earlier than the role
	return v.epochs.end(epoch, current, v.next)
}

// ReadIndex returns when this replica has applied all entries that were committed
// at the time of the call. The high watermark is then not below one that any client has
// seen (correctness rule 26).
func (p *Partition) ReadIndex(ctx context.Context) error {
	done := make(chan error, 1)
	deadline, _ := ctx.Deadline()
	p.replica.ReadIndex(deadline, func(_ ident.Index, err error) { done <- err })
	select {
	case err := <-done:
		return fromEngine(err)
	case <-ctx.Done():
		return fromEngine(ctx.Err())
	}
}

// SetLogStart moves the log start to offset on all replicas (DeleteRecords) and
// returns when this replica has applied it. An offset at or below the current start changes
// nothing. It waits until a rollback has copied the records. Errors: those of Append; ErrOffsetOutOfRange above the
// high watermark.
func (p *Partition) SetLogStart(ctx context.Context, offset int64) error {
	if err := p.Back().await(ctx, offset); err != nil {
		return err
	}
	return p.command(ctx, KindLogStart, binary.BigEndian.AppendUint64(nil, uint64(offset)))
}

// SetConfig changes the settings of apply on all replicas and returns when this replica has applied
// them.
func (p *Partition) SetConfig(ctx context.Context, c Config) error {
	payload, err := json.Marshal(c.complete())
	if err != nil {
		return err
	}
	return p.command(ctx, KindConfig, payload)
}

// waiterFunc is a function that implements raftgroup.Waiter.
type waiterFunc func(res raftgroup.Result, err error)

// Applied implements raftgroup.Waiter.
func (f waiterFunc) Applied(_ ident.Index, _ ident.Term, res raftgroup.Result, err error) {
	f(res, err)
}

// command proposes an entry without a batch and waits until it is applied.
func (p *Partition) command(ctx context.Context, kind Kind, payload []byte) error {
	done := make(chan error, 1)
	p.propose(ctx, kind, payload, func(res raftgroup.Result, err error) { done <- resultError(res, err) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fromEngine(ctx.Err())
	}
}

// resultError returns the error of a proposal: that of the engine, or why apply has refused the entry.
func resultError(res raftgroup.Result, err error) error {
	if o, ok := res.(*outcome); ok && err == nil {
		return o.err
	}
	return fromEngine(err)
}

func (p *Partition) propose(ctx context.Context, kind Kind, payload []byte, w waiterFunc) {
	lead := p.leading()
	if lead == nil {
		w(nil, raftgroup.ErrNotLeader)
		return
	}
	deadline, _ := ctx.Deadline()
	p.replica.Propose(encodeEntry(kind, lead.stamp(time.Now()), payload), raftgroup.ProposeOptions{Deadline: deadline},
		w)
}
