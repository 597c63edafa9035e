package operate

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/records"
	"chronik/internal/coordinator/group/letternotes"
	"chronik/internal/storage/record"
)

// This file sends a batch of jobs exactly once, by the rules N3 to N5 of package letternotes. A transaction could not
// do that, because share groups also get aborted records.

// ticket allows one batch of jobs in a partition of a queue.
type ticket struct {
	queue    topicPartition
	producer int64 // noProducer: the ticket is closed
	from     int64 // the batch is not before this offset
}

const noProducer = -1

func (n *storedNotes) ticket(queue topicPartition) (ticket, error) {
	at := n.stored.in(queue)
	t := ticket{queue, noProducer, at.offset}
	if at.offset < 0 || at.metadata == letternotes.TicketPrefix {
		return t, nil
	}
	id, ok := strings.CutPrefix(at.metadata, letternotes.TicketPrefix)
	producer, err := strconv.ParseUint(id, 10, 63)
	if !ok || err != nil {
		return t, n.errForeign()
	}
	t.producer = int64(producer)
	return t, nil
}

// replaceTicket stores a ticket, unless the present one has another producer than before. It notes the letters of the
// batch in the same commit.
func (s *retryRun) replaceTicket(ctx context.Context, before int64, t ticket, batch sentBatch) error {
	topic, err := s.topicOf(ctx, batch)
	if err != nil {
		return err
	}
	return s.c.changeNotes(ctx, s.of, func(n *storedNotes) error {
		if present, err := n.ticket(t.queue); err != nil || present.producer != before {
			return err
		}
		at := place{offset: t.from, metadata: letternotes.TicketPrefix}
		if t.producer != noProducer {
			at.metadata += strconv.FormatInt(t.producer, 10)
		}
		n.changed[t.queue] = at
		switch topic {
		case "":
			return n.mark(s.of.Topic, s.of.done, nil, false)
		case s.of.Topic:
			return n.mark(topic, s.of.done, batch.letters, false)
		}
		return n.mark(topic, nil, batch.letters, false)
	})
}

// topicOf returns the dead-letter topic of a batch; "" without a batch, or if the topic is deleted.
func (s *retryRun) topicOf(ctx context.Context, batch sentBatch) (string, error) {
	switch batch.topicID {
	case "":
		return "", nil
	case s.of.topicID:
		return s.of.Topic, nil
	}
	all, err := s.c.adm.ListTopics(kadm.WithAuthorizedOps(ctx))
	for name, t := range all {
		if hex.EncodeToString(t.ID[:]) != batch.topicID {
			continue
		}
		if !slices.Contains(t.AuthorizedOperations, kadm.OpRead) {
			return "", api.Errorf(kerr.TopicAuthorizationFailed,
				"finishing an earlier redrive needs the operation Read on the topic %q", name)
		}
		return name, nil
	}
	return "", err
}

// openTicket makes sure that a partition has had an open ticket.
func (s *retryRun) openTicket(ctx context.Context, queue topicPartition) error {
	_, end, err := s.c.boundsOf(ctx, queue)
	if err != nil {
		return err
	}
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, s.c.client)
	if err == nil {
		err = kafkaerr.FromCode("get a producer id", resp.ErrorCode, nil)
	}
	if err != nil {
		return err
	}
	return s.replaceTicket(ctx, noProducer, ticket{queue, resp.ProducerID, end}, sentBatch{})
}

// boundsOf returns the first offset of a partition, and one after all batches that were acknowledged before the call.
func (c *Cluster) boundsOf(ctx context.Context, p topicPartition) (start, end int64, _ error) {
	const earliest, latest = -2, -1
	var bounds [2]int64
	for i, timestamp := range []int64{earliest, latest} {
		req := kmsg.NewPtrListOffsetsRequest()
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition = p.number
		asked.Timestamp = timestamp
		req.Topics = []kmsg.ListOffsetsRequestTopic{
			{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{asked}},
		}
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return 0, 0, cmp.Or(err, records.ErrNoLeader)
		}
		answer := resp.Topics[0].Partitions[0]
		if err := kafkaerr.FromCode(records.PartitionName(p.topic, p.number), answer.ErrorCode, nil); err != nil {
			return 0, 0, err
		}
		bounds[i] = answer.Offset
	}
	return bounds[0], bounds[1], nil
}

// sendOnce sends those of the jobs that no other command sends, and notes their letters.
func (s *retryRun) sendOnce(ctx context.Context, jobs []unsentJob) error {
	queue := jobs[0].letter.queue()
	for range maxConflicts {
		n, err := s.c.readNotes(ctx, s.of.Group)
		if err != nil {
			return err
		}
		jobs, err = s.stillWaiting(n, jobs)
		if err != nil || len(jobs) == 0 {
			return err
		}
		t, err := n.ticket(queue)
		if err != nil {
			return err
		}
		if t.producer == noProducer {
			err = s.openTicket(ctx, queue)
		} else {
			err = s.useTicket(ctx, t, jobs)
		}
		if err != nil {
			return err
		}
	}
	return errConflicts
}

// stillWaiting returns the jobs that nobody has handled since the command began, if the notes have room for them.
func (s *retryRun) stillWaiting(n *storedNotes, jobs []unsentJob) (waiting []unsentJob, _ error) {
	notes, err := n.about(s.of.Topic)
	if err != nil {
		return nil, err
	}
	var places []letterPlace
	for i := range jobs {
		switch one := &jobs[i].letter; {
		case s.left[one.at[0]] == nil:
		case !one.Handled && notes.has(one.at[0]):
			delete(s.left, one.at[0])
			s.warn("Another command has handled some of the dead-letter records meanwhile. They are left out here.")
		default:
			waiting = append(waiting, jobs[i])
			places = append(places, one.at...)
		}
	}
	return waiting, n.checkRoom(s.of, places)
}

// useTicket offers a batch to the partition, and notes the one that it has taken. That may be another command's.
func (s *retryRun) useTicket(ctx context.Context, t ticket, jobs []unsentJob) error {
	return s.c.repeatWhileAway(ctx, func() error {
		topic, err := s.c.Records.Topic(ctx, t.queue.topic)
		if err != nil {
			return err
		}
		b := batchOfJobs(jobs)
		b.SetProducer(t.producer, 0, 0)
		sent, err := s.c.Records.SendBatch(ctx, topic, records.Destination{Topic: t.queue.topic, Partition: t.queue.number}, b)
		if err == nil {
			t.from = sent.Offset
		} else if !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
			return err
		}
		return s.settle(ctx, t, true)
	})
}

// settleEarlier finishes the work of a command that has left an open ticket. A partition forgets a producer after a
// day, so such a ticket must not be used unseen.
func (s *retryRun) settleEarlier(ctx context.Context, queue topicPartition) error {
	n, err := s.c.readNotes(ctx, s.of.Group)
	if err != nil {
		return err
	}
	t, err := n.ticket(queue)
	if err != nil || t.producer == noProducer || s.dryRun {
		return err
	}
	return s.settle(ctx, t, false)
}

// settle looks for the batch of a ticket, notes its letters, and closes the ticket. Without a batch, it stores how far
// it has looked. used: the partition has taken a batch.
func (s *retryRun) settle(ctx context.Context, t ticket, used bool) error {
	start, end, err := s.c.boundsOf(ctx, t.queue)
	if err != nil {
		return err
	}
	removed := t.from < start || t.from > end
	next := ticket{t.queue, t.producer, min(max(t.from, start), end)}
	var batch sentBatch
	for batch.topicID == "" && next.from < end {
		batch = sentBatch{}
		next.from, err = s.c.Records.FindBatch(ctx, t.queue.topic, t.queue.number, next.from, t.producer, batch.add)
		if err != nil {
			return err
		}
		if !used && s.late() {
			break
		}
	}
	found := batch.topicID != ""
	if found || used {
		next.producer = noProducer
	}
	for i, at := range batch.letters {
		if one := s.left[at]; one != nil && batch.topicID == s.of.topicID {
			s.finish(*one, batch.offsets[i], "")
		}
	}
	switch err := s.replaceTicket(ctx, t.producer, next, batch); {
	case err != nil || found:
		return err
	case used:
		return errUnknownJobs("were sent", t.queue)
	case removed:
		return errUnknownJobs("may have been sent", t.queue)
	case next.from < end:
		return errRetryTime
	}
	return nil
}

func errUnknownJobs(sent string, queue topicPartition) error {
	return hint.With(api.Errorf(api.ErrConflict, "some records %s by a redrive that did not finish, and the records "+
		"that would identify them have been removed from %s", sent, records.PartitionName(queue.topic, queue.number)),
		"dismiss the dead-letter records that were processed, and repeat the command for the others")
}

// sentBatch has the letters whose jobs are in a batch. The zero value is no batch.
type sentBatch struct {
	topicID string // of the dead-letter topic
	letters []letterPlace
	offsets []int64 // of the job of each letter
}

// letterHeader returns the value of headerRetryLetter.
func letterHeader(topicID string, letters []letterPlace) []byte {
	b := []byte(topicID)
	for _, at := range letters {
		b = fmt.Appendf(b, " %v", at)
	}
	return b
}

func (b *sentBatch) add(job record.Record) error {
	for _, h := range job.Headers {
		if h.Key != headerRetryLetter {
			continue
		}
		topicID, ids, _ := strings.Cut(string(h.Value), " ")
		b.topicID = topicID
		for id := range strings.FieldsSeq(ids) {
			var at letterPlace
			if _, err := fmt.Sscanf(id, "%d:%d", &at.partition, &at.offset); err == nil && letterID.MatchString(id) {
				b.letters = append(b.letters, at)
				b.offsets = append(b.offsets, job.Offset)
			}
		}
	}
	return nil
}
