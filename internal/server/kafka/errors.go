package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// errorTable maps the errors of the packages below to Kafka's codes. The first match wins, so an error that wraps
// another comes before it. The errors of metadata have their code themselves, and package group answers with codes. The
// errors of the engine do not get here: package partition replaces them by its own.
var errorTable = []struct {
	is   error
	code *kerr.Error
}{
	{record.ErrShort, kerr.CorruptMessage},
	{record.ErrCorrupt, kerr.CorruptMessage},
	{record.ErrTooLarge, kerr.MessageTooLarge},
	{record.ErrUnsupportedCodec, kerr.UnsupportedCompressionType},
	{record.ErrInvalidRecord, kerr.InvalidRecord},
	{record.ErrUnsupportedMagic, kerr.UnsupportedForMessageFormat},
	{record.ErrTimestampType, kerr.InvalidTimestamp},
	{record.ErrTimestampRange, kerr.InvalidTimestamp},
	{partition.ErrNotLeader, kerr.NotLeaderForPartition},
	{partition.ErrLeadershipLost, kerr.NotLeaderForPartition},
	{partition.ErrBusy, kerr.NotEnoughReplicas}, // nothing was appended, and a client tries again
	{partition.ErrTimeout, kerr.RequestTimedOut},
	{partition.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
	{partition.ErrDuplicateSequence, kerr.DuplicateSequenceNumber}, // Produce answers it without error
	{partition.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	{partition.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
	{partition.ErrInvalidTxnState, kerr.InvalidTxnState},
	{partition.ErrLateBatch, kerr.InvalidTxnState},
	{partition.ErrMirror, kerr.PolicyViolation},
	{partition.ErrErased, kerr.InvalidRecord},
	{partition.ErrConcurrentTransactions, kerr.NotEnoughReplicas}, // as after ErrBusy
	{partition.ErrNotEnoughReplicasAfterAppend, kerr.NotEnoughReplicasAfterAppend},
	{partition.ErrNotEnoughReplicas, kerr.NotEnoughReplicas},
	{partition.ErrRemoteStore, kerr.KafkaStorageError},
	{partition.ErrFetching, kerr.KafkaStorageError},
	{partition.ErrMissing, kerr.KafkaStorageError},
	{partition.ErrNoRoom, kerr.KafkaStorageError},
	{partition.ErrStorage, kerr.KafkaStorageError},
	{wire.ErrLargeResponse, kerr.PolicyViolation},
	{acl.ErrCredentialsRevoked, kerr.ClusterAuthorizationFailed},
	{context.DeadlineExceeded, kerr.RequestTimedOut},
	{context.Canceled, kerr.RequestTimedOut},
}

// lookupError returns Kafka's error for err; nil if there is none.
func lookupError(err error) *kerr.Error {
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		return k
	}
	if m, ok := errors.AsType[*metadata.Error](err); ok {
		if known := kerr.TypedErrorForCode(m.Code); known != nil {
			return known
		}
	}
	for i := range errorTable {
		if errors.Is(err, errorTable[i].is) {
			return errorTable[i].code
		}
	}
	return nil
}

// errorCodes finds the codes of errors for responses, and counts them.
type errorCodes struct {
	log     *slog.Logger
	metrics *Metrics
}

// code returns the error code for err and counts the error. An error without a code is a fault of
// this node. It is logged, and the client gets UNKNOWN_SERVER_ERROR.
func (e *errorCodes) code(key int16, err error) int16 {
	if err == nil {
		return 0
	}
	k := lookupError(err)
	if k == nil {
		e.log.Error("request failed", "api", apiName(key), "err", err)
		k = kerr.UnknownServerError
	}
	e.metrics.failed(key, k)
	return k.Code
}

// counted counts an error code that does not come from code, and returns it.
func (e *errorCodes) counted(key, code int16) int16 {
	if k := kerr.TypedErrorForCode(code); k != nil {
		e.metrics.failed(key, k)
	}
	return code
}

// failure is one of Kafka's errors with a text for the case.
type failure struct {
	code *kerr.Error
	text string
}

func (f *failure) Error() string { return f.text }
func (f *failure) Unwrap() error { return f.code }

// failf returns an error with a code and a text for the client.
func failf(code *kerr.Error, format string, args ...any) error {
	return &failure{code: code, text: fmt.Sprintf(format, args...)}
}

// Refused returns the error for a request that the present cluster does not allow. advice names a change that would
// make it possible. Kafka's clients show only one text, so it has both.
func Refused(err error, advice string) error {
	return failf(kerr.InvalidRequest, "%v; %s", err, advice)
}

var (
	// errWaitsForOperator refuses a deletion in a cluster that is a copy or was put back.
	errWaitsForOperator = failf(kerr.OperationNotAttempted, "%v", confirm.ErrUnconfirmed)

	errACLsOff      = failf(kerr.SecurityDisabled, "the ACL mode is off: only superusers can list users and ACLs")
	errNotSuperuser = failf(kerr.SecurityDisabled, "only superusers can change users and ACLs until the ACL mode is on")
	// errUnknownTimestamp: a negative ListOffsets timestamp without a meaning.
	errUnknownTimestamp = failf(kerr.UnsupportedVersion, "no such special timestamp")
)

// message returns the text for a client; nil if it adds nothing to the code.
func message(err error) *string {
	if err == nil {
		return nil
	}
	if k := lookupError(err); k != nil && k.Error() == err.Error() {
		return nil
	}
	if m, ok := errors.AsType[*metadata.Error](err); ok && m.Message != "" {
		return &m.Message
	}
	return new(err.Error())
}

// textOf returns the text of an error for a client that needs one, even if it adds nothing to the code.
func textOf(err error) *string {
	if text := message(err); text != nil || err == nil {
		return text
	}
	text := err.Error()
	if k := lookupError(err); k != nil {
		text = k.Description
	}
	return &text
}

// partitionTexts counts the error texts of one response. A request names a partition in four bytes, so a text for each
// would multiply its size.
type partitionTexts int

const maxPartitionTexts = 1000

// of is textOf for the first errors, and nil for the others.
func (n *partitionTexts) of(err error) *string {
	if err == nil || *n == maxPartitionTexts {
		return nil
	}
	*n++
	return textOf(err)
}

// recordError is an error with the offsets of the invalid records.
type recordError struct {
	code    *kerr.Error // nil: INVALID_RECORD
	offsets []int32     // relative to the batch
	reason  string
	causes  []string // one for each offset
}

func (e *recordError) Error() string { return e.reason }
func (e *recordError) Unwrap() error { return cmp.Or(e.code, kerr.InvalidRecord) }

// invalidRecords returns the records of a recordError; nil for other errors.
func invalidRecords(err error) []kmsg.ProduceResponseTopicPartitionErrorRecord {
	e, ok := errors.AsType[*recordError](err)
	if !ok {
		return nil
	}
	all := make([]kmsg.ProduceResponseTopicPartitionErrorRecord, len(e.offsets))
	for i, offset := range e.offsets {
		all[i].RelativeOffset, all[i].ErrorMessage = offset, &e.causes[i]
	}
	return all
}

// errWrongResult is the error for a result that does not match its command.
func errWrongResult(cmd metadata.Command, res any) error {
	return fmt.Errorf("metadata answered %s with %T", cmd.Kind(), res)
}

// loginError returns the error with its Kafka code.
func loginError(err error) error {
	var failed *wire.LoginError
	switch {
	case errors.Is(err, wire.ErrNoLogins), errors.Is(err, wire.ErrNoHandshake):
		return failf(kerr.IllegalSaslState, "%v", err)
	case errors.Is(err, wire.ErrNoMechanism):
		return failf(kerr.UnsupportedSaslMechanism, "%v", err)
	case errors.As(err, &failed):
		return failf(kerr.SaslAuthenticationFailed, "%v", err)
	}
	return err
}
