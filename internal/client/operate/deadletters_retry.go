package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
	"chronik/internal/storage/record"
)

// The headers that a job gets when it is sent back: the group that has given it up, its former offset, and its letter.
const (
	headerRetryGroup  = "__chronik.retry.group"
	headerRetryOffset = "__chronik.retry.offset"
	headerRetryLetter = "__chronik.retry.letter"
)

func isRetryHeader(key string) bool {
	return key == headerRetryGroup || key == headerRetryOffset || key == headerRetryLetter
}

const (
	// retryBatchBytes is the size from which jobs are sent.
	retryBatchBytes = 512 << 10
	// maxNoteBytes is the limit for the metadata of a committed offset.
	maxNoteBytes = 4096
	// dismissedBytes is the part of it that a note needs to forget all dismissed letters.
	dismissedBytes = 32
	// finishTimeout limits each step that an interruption does not end.
	finishTimeout = 30 * time.Second
)

var letterID = regexp.MustCompile(`^\d+:\d+$`)

// Retry sends the jobs of dead letters back to their queues, or dismisses the letters.
type Retry struct {
	// LetterQuery.Handled allows to send a job once more.
	LetterQuery
	// IDs is empty for all letters that wait.
	IDs     []string
	Dismiss bool
	DryRun  bool
	// Uncommitted allows jobs whose transaction is not committed.
	Uncommitted bool
	// Overwrite allows jobs of a compacted topic that are not the current value of their key.
	Overwrite bool
}

// Retry carries out r. It can be repeated after any failure, and may run beside another one. A result that comes with
// an error has the jobs that are known to be sent.
func (c *Cluster) Retry(ctx context.Context, r *Retry) (*adminapi.Retried, error) {
	for _, id := range r.IDs {
		if !letterID.MatchString(id) {
			return nil, hint.With(api.Errorf(api.ErrInput, "%q is not the id of a dead-letter record, such as 0:17",
				id),
				"'chronik group dead-letters GROUP' shows the ids. Separate them with spaces")
		}
	}
	var l *letterScan
	err := c.repeatWhileAway(ctx, func() (err error) {
		l, err = c.readLetters(ctx, r.LetterQuery)
		return err
	})
	if err != nil {
		return nil, err
	}
	chosen, err := l.choose(r.IDs)
	if missing, ok := errors.AsType[*notWaiting](err); ok && !r.Handled {
		err = c.whyNotWaiting(ctx, r.LetterQuery, missing)
	}
	if err == nil {
		err = c.checkNotes(ctx, l, chosen)
	}
	if err != nil {
		return nil, err
	}
	if r.DryRun || r.Dismiss {
		l.warnOfUnfinished()
	}
	s := &retryRun{
		c: c, of: l, dryRun: r.DryRun, uncommitted: r.Uncommitted, overwrite: r.Overwrite, late: afterAThird(ctx),
		trackers: map[topicPartition]*keyTracker{},
	}
	s.out = adminapi.Retried{
		Group: r.Group, DryRun: r.DryRun, Letters: []adminapi.RetriedLetter{}, Warnings: l.Warnings,
	}
	s.out.More = l.More && len(r.IDs) == 0
	if r.Dismiss || len(chosen) == 0 {
		err = s.dismiss(ctx, chosen)
	} else {
		err = s.sendAll(ctx, chosen)
	}
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}
	if err != nil {
		err = fmt.Errorf("stopped after %d of %d dead-letter records: %w", len(s.out.Letters), len(chosen), err)
		err = hint.With(err, cmp.Or(hint.Of(err), "repeat the command: it sends no record twice"))
	}
	return &s.out, err
}

// choose returns the letters with these ids, or all that wait.
func (l *letterScan) choose(ids []string) ([]letter, error) {
	if l.Topic == "" {
		return nil, ErrNoDeadLetterTopic(l.Group)
	}
	if len(ids) == 0 {
		return slices.DeleteFunc(l.letters, func(one letter) bool { return one.Handled }), nil
	}
	index := map[string]int{}
	for i := range l.letters {
		for _, at := range l.letters[i].at {
			index[at.String()] = i
		}
	}
	var wanted []int
	for _, id := range ids {
		i, ok := index[id]
		if !ok {
			cause := "the group has no such record"
			if l.More {
				cause = "it is not among the oldest pending records; handle those first"
			}
			return nil, &notWaiting{id, hint.With(api.Errorf(api.ErrNotFound, "dead-letter record %q in %s: %s",
				id, l.Topic, cause), "'chronik group dead-letters GROUP' shows the ids")}
		}
		wanted = append(wanted, i)
	}
	slices.Sort(wanted)
	var chosen []letter
	for _, i := range slices.Compact(wanted) {
		chosen = append(chosen, l.letters[i])
	}
	return chosen, nil
}

// notWaiting is the error for an id that is not in a list of letters.
type notWaiting struct {
	id string
	error
}

func (e *notWaiting) Unwrap() error { return e.error }

// whyNotWaiting looks for the id among the handled letters.
func (c *Cluster) whyNotWaiting(ctx context.Context, q LetterQuery, missing *notWaiting) error {
	q.Handled = true
	if l, err := c.readLetters(ctx, q); err == nil {
		if found, _ := l.choose([]string{missing.id}); len(found) > 0 && found[0].Handled {
			return hint.With(api.Errorf(api.ErrNotFound, "dead-letter record %q in %s was already %s",
				missing.id, l.Topic,
				cmp.Or(found[0].Outcome, "handled")), "'chronik group redrive --again' redrives it anyway")
		}
	}
	return missing
}

// checkNotes makes sure, before any job is sent, that the letters can be noted afterwards.
func (c *Cluster) checkNotes(ctx context.Context, l *letterScan, chosen []letter) error {
	if err := l.notes.checkRoom(l, placesOf(chosen)); err != nil {
		return err
	}
	trial := kadm.Offsets{} // as in Reset, it changes nothing
	trial.Add(kadm.Offset{Topic: l.Topic, Partition: -1, LeaderEpoch: -1})
	notes := l.notes.group
	err := c.setOffsets(ctx, notes, classicKind, trial)
	return needsRight(err, "marking dead-letter records as handled needs the operation Read", notes)
}

// retryRun is the state of a Retry while it sends.
type retryRun struct {
	c           *Cluster
	of          *letterScan
	dryRun      bool
	uncommitted bool
	overwrite   bool
	late        func() bool
	out         adminapi.Retried
	// handled has the places of the letters in out that have no error.
	handled []letterPlace
	// left has the chosen letters that have no result yet.
	left map[letterPlace]*letter
	// trackers has nil for a partition whose jobs are sent without a look at later records.
	trackers map[topicPartition]*keyTracker

	queue  kadm.TopicDetail
	unsent []unsentJob // of one partition of queue
	size   int         // of unsent
}

type unsentJob struct {
	letter letter
	record record.Record
	// fromCopy: the queue does not have the job any more, so the record is made from its dead-letter record.
	fromCopy bool
}

func (s *retryRun) finish(one letter, offset int64, problem string) {
	if problem == "" && !s.dryRun {
		one.Handled, one.Outcome = true, outcomeRetried
		if offset < 0 {
			one.Outcome = outcomeDismissed
		}
	}

	result := adminapi.RetriedLetter{DeadLetter: one.DeadLetter, NewOffset: offset, Error: problem}
	s.out.Letters = append(s.out.Letters, result)
	if problem == "" {
		s.handled = append(s.handled, one.at...)
	}
	delete(s.left, one.at[0])
}

func (s *retryRun) warn(text string) {
	if !slices.Contains(s.out.Warnings, text) {
		s.out.Warnings = append(s.out.Warnings, text)
	}
}

// dismiss notes letters as dismissed. Without letters, it moves existing notes past the records of other groups.
func (s *retryRun) dismiss(ctx context.Context, chosen []letter) error {
	if !s.dryRun && len(chosen)+len(s.of.notes.stored) > 0 {
		err := s.c.changeNotes(ctx, s.of, func(n *storedNotes) error {
			now, err := n.about(s.of.Topic)
			if err != nil {
				return err
			}
			meanwhile := func(at letterPlace) bool { return now.has(at) && !s.of.done.has(at) }
			return n.mark(s.of.Topic, s.of.done, slices.DeleteFunc(placesOf(chosen), meanwhile), true)
		})
		if err != nil {
			return err
		}
	}
	for _, one := range chosen {
		s.finish(one, -1, "")
	}
	return nil
}

// errRetryTime ends the sending.
var errRetryTime = errors.New("the time is over")

// sendAll sends the jobs partition by partition. The letters of several partitions may alternate, and the notes have no
// room for thousands of gaps. So it works in rounds, the oldest letters first.
func (s *retryRun) sendAll(ctx context.Context, chosen []letter) error {
	s.left = map[letterPlace]*letter{}
	for i := range chosen {
		s.left[chosen[i].at[0]] = &chosen[i]
	}
	notes := topicNotes{}
	notes.addHandled(s.of.done)
	for n := len(chosen); len(chosen) > 0; n = min(2*n, len(chosen)) {
		for n > 1 && !notes.haveRoom(placesOf(chosen[:n])) {
			n /= 2
		}
		before := len(s.handled)
		for _, letters := range byQueue(chosen[:n]) {
			err := s.c.repeatWhileAway(ctx, func() error { return s.sendPartition(ctx, letters) })
			if errors.Is(err, errRetryTime) {
				s.out.More = true
				return nil
			}
			if err != nil {
				return err
			}
		}
		for _, at := range s.handled[before:] {
			notes.mark(at, false)
		}
		chosen = chosen[n:]
	}
	return nil
}

// obstacle returns the reason why no job can be sent to a partition, or "".
func (s *retryRun) obstacle(ctx context.Context, p topicPartition) (string, error) {
	needs := fmt.Sprintf("a redrive needs the operations Read and Write on the topic %q", p.topic)
	t, err := s.c.Records.Topic(kadm.WithAuthorizedOps(ctx), p.topic)
	may := func(op kadm.ACLOperation) bool { return slices.Contains(t.AuthorizedOperations, op) }
	switch _, reads := s.of.queues[p]; {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return needs, nil
	case !reads: // anybody who may write to the dead-letter topic can make up a letter that names another topic
		return "the group does not read this partition", nil
	case err == nil && (!may(kadm.OpRead) || !may(kadm.OpWrite)):
		return "", api.Errorf(kerr.TopicAuthorizationFailed, "%s", needs)
	}
	return "", err
}

// sendPartition sends the jobs of one partition. It takes each from the queue, where it has its headers, or else from
// the letter's copy. It can be repeated.
func (s *retryRun) sendPartition(ctx context.Context, all []*letter) error {
	p := all[0].queue()
	problem, err := s.obstacle(ctx, p)
	if err != nil {
		return err
	}
	if problem != "" {
		for _, one := range all {
			s.finish(*one, -1, problem)
		}
		return nil
	}
	if err := s.settleEarlier(ctx, p); err != nil {
		return err
	}
	queue, err := s.c.Records.Reader(ctx, p.topic, p.number)
	if err != nil {
		return err
	}
	s.queue = queue.Detail()
	var copies *records.Reader
	for _, one := range all {
		if s.left[one.at[0]] == nil {
			continue
		}
		r, err := one.readJob(ctx, queue)
		fromCopy := r == nil && err == nil && (one.Key != nil || one.Value != nil)
		if fromCopy {
			r, err = s.copyIn(ctx, &copies, one.at[0])
		}
		switch {
		case err != nil:
			return errors.Join(err, s.flush(ctx))
		case r == nil:
			s.finish(*one, -1,
				"the queue no longer has the original record, and the dead-letter record has no copy of it")
		case one.Transaction != adminapi.OutcomeCommitted && !s.uncommitted:
			s.finish(*one, -1, "the record belongs to "+one.Transaction.Describe()+", and would count as committed; "+
				"'chronik group redrive --uncommitted' sends it anyway")
		default:
			s.add(unsentJob{*one, *r, fromCopy})
		}
		late := s.late()
		if s.size >= retryBatchBytes || late {
			if err := s.flush(ctx); err != nil || late {
				return cmp.Or(err, errRetryTime)
			}
		}
	}
	return s.flush(ctx)
}

// copyIn returns the key and the value of a letter, with the headers that have their schema ids. It keeps the reader of
// its partition for the next letter.
func (s *retryRun) copyIn(ctx context.Context, reader **records.Reader, at letterPlace) (_ *record.Record, err error) {
	if *reader == nil || (*reader).Partition != at.partition {
		if *reader, err = s.c.Records.Reader(ctx, s.of.Topic, at.partition); err != nil {
			return nil, err
		}
	}
	r, err := (*reader).At(ctx, at.offset)
	if r == nil {
		return nil, err
	}
	s.warn("Some original records are no longer in their queue. Their dead-letter records have the key and the " +
		"value, but no headers except schema ids, and do not show whether a transaction was aborted.")
	schemaIDs := slices.DeleteFunc(r.Headers, func(h record.HeaderField) bool {
		return !slices.Contains(search.IDHeaders[:], h.Key)
	})
	return &record.Record{Key: r.Key, Value: r.Value, Headers: schemaIDs}, nil
}

func (s *retryRun) add(job unsentJob) {
	one, r := &job.letter, &job.record
	r.Timestamp = time.Now().UnixMilli()
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h record.HeaderField) bool {
		return isRetryHeader(h.Key)
	})
	r.Headers = append(r.Headers, record.HeaderField{Key: headerRetryGroup, Value: []byte(s.of.Group)},
		record.HeaderField{Key: headerRetryOffset, Value: strconv.AppendInt(nil, one.Offset, 10)},
		record.HeaderField{Key: headerRetryLetter, Value: letterHeader(s.of.topicID, one.at)})
	s.unsent = append(s.unsent, job)
	s.size += len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		s.size += len(h.Key) + len(h.Value)
	}
}

func (s *retryRun) flush(ctx context.Context) error {
	jobs, err := s.withoutSuperseded(ctx, s.unsent)
	s.unsent, s.size = nil, 0
	if err != nil || len(jobs) == 0 {
		return err
	}
	return s.send(ctx, jobs)
}

// send writes jobs in batches that the topic takes.
func (s *retryRun) send(ctx context.Context, jobs []unsentJob) error {
	err := s.sendBatch(ctx, jobs)
	switch refused, half := errors.Is(err, api.ErrInput), len(jobs)/2; {
	case refused && half > 0:
		if err := s.send(ctx, jobs[:half]); err != nil {
			return err
		}
		return s.send(ctx, jobs[half:])
	case refused:
		s.finish(jobs[0].letter, -1, err.Error())
		return nil
	}
	return err
}

func (s *retryRun) sendBatch(ctx context.Context, jobs []unsentJob) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !s.dryRun {
		// An interruption waits for the batch, so that the command can say how far it came.
		writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
		defer cancel()
		return s.sendOnce(writing, jobs)
	}
	to := records.Destination{Topic: s.queue.Topic, Partition: jobs[0].letter.Partition, DryRun: true}
	sent, err := s.c.Records.SendBatch(ctx, s.queue, to, batchOfJobs(jobs))
	if err != nil {
		return err
	}
	for _, text := range sent.Warnings {
		s.warn(text)
	}
	for i := range jobs {
		s.finish(jobs[i].letter, -1, "")
	}
	return nil
}

func batchOfJobs(jobs []unsentJob) *record.Builder {
	b := &record.Builder{}
	for i := range jobs {
		b.Append(jobs[i].record)
	}
	return b
}
