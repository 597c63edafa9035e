package group

import (
	"encoding/hex"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/group/redrivenotes"
)

// notesGroup has the notes of the share group g, whose queue is t.
const notesGroup = "g.retried"

func runNotesScene(t *testing.T, test func(s *scene)) {
	runScene(t, func(s *scene) {
		s.cluster.create("dlq.g", 1)
		s.setGroup("errors.deadletterqueue.topic.name", "dlq.g")
		test(s)
	})
}

func (s *scene) marks(offsets ...int64) redrivenotes.Marks {
	marks := redrivenotes.Marks{Topic: "dlq.g", TopicID: hex.EncodeToString(s.cluster.Image().Topic("dlq.g").ID[:])}
	for _, offset := range offsets {
		marks.DeadLetters = append(marks.DeadLetters, kafkaext.DeadLetterID{Offset: offset})
	}
	return marks
}

func (s *scene) replaceTicket(before, producer, from int64, sent ...int64) error {
	next := redrivenotes.Ticket{Queue: kafkaext.TopicPartition{Topic: "t"}, Producer: producer, From: from}
	change := redrivenotes.TicketChange{Before: before, Next: next, Sent: s.marks(sent...)}
	_, err := s.c.ReplaceTicket(s.t.Context(), notesGroup, change)
	return err
}

// expectStored compares the offsets as release 0.7 would fetch them.
func (s *scene) expectStored(want string) {
	s.t.Helper()
	got := ""
	for _, t := range s.c.Fetch(s.t.Context(), notesGroup, nil, false).Topics {
		for _, p := range t.Partitions {
			got += fmt.Sprintf("[%s %d %s]", t.Topic, p.Offset, *p.Metadata)
		}
	}
	if got != want {
		s.t.Errorf("stored: %s, want %s", got, want)
	}
}

// Rules N3 and N5.
func TestTicketsHaveTheStoredFormOfRelease07(t *testing.T) {
	runNotesScene(t, func(s *scene) {
		const none = redrivenotes.NoProducer
		testkit.NoErr(s.t, s.replaceTicket(none, 7, 10))
		testkit.NoErr(s.t, s.replaceTicket(none, 8, 11))
		testkit.NoErr(s.t, s.replaceTicket(8, none, 12, 5))
		s.expectStored("[t 10 chronik-retry:7]")

		s.failOver()
		testkit.NoErr(s.t, s.replaceTicket(7, none, 12, 0, 2))
		s.expectStored("[dlq.g 1 1+1][t 12 chronik-retry:]")

		time.Sleep(3 * time.Hour)
		s.expectStored("[dlq.g 1 1+1]")
	})
}

// Rule N2.
func TestConcurrentChangesOfNotesAreAllKept(t *testing.T) {
	runNotesScene(t, func(s *scene) {
		s.set(func() { s.hold = true })
		errs := make(chan error, 2)
		for _, offset := range []int64{0, 2} {
			go func() {
				_, err := s.c.DismissDeadLetters(s.t.Context(), notesGroup, s.marks(offset))
				errs <- err
			}()
		}
		synctest.Wait()
		s.release()

		testkit.NoErr(s.t, <-errs)
		testkit.NoErr(s.t, <-errs)
		s.expectStored("[dlq.g 1 1+1;0;1;1+1]")
	})
}

func TestRefusedChangesOfNotes(t *testing.T) {
	runNotesScene(t, func(s *scene) {
		ctx := s.t.Context()
		replaced := s.marks(0)
		replaced.TopicID = "00"
		_, err := s.c.DismissDeadLetters(ctx, notesGroup, replaced)
		testkit.WantErr(s.t, err, api.ErrConflict)
		_, err = s.c.DismissDeadLetters(ctx, "g", s.marks(0))
		testkit.WantErr(s.t, err, kerr.InvalidGroupID)
		_, err = s.nodes[1].c.DismissDeadLetters(ctx, notesGroup, s.marks(0))
		testkit.WantErr(s.t, err, kerr.NotCoordinator)

		_, err = s.c.CopyNotes(ctx, "other.retried", []kafkaext.StoredOffset{{Topic: "dlq.g"}})
		testkit.WantErr(s.t, err, kerr.PolicyViolation)
		_, err = s.c.CopyNotes(ctx, notesGroup, []kafkaext.StoredOffset{{Topic: "dlq.g", Metadata: "member-1"}})
		testkit.WantErr(s.t, err, api.ErrConflict)
		s.expectStored("")
	})
}

// commitNote tries to write a note with an ordinary commit.
func (s *scene) commitNote() int16 {
	req := &kmsg.OffsetCommitRequest{
		Version: 9, Group: notesGroup, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "dlq.g", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}},
		}},
	}
	a := newAnswer[*kmsg.OffsetCommitResponse](s.t)
	s.c.Commit(s.t.Context(), req, a.reply)
	return commitCode(a)
}

func TestCommitDoesNotChangeNotes(t *testing.T) {
	runNotesScene(t, func(s *scene) {
		s.wantCode(s.commitNote(), kerr.PolicyViolation)
		s.expectStored("")
	})
}
