//go:build integration

package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// fillDuringAWrite fills disks so suddenly that the leader on node 1 still appends a record, which they drop.
func (s *backfillSite) fillDuringAWrite(nodes ...int) {
	s.t.Helper()
	cl := s.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0), kgo.RecordRetries(1))
	defer cl.Close()
	// Unlike a context, the end of the client also ends a record that is in flight.
	defer time.AfterFunc(time.Minute, cl.Close).Stop()
	write := func() error {
		return cl.ProduceSync(s.t.Context(), kgo.SliceRecord(valueOfRecord(s.written))).FirstErr()
	}
	testkit.NoErr(s.t, write())
	s.written++

	s.leaveFree(0, nodes...)
	time.Sleep(10 * time.Millisecond) // the nodes read their free space more often than they tell their peers
	testkit.NoErr(s.t, write())
	s.written++
	if err := write(); !errors.Is(err, kerr.KafkaStorageError) {
		s.t.Fatalf("a record for a majority without room: %v", err)
	}
}

// Rule 31: a deletion is committed, and frees the disks that the majority needs.
func TestDeletionFreesAFullMajority(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		s.fillDuringAWrite(2, 3)
		s.deleteRecords(int64(s.written))
		s.await("the full nodes have removed their sealed segments", func() error {
			if n := max(s.segmentFiles(2), s.segmentFiles(3)); n > 1 {
				return fmt.Errorf("%d are left", n)
			}
			return nil
		})

		s.leaveFree(1<<39, 2, 3)
		s.writeRecords(1)
		s.awaitEqual(1, 2, 3)
	})
}

// Rule 31: the change of the members needs the witness, which keeps all records until the new replica has them.
func TestNewDiskIsFilledBesideAFullWitness(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		s.leadOn(1)
		old := s.parts(2).dataDir.ID()
		s.Stop(2)
		s.writeRecords(oldRecords)
		s.fillDuringAWrite(3)

		s.Node(2).Disk = vfs.NewCrashableMem()
		s.Start(2)
		s.awaitVoters(old)
		s.writeRecords(1)
		s.awaitEqual(1, 2)
		s.wantAllRecords()
	})
}
