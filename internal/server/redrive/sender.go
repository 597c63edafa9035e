package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
	"chronik/internal/coordinator/group/redrivenotes"
	"chronik/internal/storage/record"
)

// errTimeLimit ends the sending early. The client gets More, and no error.
var errTimeLimit = errors.New("the time is over")

// sender does the work of one run, on one goroutine.
type sender struct {
	// life ends when the node stops.
	life    context.Context
	client  *kgo.Client
	cluster *operate.Cluster
	store   redrivenotes.Store
	req     *kafkaext.RedriveRequest
	run     *run

	scan *operate.DeadLetterScan
	// late reports whether the run has to end, because of its time limit.
	late func() bool
	// unreported has the selected records without a result, by their first id.
	unreported map[kafkaext.DeadLetterID]*operate.DeadLetter
	// handled is the scan's Passed, with the records that have a result without an error.
	handled kafkaext.DeadLetterSet
	// checks has nil for a partition whose records are sent without a look at later ones.
	checks map[kafkaext.TopicPartition]*keyCheck
}

func newSender(
	life context.Context, client *kgo.Client, store redrivenotes.Store, req *kafkaext.RedriveRequest, r *run,
) *sender {
	return &sender{
		life: life, client: client, cluster: operate.New(client, nil), store: leaderStore{store}, req: req, run: r,
		unreported: map[kafkaext.DeadLetterID]*operate.DeadLetter{},
		checks:     map[kafkaext.TopicPartition]*keyCheck{},
	}
}

func (s *sender) execute(ctx context.Context) error {
	err := s.selectAndHandle(ctx)
	if errors.Is(err, errNotLeading) {
		return errRunLost
	}
	return err
}

func (s *sender) selectAndHandle(ctx context.Context) error {
	selected, err := s.selectDeadLetters(ctx)
	if err != nil {
		return err
	}

	// No record is sent unless all can be noted afterwards.
	state, err := s.store.State(ctx)
	if err != nil {
		return err
	}
	marks := s.marks(idsInSendOrder(selected))
	if err := cmp.Or(state.CheckSpace(marks), s.store.CheckWritable(s.scan.Topic)); err != nil {
		return err
	}

	if s.req.DryRun || s.req.Dismiss {
		s.scan.WarnOfUnfinished()
	}
	s.run.warn(s.scan.Warnings...)
	s.run.update(func(progress *kafkaext.RedriveResponse) {
		progress.Selected = int32(len(selected))
		progress.More = s.scan.More && len(s.req.IDs) == 0
	})

	s.late = operate.AfterAThird(ctx)
	s.handled = s.scan.Passed.Clone()
	switch {
	case len(selected) == 0 && state.IsEmpty():
		return nil
	case len(selected) == 0 || s.req.Dismiss:
		return s.dismiss(ctx, selected, marks)
	}
	return s.sendAll(ctx, selected)
}

// marks returns the Marks for records of the scan.
func (s *sender) marks(ids []kafkaext.DeadLetterID) redrivenotes.Marks {
	return redrivenotes.Marks{Topic: s.scan.Topic, TopicID: s.scan.TopicID, Passed: s.scan.Passed, DeadLetters: ids}
}

// dismiss notes records as dismissed. Without records, it moves the notes past those of other groups.
func (s *sender) dismiss(ctx context.Context, selected []operate.DeadLetter, marks redrivenotes.Marks) error {
	if !s.req.DryRun {
		if err := s.run.awaitTurn(ctx); err != nil {
			return err
		}
		if err := s.store.Dismiss(ctx, marks); err != nil {
			return err
		}
	}

	for i := range selected {
		s.reportHandled(&selected[i], -1)
	}
	return nil
}

// reportHandled gives a record its result. newOffset is -1 if nothing was sent.
func (s *sender) reportHandled(one *operate.DeadLetter, newOffset int64) {
	result := resultOf(one)
	result.NewOffset = newOffset
	if !s.req.DryRun {
		result.Handled = true
		result.Outcome = kafkaext.OutcomeRetried
		if newOffset < 0 {
			result.Outcome = kafkaext.OutcomeDismissed
		}
	}

	for _, id := range one.IDs {
		s.handled.Add(id)
	}
	s.report(one, result)
}

// reportRefused gives a record the reason why it stays pending.
func (s *sender) reportRefused(one *operate.DeadLetter, reason string) {
	result := resultOf(one)
	result.Error = reason
	s.report(one, result)
}

func (s *sender) report(one *operate.DeadLetter, result kafkaext.RedriveResult) {
	delete(s.unreported, one.IDs[0])
	s.run.update(func(progress *kafkaext.RedriveResponse) { progress.Results = append(progress.Results, result) })
}

func resultOf(one *operate.DeadLetter) kafkaext.RedriveResult {
	return kafkaext.RedriveResult{
		ID: one.ID, TimeMillis: one.Time.UnixMilli(), Topic: one.Topic, Partition: one.Partition, Offset: one.Offset,
		Tries: int64(one.Tries), Rejected: one.Rejected, Handled: one.Handled, Outcome: one.Outcome,
		Transaction: string(one.Transaction), NewOffset: -1,
		Key: one.Key, Value: one.Value, KeyBytes: int64(one.KeyBytes), ValueBytes: int64(one.ValueBytes),
	}
}

// sendAll sends the records partition by partition. Those of several partitions may alternate in the dead-letter topic,
// and a note has no space for thousands of gaps. So it works in rounds, the oldest records first.
func (s *sender) sendAll(ctx context.Context, selected []operate.DeadLetter) error {
	for i := range selected {
		s.unreported[selected[i].IDs[0]] = &selected[i]
	}

	for n := len(selected); len(selected) > 0; n = min(2*n, len(selected)) {
		for n > 1 && !redrivenotes.FitsInOrder(s.handled, idsInSendOrder(selected[:n])) {
			n /= 2
		}

		for _, deadLetters := range operate.ByQueue(selected[:n]) {
			err := s.cluster.RepeatWhileAway(ctx, func() error { return s.sendPartition(ctx, deadLetters) })
			if errors.Is(err, errTimeLimit) {
				s.run.update(func(progress *kafkaext.RedriveResponse) { progress.More = true })
				return nil
			}
			if err != nil {
				return err
			}
		}
		selected = selected[n:]
	}
	return nil
}

// partitionRefusal returns the reason why no record can be sent to a partition, or "".
func (s *sender) partitionRefusal(ctx context.Context, p kafkaext.TopicPartition) (string, error) {
	needs := fmt.Sprintf("a redrive needs the operations Read and Write on the topic %q", p.Topic)
	t, err := s.cluster.Records.Topic(kadm.WithAuthorizedOps(ctx), p.Topic)
	may := func(op kadm.ACLOperation) bool { return slices.Contains(t.AuthorizedOperations, op) }

	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return needs, nil
	case !s.scan.GroupReads(p): // a made-up dead-letter record may name any topic
		return "the group does not read this partition", nil
	case err == nil && (!may(kadm.OpRead) || !may(kadm.OpWrite)):
		return "", api.Errorf(kerr.TopicAuthorizationFailed, "%s", needs)
	}
	return "", err
}

// sendPartition sends the records of one partition. It takes each from the queue, where it has its headers, or else
// from the copy in its dead-letter record. It can be repeated.
func (s *sender) sendPartition(ctx context.Context, deadLetters []*operate.DeadLetter) error {
	p := deadLetters[0].Queue()
	reason, err := s.partitionRefusal(ctx, p)
	if err != nil {
		return err
	}
	if reason != "" {
		for _, one := range deadLetters {
			s.reportRefused(one, reason)
		}
		return nil
	}

	if err := s.settleEarlier(ctx, p); err != nil {
		return err
	}

	queue, err := s.cluster.Records.Reader(ctx, p.Topic, p.Partition)
	if err != nil {
		return err
	}
	b := &batch{queue: p, topic: queue.Detail()}
	var copies *records.Reader
	for _, one := range deadLetters {
		if s.unreported[one.IDs[0]] == nil {
			continue
		}

		r, err := one.ReadOriginal(ctx, queue)
		fromCopy := r == nil && err == nil && (one.Key != nil || one.Value != nil)
		if fromCopy {
			r, err = s.readCopy(ctx, &copies, one.IDs[0])
		}
		switch {
		case err != nil:
			return errors.Join(err, s.flush(ctx, b))
		case r == nil:
			s.reportRefused(one,
				"the queue no longer has the original record, and the dead-letter record has no copy of it")
		case one.Transaction != adminapi.OutcomeCommitted && !s.req.Uncommitted:
			s.reportRefused(one, "the record belongs to "+one.Transaction.Describe()+", and would count as committed; "+
				"'chronik group redrive --uncommitted' sends it anyway")
		default:
			b.add(unsentRecord{one, s.withRetryHeaders(one, *r), fromCopy})
		}

		if late := s.late(); b.size >= batchBytes || late {
			if err := s.flush(ctx, b); err != nil || late {
				return cmp.Or(err, errTimeLimit)
			}
		}
	}
	return s.flush(ctx, b)
}

// readCopy returns the key and the value of a dead-letter record, with the headers that have their schema ids. It keeps
// the reader of its partition for the next one.
func (s *sender) readCopy(
	ctx context.Context, reader **records.Reader, id kafkaext.DeadLetterID,
) (_ *record.Record, err error) {
	if *reader == nil || (*reader).Partition != id.Partition {
		if *reader, err = s.cluster.Records.Reader(ctx, s.scan.Topic, id.Partition); err != nil {
			return nil, err
		}
	}
	r, err := (*reader).At(ctx, id.Offset)
	if r == nil {
		return nil, err
	}

	s.run.warn("Some original records are no longer in their queue. Their dead-letter records have the key and the " +
		"value, but no headers except schema ids, and do not show whether a transaction was aborted.")
	schemaIDs := slices.DeleteFunc(r.Headers, func(h record.HeaderField) bool {
		return !slices.Contains(search.IDHeaders[:], h.Key)
	})
	return &record.Record{Key: r.Key, Value: r.Value, Headers: schemaIDs}, nil
}
