package redrive

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/coordinator/group/redrivenotes"
	"chronik/internal/storage/record"
)

// This file sends a batch exactly once, by the rules N3 to N5 of package redrivenotes.

// maxConflicts limits the attempts at one batch while other runs come first.
const maxConflicts = 100

var errConflicts = api.Errorf(api.ErrConflict, "other commands keep changing the state of these dead-letter records")

// sendOnce sends those of the records that no other run sends, and notes them.
func (s *sender) sendOnce(ctx context.Context, queue kafkaext.TopicPartition, unsent []unsentRecord) error {
	for range maxConflicts {
		// The records and the ticket come from one State (rule N4).
		state, err := s.store.State(ctx)
		if err != nil {
			return err
		}
		unsent, err = s.stillPending(state, unsent)
		if err != nil || len(unsent) == 0 {
			return err
		}
		t, err := state.Ticket(queue)
		if err != nil {
			return err
		}

		if t.IsOpen() {
			err = s.useTicket(ctx, t, unsent)
		} else {
			err = s.openTicket(ctx, queue)
		}
		if err != nil {
			return err
		}
	}
	return errConflicts
}

// stillPending returns the records that nobody has handled since the scan, if the notes have space for them.
func (s *sender) stillPending(state *redrivenotes.State, unsent []unsentRecord) (pending []unsentRecord, _ error) {
	handled, err := state.Handled(s.scan.Topic)
	if err != nil {
		return nil, err
	}

	var ids []kafkaext.DeadLetterID
	for i := range unsent {
		switch one := unsent[i].deadLetter; {
		case s.unreported[one.IDs[0]] == nil:
		case !one.Handled && handled.Has(one.IDs[0]):
			delete(s.unreported, one.IDs[0])
			s.run.warn("Another command has handled some of the dead-letter records meanwhile. They are left out here.")
		default:
			pending = append(pending, unsent[i])
			ids = append(ids, one.IDs...)
		}
	}
	return pending, state.CheckSpace(s.marks(ids))
}

// openTicket makes sure that a partition has had an open ticket (rule N3).
func (s *sender) openTicket(ctx context.Context, queue kafkaext.TopicPartition) error {
	_, end, err := s.cluster.Bounds(ctx, queue)
	if err != nil {
		return err
	}

	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, s.client)
	if err == nil {
		err = kafkaerr.FromCode("get a producer id", resp.ErrorCode, nil)
	}
	if err != nil {
		return err
	}

	return s.store.ReplaceTicket(ctx, redrivenotes.TicketChange{
		Before: redrivenotes.NoProducer,
		Next:   redrivenotes.Ticket{Queue: queue, Producer: resp.ProducerID, From: end},
		Sent:   s.marks(nil),
	})
}

// useTicket offers a batch to the partition, and notes the one that it has taken. That may be another run's.
func (s *sender) useTicket(ctx context.Context, t redrivenotes.Ticket, unsent []unsentRecord) error {
	return s.cluster.RepeatWhileAway(ctx, func() error {
		topic, err := s.cluster.Records.Topic(ctx, t.Queue.Topic)
		if err != nil {
			return err
		}

		b := buildBatch(unsent)
		b.SetProducer(t.Producer, 0, 0)
		to := records.Destination{Topic: t.Queue.Topic, Partition: t.Queue.Partition}
		sent, err := s.cluster.Records.SendBatch(ctx, topic, to, b)
		if err == nil {
			t.From = sent.Offset
		} else if !errors.Is(err, kerr.OutOfOrderSequenceNumber) { // the partition has a batch of another length
			return err
		}

		return s.settle(ctx, t, true)
	})
}

// settleEarlier finishes the work of a run that has left an open ticket. A partition forgets a producer after a day, so
// such a ticket must not be used unseen.
func (s *sender) settleEarlier(ctx context.Context, queue kafkaext.TopicPartition) error {
	state, err := s.store.State(ctx)
	if err != nil {
		return err
	}
	t, err := state.Ticket(queue)
	if err != nil || !t.IsOpen() || s.req.DryRun {
		return err
	}

	if err := s.run.awaitTurn(ctx); err != nil {
		return err
	}
	return s.settle(ctx, t, false)
}

// settle looks for the batch of a ticket, notes its records, and closes the ticket (rule N5). Without a batch, it
// stores how far it has looked. used means that the partition has taken a batch.
func (s *sender) settle(ctx context.Context, t redrivenotes.Ticket, used bool) error {
	start, end, err := s.cluster.Bounds(ctx, t.Queue)
	if err != nil {
		return err
	}
	removed := t.From < start || t.From > end

	next := t
	next.From = min(max(t.From, start), end)
	var sent sentBatch
	for sent.topicID == "" && next.From < end {
		sent = sentBatch{}
		next.From, err = s.cluster.Records.FindBatch(ctx, t.Queue.Topic, t.Queue.Partition, next.From, t.Producer,
			sent.add)
		if err != nil {
			return err
		}
		if !used && s.late() {
			break
		}
	}
	found := sent.topicID != ""
	if found || used {
		next.Producer = redrivenotes.NoProducer
	}

	for i, id := range sent.deadLetters {
		if one := s.unreported[id]; one != nil && sent.topicID == s.scan.TopicID {
			s.reportHandled(one, sent.offsets[i])
		}
	}

	marks, err := s.marksOfBatch(ctx, sent)
	if err != nil {
		return err
	}
	switch err := s.store.ReplaceTicket(ctx, redrivenotes.TicketChange{Before: t.Producer, Next: next, Sent: marks}); {
	case err != nil || found:
		return err
	case used:
		return errUnknownRecords("were sent", t.Queue)
	case removed:
		return errUnknownRecords("may have been sent", t.Queue)
	case next.From < end:
		return errTimeLimit
	}
	return nil
}

// marksOfBatch returns the Marks for the records of a batch, which may be from another dead-letter topic than this
// run's. A topic that is deleted needs no notes.
func (s *sender) marksOfBatch(ctx context.Context, sent sentBatch) (redrivenotes.Marks, error) {
	if sent.topicID == "" || sent.topicID == s.scan.TopicID {
		return s.marks(sent.deadLetters), nil
	}

	all, err := kadm.NewClient(s.client).ListTopics(kadm.WithAuthorizedOps(ctx))
	for name, t := range all {
		if hex.EncodeToString(t.ID[:]) != sent.topicID {
			continue
		}
		if !slices.Contains(t.AuthorizedOperations, kadm.OpRead) {
			return redrivenotes.Marks{}, api.Errorf(kerr.TopicAuthorizationFailed,
				"finishing an earlier redrive needs the operation Read on the topic %q", name)
		}
		return redrivenotes.Marks{Topic: name, TopicID: sent.topicID, DeadLetters: sent.deadLetters}, nil
	}
	return s.marks(nil), err
}

func errUnknownRecords(sent string, queue kafkaext.TopicPartition) error {
	name := api.PartitionName(queue.Topic, queue.Partition)
	return hint.With(api.Errorf(api.ErrConflict, "some records %s by a redrive that did not finish, and the records "+
		"that would identify them have been removed from %s", sent, name),
		"dismiss the dead-letter records that were processed, and repeat the command for the others")
}

// sentBatch has the dead-letter records that a batch in a queue stands for. The zero value is no batch.
type sentBatch struct {
	topicID     string // of the dead-letter topic
	deadLetters []kafkaext.DeadLetterID
	offsets     []int64 // of the new record for each of deadLetters
}

// deadLetterHeader returns the value of operate.HeaderRetryDeadLetter.
func deadLetterHeader(topicID string, ids []kafkaext.DeadLetterID) []byte {
	b := []byte(topicID)
	for _, id := range ids {
		b = fmt.Appendf(b, " %v", id)
	}
	return b
}

func (b *sentBatch) add(r record.Record) error {
	for _, h := range r.Headers {
		if h.Key != operate.HeaderRetryDeadLetter {
			continue
		}

		topicID, ids, _ := strings.Cut(string(h.Value), " ")
		b.topicID = topicID
		for text := range strings.FieldsSeq(ids) {
			if id, ok := deadLetterIDOf(text); ok {
				b.deadLetters = append(b.deadLetters, id)
				b.offsets = append(b.offsets, r.Offset)
			}
		}
	}
	return nil
}
