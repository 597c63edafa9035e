package partition

import (
	"context"
	"errors"
	"fmt"

	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Errors of Append, Read and the other methods. kafka/errors.go maps each to a code
// of Kafka's protocol.
var (
	// ErrNotLeader: this replica does not lead, or does not serve yet.
	ErrNotLeader = errors.New("not the leader of the partition")
	// ErrLeadershipLost is the ErrNotLeader of a proposal whose outcome is unknown.
	ErrLeadershipLost = fmt.Errorf("%w any more, the outcome is unknown", ErrNotLeader)
	// ErrBusy: too much waits to be committed, or leadership is being handed over;
	// nothing was appended.
	ErrBusy = errors.New("too much in flight")
	// ErrNoRoom: the majority needs a replica whose disk is full; nothing was appended (rule 31).
	ErrNoRoom = errors.New("no majority of the partition's replicas has free disk space for more records")
	// ErrTimeout: not applied in time; the outcome is unknown.
	ErrTimeout = errors.New("request timed out, the outcome is unknown")
	// ErrOffsetOutOfRange: before the log start or above the high watermark.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrDuplicateSequence: the batch is one of the producer's last five. For the client this is not an
	// error: the result has the offset of the first one.
	ErrDuplicateSequence = errors.New("duplicate sequence number")
	// ErrOutOfOrderSequence: a gap in a producer's sequence, or an unknown producer
	// whose first sequence is not 0 (correctness rule 3).
	ErrOutOfOrderSequence = errors.New("out of order sequence number")
	// ErrInvalidProducerEpoch: a newer incarnation of the producer has written.
	ErrInvalidProducerEpoch = errors.New("invalid producer epoch")
	// ErrInvalidTxnState: a batch without a transaction from a producer that has one open here, or a batch whose header
	// and TxnRef disagree on whether it belongs to a transaction.
	ErrInvalidTxnState = errors.New("invalid transaction state")
	// ErrLateBatch: the batch's transaction has ended here.
	ErrLateBatch = errors.New("the batch's transaction has ended")
	// ErrConcurrentTransactions: another transaction of the producer is open here. The client repeats the request.
	ErrConcurrentTransactions = errors.New("another transaction of the producer is open")
	// ErrMirror: a client cannot write to a mirror, or remove its records.
	ErrMirror = errors.New("the partition is a mirror")
	// ErrErased: a batch has a dead-letter record or a redriven one, whose original has just been erased.
	ErrErased = errors.New("the original of a record has been erased")
	// ErrNoMirror: the partition is not a mirror, or its mirror has ended.
	ErrNoMirror = errors.New("the partition is not a mirror")
	// ErrMirrorEnd: the log of a mirror does not end where an entry requires it.
	ErrMirrorEnd = errors.New("the log ends at another offset")
	// ErrSourceEpoch: a leader epoch of a mirror's source has reached the term of the partition.
	ErrSourceEpoch = errors.New("the source's leader epoch is too high")
	// ErrNotEnoughReplicas: too few voters are alive; nothing was appended (rule 27).
	ErrNotEnoughReplicas = errors.New("fewer in-sync replicas than required")
	// ErrNotEnoughReplicasAfterAppend: appended, but not on enough voters in time.
	ErrNotEnoughReplicasAfterAppend = errors.New("appended, but to fewer in-sync replicas than required")
	// ErrStorage: the replica's files cannot be read or written.
	ErrStorage = errors.New("storage error")
	// ErrCorrupt: an entry, a checkpoint's blob or a file is corrupt.
	// The replica must be quarantined.
	ErrCorrupt = errors.New("corrupt partition state")
)

// engineErrors maps the errors of the engine, and those of an ended context, to those of this
// package. Requests never get the engine's other errors.
var engineErrors = []struct{ engine, here error }{
	{raftgroup.ErrNotLeader, ErrNotLeader},
	{raftgroup.ErrLeadershipLost, ErrLeadershipLost},
	{raftgroup.ErrBusy, ErrBusy},
	{raftgroup.ErrNoRoom, ErrNoRoom},
	{raftgroup.ErrTooLarge, record.ErrTooLarge},
	{raftgroup.ErrTimeout, ErrTimeout},
	{raftgroup.ErrNotEnoughReplicasAfterAppend, ErrNotEnoughReplicasAfterAppend},
	{raftgroup.ErrQuarantined, ErrStorage},
	{raftgroup.ErrStopped, ErrLeadershipLost},
	{context.DeadlineExceeded, ErrTimeout},
	{context.Canceled, ErrTimeout},
}

// translate returns the error of this package for one of the engine; nil if there is none.
func translate(err error) error {
	for _, m := range engineErrors {
		if errors.Is(err, m.engine) {
			return m.here
		}
	}
	return nil
}

// fromEngine returns the error that a request gets for one of the engine.
func fromEngine(err error) error {
	if err == nil {
		return nil
	}
	if here := translate(err); here != nil {
		return here
	}
	return fmt.Errorf("%w: %w", ErrStorage, err)
}

// HideEngine replaces an error of the engine by the one of this package and keeps its text. It
// returns other errors unchanged. The broker uses it for commands of the metadata group, which fail
// for the same reasons as appends.
func HideEngine(err error) error {
	if here := translate(err); here != nil {
		return &hidden{text: err.Error(), is: here}
	}
	return err
}

type hidden struct {
	text string
	is   error
}

func (h *hidden) Error() string { return h.text }
func (h *hidden) Unwrap() error { return h.is }

// fromSegment returns the error that a reader gets for one of the segments.
func fromSegment(err error) error {
	switch {
	case err == nil || errors.Is(err, ErrFetching) || errors.Is(err, ErrRemoteStore):
		return err
	case errors.Is(err, segment.ErrOutOfRange):
		return fmt.Errorf("%w: %w", ErrOffsetOutOfRange, err)
	case errors.Is(err, segment.ErrCorrupt) || errors.Is(err, ErrCorrupt):
		return fmt.Errorf("%w: %w: %w", ErrStorage, raftgroup.ErrCorrupt, err)
	default:
		return fmt.Errorf("%w: %w", ErrStorage, err)
	}
}
