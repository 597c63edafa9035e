package source

import (
	"errors"
	"iter"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/task"
	"chronik/internal/storage/record"
)

// This file has what all readers and writers must know about the answers of a source.

const (
	// FetchWait is how long the source holds a fetch without records.
	FetchWait = 500 * time.Millisecond
	// slowWait is the longest wait for records that the source has and does not send. Kafka 3.6 and 3.7 cancel a read
	// of tiered storage at the end of the wait.
	slowWait = 10 * time.Second
	// RetryAfter is the pause after an error.
	RetryAfter = 500 * time.Millisecond
	// MaxThrottle is the longest pause that a source can demand.
	MaxThrottle = 30 * time.Second
	// GapAfter is how long the answers must be empty until that counts as a gap (rule M7 in package mirror).
	GapAfter = time.Minute
	// GroupsAtOnce is the number of consumer groups in one request.
	GroupsAtOnce = 200
	// SendersPerBroker is the number of connections for writes to one broker. It handles the requests of each one after
	// another.
	SendersPerBroker = 8
)

// StalledText describes a source that has records and does not send them.
const StalledText = "the source sends no records; its tiered storage may be slow, or the mirror's user above its quota"

// LongerWait returns the wait of a fetch after one that has not brought the missing records.
func LongerWait(last time.Duration) time.Duration {
	return task.NextBackoff(last, 2*FetchWait, slowWait)
}

// WholeBatches iterates over the batches up to the first one that is incomplete or has no valid header.
func WholeBatches(b []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for {
			h, err := record.Header(b)
			if err != nil || h.Size() > len(b) || !yield(h) {
				return
			}
			b = b[h.Size():]
		}
	}
}

// ShortestRetention is the least time for which a source is assumed to keep tombstones. Its cleaner needs two passes.
const ShortestRetention = time.Minute

// TombstoneTime returns how long the source keeps tombstones.
func TombstoneTime(retentionMs int64) time.Duration {
	return max(time.Duration(min(retentionMs, 1<<40))*time.Millisecond, ShortestRetention)
}

// Forbidden reports whether the source refuses the mirror's user.
func Forbidden(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.GroupAuthorizationFailed)
}

// Refused reports whether the source has answered with an error that does not pass by itself.
func Refused(err error) bool {
	k, ok := errors.AsType[*kerr.Error](err)
	return ok && !k.Retriable
}

// HasMembers reports whether the source has refused a commit because the consumer group has members there.
func HasMembers(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) ||
		errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.NonEmptyGroup)
}

// IsUnanswered reports whether an error means that a broker could not be reached, or was silent.
func IsUnanswered(err error) bool {
	_, is := errors.AsType[net.Error](err)
	return is
}
