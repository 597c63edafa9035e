package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/client/kafkaerr"
)

// Stream reads records as a consumer gets them. It leaves the fetches to franz-go, because it may be a member of a
// group, and must follow leaders and new partitions for days. A search keeps nothing between its pages, so it cannot.
type Stream struct {
	// Client needs the option kgo.KeepRetryableFetchErrors. Group is its consumer group, or empty.
	Client *kgo.Client
	Group  string
	// Unreadable is told once why the next records of a partition cannot be read, for example because of a lost object.
	Unreadable func(error)
	// Rejoins is told each error after which the client joins its group again.
	Rejoins func(error)

	reported map[string]bool // the unreadable partitions, until their next record
}

// Poll waits for records until ctx ends. The client goes on by itself after most errors. Poll returns the others.
func (s *Stream) Poll(ctx context.Context) (kgo.Fetches, error) {
	fetches := s.Client.PollFetches(ctx)
	for s.onlyRetries(fetches) && task.Sleep(ctx, pollPause) {
		fetches = s.Client.PollFetches(ctx)
	}
	for _, fe := range fetches.Errors() {
		switch session, ofGroup := errors.AsType[*kgo.ErrGroupSession](fe.Err); {
		case ofGroup && !repeats(fe.Err):
			return nil, fmt.Errorf("group %s: %w", s.Group, session.Err)
		case !repeats(fe.Err) && fe.Partition < 0:
			return nil, fmt.Errorf("topic %s: %w", fe.Topic, fe.Err)
		case !repeats(fe.Err):
			return nil, fmt.Errorf("%s-%d: %w", fe.Topic, fe.Partition, fe.Err)
		case ofGroup:
			s.Rejoins(fmt.Errorf("group %s: %w", s.Group, session.Err))
		}
	}
	return fetches, nil
}

// pollPause is the time between two polls that have only errors. The client makes no pause after errors that it keeps.
const pollPause = 100 * time.Millisecond

var errCorruptBatch = errors.New("the next batch is corrupt; 'chronik health' says if it cannot be repaired")

// onlyRetries reports whether a poll has nothing but errors of partitions that the client retries.
func (s *Stream) onlyRetries(fetches kgo.Fetches) bool {
	only := true
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		name := api.PartitionName(p.Topic, p.Partition)
		if len(p.Records) > 0 {
			delete(s.reported, name)
		}
		switch {
		case s.reported[name]:
		case errors.Is(p.Err, kerr.KafkaStorageError):
			s.report(p, kafkaerr.ExplainFetch(p.Err))
		case errors.Is(p.Err, kerr.CorruptMessage):
			s.report(p, errCorruptBatch)
		}
		only = only && p.Topic != "" && len(p.Records) == 0 && kerr.IsRetriable(p.Err)
	})
	return only
}

func (s *Stream) report(p kgo.FetchTopicPartition, cause error) {
	if s.reported == nil {
		s.reported = map[string]bool{}
	}
	s.reported[api.PartitionName(p.Topic, p.Partition)] = true
	s.Unreadable(fmt.Errorf("%s-%d: %w", p.Topic, p.Partition, cause))
}

// repeats reports whether the client goes on by itself after an error that it returned from a poll.
func repeats(err error) bool {
	lost, session, ke := (*kgo.ErrDataLoss)(nil), (*kgo.ErrGroupSession)(nil), (*kerr.Error)(nil)
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &lost), kerr.IsRetriable(err),
		kgo.IsRetryableBrokerErr(err):
		return true
	case errors.As(err, &session):
		// The client joins the consumer group again after every error. It is in vain if the broker refuses the member
		// for good.
		return !errors.As(err, &ke) || errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration)
	}
	return false
}

// IsCommit reports whether a marker ends its transaction with a commit. Its key has a version and the type.
func IsCommit(marker *kgo.Record) bool { return bytes.Equal(marker.Key, []byte{0, 0, 0, 1}) }

// TxnsOf assigns the records of a poll to their transactions. The client needs the option kgo.KeepControlRecords.
func TxnsOf(fetches kgo.Fetches) map[*kgo.Record]*Txn {
	txns := map[*kgo.Record]*Txn{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		open := Txns{}
		for _, rec := range p.Records {
			switch {
			case !rec.Attrs.IsTransactional():
			case rec.Attrs.IsControl():
				open.End(rec.ProducerID, IsCommit(rec))
			default:
				txns[rec] = open.Of(rec.Partition, rec.ProducerID, rec.Offset)
			}
		}
	})
	return txns
}
