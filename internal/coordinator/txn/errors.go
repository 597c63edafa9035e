package txn

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
)

// ErrGone is the result of Options.Mark for a participant that was deleted.
var ErrGone = errors.New("txn: the participant was deleted")

// errorOf returns Kafka's error for one of the shard, of a proposal or of an applied entry; nil for nil. Clients
// repeat a request after all of these but the last. After CoordinatorNotAvailable the entry may still be applied.
func errorOf(err error) error {
	var k *kerr.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &k):
		return k
	case errors.Is(err, shard.ErrLoading):
		return kerr.CoordinatorLoadInProgress
	case errors.Is(err, raftgroup.ErrNotLeader), errors.Is(err, raftgroup.ErrLeadershipLost),
		errors.Is(err, raftgroup.ErrStopped), errors.Is(err, raftgroup.ErrQuarantined):
		return kerr.NotCoordinator
	case errors.Is(err, raftgroup.ErrBusy), errors.Is(err, raftgroup.ErrTimeout),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return kerr.CoordinatorNotAvailable
	default:
		return kerr.UnknownServerError
	}
}

// IsElsewhere reports whether a request can succeed at another coordinator or a little later.
func IsElsewhere(err error) bool {
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable) ||
		errors.Is(err, kerr.CoordinatorLoadInProgress)
}

// codeOf returns the code of an error of errorOf. Versions before fenced know only INVALID_PRODUCER_EPOCH for a
// producer that another one has replaced.
func codeOf(err error, version, fenced int16) int16 {
	var k *kerr.Error
	switch {
	case err == nil:
		return 0
	case errors.Is(err, kerr.ProducerFenced) && version < fenced:
		return kerr.InvalidProducerEpoch.Code
	case errors.As(err, &k):
		return k.Code
	}
	return kerr.UnknownServerError.Code
}
