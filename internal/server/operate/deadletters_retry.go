package operate

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/storage/record"
)

// The headers that a job gets when it is sent back: the group that has given it up, and its former offset.
const (
	headerRetryGroup  = "__chronik.retry.group"
	headerRetryOffset = "__chronik.retry.offset"
)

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
}

// Retried is the result of a Retry.
type Retried struct {
	Group   string          `json:"group"`
	DryRun  bool            `json:"dry_run"`
	Letters []RetriedLetter `json:"letters"`
	// More: the request has reached a limit. It must be repeated for the letters that are missing here.
	More     bool     `json:"more"`
	Warnings []string `json:"warnings,omitempty"`
}

// RetriedLetter says what has become of a letter.
type RetriedLetter struct {
	DeadLetter
	// NewOffset is the offset of the new job in the same partition; -1 if nothing was sent.
	NewOffset int64 `json:"new_offset"`
	// Error is the reason why the job cannot be sent. Its letter keeps waiting.
	Error string `json:"error,omitempty"`
}

// Retry carries out r. It first sends the jobs, and then notes their letters as handled. So a failure can leave a job
// that is sent twice later, but none that is lost. A result that comes with an error has the jobs that were sent.
func (c Letters) Retry(ctx context.Context, r *Retry) (*Retried, error) {
	for _, id := range r.IDs {
		if !letterID.MatchString(id) {
			return nil, hint.With(api.Errorf(api.ErrInput, "%q is not the id of a dead letter, such as 0:17", id),
				"'chronik group dead-letters GROUP' shows the ids. Put blanks between them")
		}
	}
	l, err := c.readLetters(ctx, r.LetterQuery)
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
	s := &resending{c: c.Cluster, of: l, dryRun: r.DryRun, late: afterAThird(ctx)}
	s.out = Retried{Group: r.Group, DryRun: r.DryRun, Letters: []RetriedLetter{}, Warnings: l.Warnings}
	s.out.More = l.More && len(r.IDs) == 0
	if r.Dismiss {
		for _, one := range chosen {
			s.finish(one, -1, "")
		}
	} else {
		err = s.sendAll(ctx, chosen)
	}
	if errors.Is(err, context.Canceled) {
		err = errors.New("interrupted")
	}
	if err != nil {
		err = fmt.Errorf("stopped after %d of %d letters: %w", len(s.out.Letters), len(chosen), err)
		err = hint.With(err, cmp.Or(hint.Of(err), "'chronik group dead-letters' shows the letters that still wait"))
	}
	if !r.DryRun {
		err = errors.Join(err, c.note(context.WithoutCancel(ctx), l, s.out.Letters, r.Dismiss))
	}
	return &s.out, err
}

// choose returns the letters with these ids, or all that wait.
func (l *letterScan) choose(ids []string) ([]DeadLetter, error) {
	if l.Topic == "" {
		return nil, ErrNoDeadLetterTopic(l.Group)
	}
	if len(ids) == 0 {
		return slices.DeleteFunc(l.Letters, func(one DeadLetter) bool { return one.Handled }), nil
	}
	index := map[string]int{}
	for i := range l.Letters {
		for _, at := range l.Letters[i].at {
			index[at.String()] = i
		}
	}
	var wanted []int
	for _, id := range ids {
		i, ok := index[id]
		if !ok {
			cause := "the group has no such letter"
			if l.More {
				cause = "it is not among the oldest letters that wait; handle those first"
			}
			return nil, &notWaiting{id, hint.With(api.Errorf(api.ErrNotFound, "dead letter %q in %s: %s", id, l.Topic,
				cause), "'chronik group dead-letters GROUP' shows the ids")}
		}
		wanted = append(wanted, i)
	}
	slices.Sort(wanted)
	var chosen []DeadLetter
	for _, i := range slices.Compact(wanted) {
		chosen = append(chosen, l.Letters[i])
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
func (c Letters) whyNotWaiting(ctx context.Context, q LetterQuery, missing *notWaiting) error {
	q.Handled = true
	if l, err := c.readLetters(ctx, q); err == nil {
		if found, _ := l.choose([]string{missing.id}); len(found) > 0 && found[0].Handled {
			return hint.With(api.Errorf(api.ErrNotFound, "dead letter %q in %s was already %s", missing.id, l.Topic,
				cmp.Or(found[0].Outcome, "handled")), "'chronik group retry --again' sends its job anyway")
		}
	}
	return missing
}

// checkNotes makes sure, before any job is sent, that the letters can be noted afterwards.
func (c Letters) checkNotes(ctx context.Context, l *letterScan, chosen []DeadLetter) error {
	for _, o := range l.notes(chosen, false, nil)[l.Topic] {
		if len(o.Metadata) > maxNoteBytes-dismissedBytes {
			return hint.With(api.Errorf(api.ErrConflict, "too many single letters wait between the handled ones in %s",
				partitionName(l.Topic, o.Partition)), "first retry or dismiss the oldest letters")
		}
	}
	trial := kadm.Offsets{} // as in Reset, it changes nothing
	trial.Add(kadm.Offset{Topic: l.Topic, Partition: -1, LeaderEpoch: -1})
	notes := l.Group + notesSuffix
	err := (&Reset{Group: notes}).send(ctx, c.Cluster, classicKind, trial)
	return needsRight(err, "to note handled dead letters needs the operation Read", notes)
}

// notes returns the commits that mark these letters as handled, besides those that were handled meanwhile.
func (l *letterScan) notes(handled []DeadLetter, dismissed bool, meanwhile map[int32]letterNote) kadm.Offsets {
	all := map[int32]letterNote{}
	for partition, known := range l.done {
		n := meanwhile[partition]
		for _, r := range known.handled {
			n.handled.add(r.first, r.end)
		}
		all[partition] = n
	}
	for i := range handled {
		for _, at := range handled[i].at {
			n := all[at.partition]
			n.mark(at.offset, dismissed)
			all[at.partition] = n
		}
	}
	commits := kadm.Offsets{}
	for partition, n := range all {
		o := kadm.Offset{Topic: l.Topic, Partition: partition, LeaderEpoch: -1}
		o.At, o.Metadata = n.asCommit()
		commits.Add(o)
	}
	return commits
}

// note stores that the letters without an error are handled.
func (c Letters) note(ctx context.Context, l *letterScan, finished []RetriedLetter, dismissed bool) error {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	var handled []DeadLetter
	for i := range finished {
		if finished[i].Error == "" {
			handled = append(handled, finished[i].DeadLetter)
		}
	}
	meanwhile, err := c.handledLetters(ctx, l.Group, l.Topic)
	if err == nil && len(handled)+len(meanwhile) > 0 { // notes that exist are renewed
		notes, commits := l.Group+notesSuffix, l.notes(handled, dismissed, meanwhile)
		err = atCoordinator(ctx, c.Cluster, notes, func() error { return c.adm.CommitAllOffsets(ctx, notes, commits) })
	}
	if err != nil && len(handled) > 0 {
		return fmt.Errorf("%d letters are handled, but still show as waiting: %w", len(handled), err)
	}
	return nil
}

// resending is the state of a Retry while it sends.
type resending struct {
	c      *Cluster
	of     *letterScan
	dryRun bool
	late   func() bool
	out    Retried

	queue  kadm.TopicDetail
	unsent []unsentJob // of one partition of queue
	size   int         // of unsent
}

type unsentJob struct {
	letter DeadLetter
	record record.Record
}

func (s *resending) finish(one DeadLetter, offset int64, problem string) {
	if problem == "" && !s.dryRun {
		one.Handled, one.Outcome = true, outcomeRetried
		if offset < 0 {
			one.Outcome = outcomeDismissed
		}
	}
	s.out.Letters = append(s.out.Letters, RetriedLetter{one, offset, problem})
}

// errRetryTime ends the sending.
var errRetryTime = errors.New("the time is over")

func (s *resending) sendAll(ctx context.Context, chosen []DeadLetter) error {
	// Anybody who may write to the dead-letter topic can make up a letter. It must not lead to another topic.
	state, err := shareKind.shareStateOf(s.c, ctx, s.of.Group)
	if err != nil {
		return err
	}
	byQueue := map[topicPartition][]DeadLetter{}
	for _, one := range chosen {
		p := topicPartition{one.Topic, one.Partition}
		if _, ok := state[p]; ok {
			byQueue[p] = append(byQueue[p], one)
		} else {
			s.finish(one, -1, "the group does not read this partition")
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(byQueue), topicPartition.compare) {
		err = s.sendPartition(ctx, p, byQueue[p])
		if errors.Is(err, errRetryTime) {
			s.out.More = true
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendPartition sends the jobs of one partition. It takes each from the queue, where it has its headers, or else from
// the letter's copy.
func (s *resending) sendPartition(ctx context.Context, p topicPartition, all []DeadLetter) error {
	slices.SortFunc(all, func(a, b DeadLetter) int { return cmp.Compare(a.Offset, b.Offset) })
	queue, err := newRecordReader(ctx, s.c, p.topic, p.number)
	if err != nil {
		return err
	}
	s.queue = queue.topic
	var copies *recordReader
	for _, one := range all {
		var r *record.Record
		if one.topicID == "" || one.topicID == hex.EncodeToString(s.queue.ID[:]) {
			r, err = queue.at(ctx, one.Offset)
		}
		if r == nil && err == nil && (one.Key != nil || one.Value != nil) {
			r, err = s.copyIn(ctx, &copies, one.at[0])
		}
		switch {
		case err != nil:
			return errors.Join(err, s.flush(ctx))
		case r == nil:
			s.finish(one, -1, "the queue does not have the job any more, and the letter has no copy")
		default:
			s.add(one, *r)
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

// copyIn returns the key and the value of a letter. It keeps the reader of its partition for the next letter.
func (s *resending) copyIn(ctx context.Context, reader **recordReader, at letterPlace) (_ *record.Record, err error) {
	if *reader == nil || (*reader).Partition != at.partition {
		if *reader, err = newRecordReader(ctx, s.c, s.of.Topic, at.partition); err != nil {
			return nil, err
		}
	}
	r, err := (*reader).at(ctx, at.offset)
	if r == nil {
		return nil, err
	}
	const lost = "Some jobs are not in their queue any more. Their letters have the key and the value, but no headers."
	if !slices.Contains(s.out.Warnings, lost) {
		s.out.Warnings = append(s.out.Warnings, lost)
	}
	return &record.Record{Key: r.Key, Value: r.Value}, nil
}

func (s *resending) add(one DeadLetter, r record.Record) {
	r.Timestamp = time.Now().UnixMilli()
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h record.HeaderField) bool {
		return h.Key == headerRetryGroup || h.Key == headerRetryOffset
	})
	r.Headers = append(r.Headers, record.HeaderField{Key: headerRetryGroup, Value: []byte(s.of.Group)},
		record.HeaderField{Key: headerRetryOffset, Value: strconv.AppendInt(nil, one.Offset, 10)})
	s.unsent = append(s.unsent, unsentJob{one, r})
	s.size += len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		s.size += len(h.Key) + len(h.Value)
	}
}

func (s *resending) flush(ctx context.Context) error {
	jobs := s.unsent
	s.unsent, s.size = nil, 0
	if len(jobs) == 0 {
		return nil
	}
	return s.send(ctx, jobs, record.None)
}

// send writes jobs in batches that the topic takes. A job may have fitted only because its producer compressed it.
func (s *resending) send(ctx context.Context, jobs []unsentJob, codec record.Codec) error {
	b := record.Builder{Codec: codec}
	for i := range jobs {
		b.Append(jobs[i].record)
	}
	to := Sending{Topic: s.queue.Topic, Partition: jobs[0].letter.Partition, DryRun: s.dryRun}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// An interruption waits for the answer, because only that tells which letters to note.
	writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	sent, err := s.c.write(writing, s.queue, to, &b)
	switch refused, half := errors.Is(err, api.ErrInput), len(jobs)/2; {
	case refused && half > 0:
		if err := s.send(ctx, jobs[:half], codec); err != nil {
			return err
		}
		return s.send(ctx, jobs[half:], codec)
	case refused && codec == record.None:
		return s.send(ctx, jobs, record.Gzip)
	case refused:
		s.finish(jobs[0].letter, -1, err.Error())
		return nil
	case err != nil:
		return err
	}
	for i := range jobs {
		s.finish(jobs[i].letter, sent.Offset, "")
		if !s.dryRun {
			sent.Offset++
		}
	}
	return nil
}
