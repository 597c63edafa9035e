package records

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestRepeats checks which errors of a poll end 'chronik consume'.
func TestRepeats(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for _, c := range []struct {
		err  error
		want bool
	}{
		{&kgo.ErrGroupSession{Err: fmt.Errorf("unable to dial: %w", refused)}, true},
		{&kgo.ErrGroupSession{Err: kerr.CoordinatorNotAvailable}, true},
		{&kgo.ErrGroupSession{Err: kerr.UnknownMemberID}, true},
		{&kgo.ErrGroupSession{Err: kerr.GroupAuthorizationFailed}, false},
		{&kgo.ErrGroupSession{Err: kerr.InconsistentGroupProtocol}, false},
		{kerr.NotLeaderForPartition, true},
		{kerr.TopicAuthorizationFailed, false},
		{errors.New("unknown"), false},
	} {
		if got := repeats(c.err); got != c.want {
			t.Errorf("%v: %t", c.err, got)
		}
	}
}

func TestUnreadablePartitionIsReportedOnce(t *testing.T) {
	reports := 0
	s := &Stream{Unreadable: func(error) { reports++ }}
	for i, step := range []struct {
		got     kgo.FetchPartition
		reports int
	}{
		{kgo.FetchPartition{Err: kerr.NotLeaderForPartition}, 0},
		{kgo.FetchPartition{Err: kerr.KafkaStorageError}, 1},
		{kgo.FetchPartition{Err: kerr.KafkaStorageError}, 1},
		{kgo.FetchPartition{Records: []*kgo.Record{{}}}, 1},
		{kgo.FetchPartition{Err: kerr.CorruptMessage}, 2},
	} {
		topic := kgo.FetchTopic{Topic: "t", Partitions: []kgo.FetchPartition{step.got}}
		waits := s.onlyRetries(kgo.Fetches{{Topics: []kgo.FetchTopic{topic}}})
		if waits != (step.got.Err != nil) || reports != step.reports {
			t.Errorf("step %d: waits is %t, after %d reports", i, waits, reports)
		}
	}
}
