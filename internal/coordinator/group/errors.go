package group

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
)

// Kafka's codes in the answers of the coordinator.
var (
	errUnknown              = kerr.UnknownServerError.Code
	errMetadataTooLarge     = kerr.OffsetMetadataTooLarge.Code
	errLoadInProgress       = kerr.CoordinatorLoadInProgress.Code
	errNotAvailable         = kerr.CoordinatorNotAvailable.Code
	errNotCoordinator       = kerr.NotCoordinator.Code
	errIllegalGeneration    = kerr.IllegalGeneration.Code
	errInconsistentProtocol = kerr.InconsistentGroupProtocol.Code
	errInvalidGroup         = kerr.InvalidGroupID.Code
	errUnknownMember        = kerr.UnknownMemberID.Code
	errInvalidSession       = kerr.InvalidSessionTimeout.Code
	errRebalance            = kerr.RebalanceInProgress.Code
	errCommitTooLarge       = kerr.InvalidCommitOffsetSize.Code
	errNonEmpty             = kerr.NonEmptyGroup.Code
	errGroupNotFound        = kerr.GroupIDNotFound.Code
	errMemberIDRequired     = kerr.MemberIDRequired.Code
	errMaxSize              = kerr.GroupMaxSizeReached.Code
	errFenced               = kerr.FencedInstanceID.Code
	errSubscribed           = kerr.GroupSubscribedToTopic.Code
	errUnknownPartition     = kerr.UnknownTopicOrPartition.Code
	errProducerEpoch        = kerr.InvalidProducerEpoch.Code
	errProtected            = kerr.PolicyViolation.Code
	errUnstable             = kerr.UnstableOffsetCommit.Code
)

var (
	// errKept is the Result of the deletion of a consumer group that has members or, with
	// ifBare, offsets.
	errKept = errors.New("group: not deleted, it is not empty")
	// The Results of offsets of a transaction that are refused.
	errEnded         = errors.New("group: the transaction has ended")
	errOtherOpen     = errors.New("group: another transaction of the producer is open")
	errOldGeneration = errors.New("group: the consumer group has a newer generation")
)

// codeOf maps the error of the shard, of a proposal or of an applied entry to Kafka's
// code; nil to 0. Clients repeat a request after errLoadInProgress, errNotCoordinator and
// errNotAvailable. After ErrTimeout and ErrLeadershipLost the entry may still be applied.
// errUnknown also covers a consumer group that is too large for an entry, as in Kafka one
// that is too large for a batch, and an entry that does not decode.
func codeOf(err error) int16 {
	var refused *kerr.Error
	switch {
	case err == nil:
		return 0
	case errors.As(err, &refused):
		return refused.Code
	case errors.Is(err, shard.ErrLoading):
		return errLoadInProgress
	case errors.Is(err, raftgroup.ErrNotLeader), errors.Is(err, raftgroup.ErrLeadershipLost),
		errors.Is(err, raftgroup.ErrStopped), errors.Is(err, raftgroup.ErrQuarantined):
		return errNotCoordinator
	case errors.Is(err, raftgroup.ErrBusy), errors.Is(err, raftgroup.ErrTimeout):
		return errNotAvailable
	case errors.Is(err, errKept):
		return errNonEmpty
	case errors.Is(err, errEnded): // the coordinator of transactions has aborted it
		return errProducerEpoch
	case errors.Is(err, errOtherOpen): // only after a recovery, until the other one is ended
		return errLoadInProgress
	case errors.Is(err, errOldGeneration):
		return errIllegalGeneration
	default:
		return errUnknown
	}
}
