package operate

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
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
	// finishTimeout limits each step that an interruption does not end.
	finishTimeout = 30 * time.Second
)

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
	l, err := c.readLetters(ctx, r.LetterQuery)
	if err != nil {
		return nil, err
	}
	chosen, err := l.choose(r.IDs)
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
	if !r.DryRun {
		err = errors.Join(err, c.note(context.WithoutCancel(ctx), l, s.out.Letters))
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
			cause := "no letter of the group waits there"
			if l.More {
				cause = "it is not among the oldest letters that wait; handle those first"
			}
			return nil, hint.With(api.Errorf(api.ErrNotFound, "dead letter %q in %s: %s", id, l.Topic, cause),
				"'chronik group dead-letters GROUP' shows the ids. --again sends a handled letter once more")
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

// checkNotes makes sure, before any job is sent, that the letters can be noted afterwards.
func (c Letters) checkNotes(ctx context.Context, l *letterScan, chosen []DeadLetter) error {
	for _, o := range l.notes(chosen, nil)[l.Topic] {
		if len(o.Metadata) > maxNoteBytes {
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
func (l *letterScan) notes(handled []DeadLetter, meanwhile map[int32]offsetSet) kadm.Offsets {
	sets := map[int32]offsetSet{}
	for partition, set := range l.done {
		set = slices.Clone(set)
		for _, r := range meanwhile[partition] {
			set.add(r.first, r.end)
		}
		sets[partition] = set
	}
	for i := range handled {
		for _, at := range handled[i].at {
			set := sets[at.partition]
			set.add(at.offset, at.offset+1)
			sets[at.partition] = set
		}
	}
	commits := kadm.Offsets{}
	for partition, set := range sets {
		o := kadm.Offset{Topic: l.Topic, Partition: partition, LeaderEpoch: -1}
		o.At, o.Metadata = set.asCommit()
		commits.Add(o)
	}
	return commits
}

// note stores that the letters without an error are handled.
func (c Letters) note(ctx context.Context, l *letterScan, finished []RetriedLetter) error {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	var handled []DeadLetter
	for i := range finished {
		if finished[i].Error == "" {
			handled = append(handled, finished[i].DeadLetter)
		}
	}
	meanwhile, err := c.handledLetters(ctx, l.Group, l.Topic)
	if err == nil {
		notes, commits := l.Group+notesSuffix, l.notes(handled, meanwhile)
		err = c.atCoordinator(ctx, notes, func() error { return c.adm.CommitAllOffsets(ctx, notes, commits) })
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
	one.Handled = one.Handled || problem == "" && !s.dryRun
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
	sent, err := s.c.write(ctx, s.queue, to, &b)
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
