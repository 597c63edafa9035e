package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/coordinator/share/deadletter"
)

// A dead-letter topic has only letters, because other programs read it. So the handled letters of GROUP are noted as
// the committed offsets of the consumer group GROUP.retried: see letterNote.
const notesSuffix = ".retried"

// Limits of one reading of a dead-letter topic.
const (
	// MaxLetters is the highest number of letters.
	MaxLetters  = 100_000
	lettersPage = 5000
	// previewBytes is the length at which the key and the value of a listed letter are cut.
	previewBytes = 256
	// notesLast is the default of group.offsets_retention.
	notesLast = 7 * 24 * time.Hour
)

// LetterQuery selects the dead letters of a share group.
type LetterQuery struct {
	Group string
	// Topic is empty for the group's present dead-letter topic.
	Topic string
	// Handled: also the letters that were sent back or dismissed.
	Handled bool
	// Limit is 0 for MaxLetters.
	Limit int
}

// DeadLetters has the dead letters of a share group.
type DeadLetters struct {
	Group string `json:"group"`
	// Topic is the dead-letter topic. It is empty if the group has none.
	Topic string `json:"topic"`
	// Letters has the oldest letter first.
	Letters []DeadLetter `json:"letters"`
	// More: the list has reached a limit, and later letters are missing.
	More bool `json:"more"`
	// Unwritten counts the letters that are not in the topic yet. A warning has the reason.
	Unwritten int64    `json:"unwritten"`
	Warnings  []string `json:"warnings,omitempty"`
}

// DeadLetter stands for a job that a share group has given up.
type DeadLetter struct {
	// ID is the partition and the offset of the letter in the dead-letter topic, such as 0:17.
	ID string `json:"id"`
	// Time is when the letter was written.
	Time time.Time `json:"time"`
	// Topic, Partition and Offset are the place of the job.
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Tries     int    `json:"tries"`
	// Rejected: a member has rejected the job. Otherwise it has used up its tries.
	Rejected bool `json:"rejected"`
	// Handled: the job was sent back, or the letter was dismissed.
	Handled bool `json:"handled"`
	// Outcome is retried or dismissed. It is empty if the letter waits, or if that is not known any more.
	Outcome string `json:"outcome,omitempty"`
	// Key and Value have the first bytes of the letter's copy of the job. They are null without a copy.
	Key   []byte `json:"key"`
	Value []byte `json:"value"`

	topicID string
	// at has the letter, and then its duplicates. They are written if a leader fails before it has noted the first.
	at []letterPlace
}

type letterPlace struct {
	partition int32
	offset    int64
}

func (p letterPlace) String() string { return fmt.Sprintf("%d:%d", p.partition, p.offset) }

// letterScan has what one pass over a dead-letter topic has found.
type letterScan struct {
	DeadLetters
	// done has the notes of each partition. Offsets without a letter of the group count as handled.
	done map[int32]letterNote
}

// Letters has the actions on dead letters.
type Letters struct{ *Cluster }

// List lists dead letters.
func (c Letters) List(ctx context.Context, q LetterQuery) (*DeadLetters, error) {
	l, err := c.readLetters(ctx, q)
	if err != nil {
		return nil, err
	}
	return &l.DeadLetters, nil
}

// ErrNoDeadLetterTopic explains an empty DeadLetters.Topic.
func ErrNoDeadLetterTopic(group string) error {
	return hint.With(api.Errorf(api.ErrConflict, "group %s has no dead-letter topic", group),
		"'chronik group dead-letters --help' shows how to give it one")
}

func (c Letters) readLetters(ctx context.Context, q LetterQuery) (*letterScan, error) {
	topic, err := c.letterTopic(ctx, q)
	l := &letterScan{DeadLetters: DeadLetters{Group: q.Group, Topic: topic, Letters: []DeadLetter{}}}
	if err != nil || topic == "" {
		return l, err
	}
	l.done, err = c.handledLetters(ctx, q.Group, topic)
	if err != nil {
		return nil, err
	}
	at, err := shareKind.shareStateOf(c.Cluster, ctx, q.Group)
	if err != nil {
		return nil, err
	}
	l.Unwritten, l.Warnings = at.unwritten()
	page := &Search{
		Topic: topic, Partition: -1, Next: Offsets{}, Limit: lettersPage, MaxBytes: max(previewBytes, len(q.Group)+1),
	}
	for partition, done := range l.done {
		if !q.Handled {
			page.Next[partition] = done.handled.firstMissing()
		}
	}
	jobs, limit, late := map[job]int{}, cmp.Or(q.Limit, MaxLetters), afterAThird(ctx)
	for l.More = true; l.More && len(l.Letters) < limit && !late(); {
		found, err := c.Records(ctx, page)
		if err != nil {
			err = fmt.Errorf("dead letters of %s: %w", q.Group, err)
			return nil, hint.With(err, cmp.Or(strings.Join(l.Warnings, " "), hint.Of(err)))
		}
		if len(found.Errors) > 0 {
			e := found.Errors[0]
			return nil, fmt.Errorf("%s: %s", partitionName(topic, e.Partition), e.Error)
		}
		l.addPage(page.Next, found, jobs, q.Handled)
		page.Next, l.More = found.Next, !found.End
	}
	if len(l.Letters) > limit {
		l.Letters, l.More = l.Letters[:limit], true
	}
	l.warnOfOld()
	return l, nil
}

// afterAThird returns a function that reports whether a third of the time until the context's deadline has passed. The
// rest is for the steps that follow.
func afterAThird(ctx context.Context) func() bool {
	deadline, ok := ctx.Deadline()
	until := time.Now().Add(time.Until(deadline) / 3)
	return func() bool { return ok && time.Now().After(until) }
}

// letterTopic returns the dead-letter topic of a query; "" if the group has none.
func (c Letters) letterTopic(ctx context.Context, q LetterQuery) (string, error) {
	kind, err := c.GroupKind(ctx, q.Group)
	switch {
	case errors.Is(err, kerr.GroupIDNotFound):
		return "", hint.With(api.Errorf(err, "there is no group %s", q.Group), "'chronik group list' shows the groups")
	case err != nil:
		return "", err
	case kind != KindShare:
		return "", api.Errorf(api.ErrConflict, "group %s is not a share group: its kind is %s", q.Group, kind)
	case q.Topic != "":
		return q.Topic, nil
	}
	settings, err := c.GroupSettings(ctx, q.Group)
	for _, s := range settings {
		if s.Name == "errors.deadletterqueue.topic.name" {
			return s.Value, nil
		}
	}
	return "", err
}

// handledLetters reads the notes about a dead-letter topic.
func (c Letters) handledLetters(ctx context.Context, group, topic string) (map[int32]letterNote, error) {
	notes := group + notesSuffix
	var all kadm.OffsetResponses
	err := atCoordinator(ctx, c.Cluster, notes, func() (err error) {
		all, err = c.adm.FetchOffsets(ctx, notes)
		return err
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, needsRight(groupError(notes, err), "dead letters need the operation Describe", notes)
	}
	done := map[int32]letterNote{}
	for partition, o := range all[topic] {
		note, ok := letterNoteOf(o.At, o.Metadata)
		switch {
		case o.Err != nil:
			return nil, groupError(notes, o.Err)
		case !ok:
			return nil, api.Errorf(api.ErrConflict, "the group %s has offsets of another program. Chronik needs it "+
				"to note the dead letters that were sent back", notes)
		}
		done[partition] = note
	}
	return done, nil
}

// job identifies a record that was given up.
type job struct {
	topicID, topic string
	partition      int32
	offset         int64
}

// addPage adds the group's letters among the records that follow the offsets from. jobs has the index of each job's
// letter. Handled letters are left out unless they are wanted.
func (l *letterScan) addPage(from Offsets, page *Records, jobs map[job]int, handled bool) {
	passed := Offsets{}
	pass := func(partition int32, end int64) {
		n := l.done[partition]
		n.handled.add(max(from[partition], passed[partition]), end)
		l.done[partition], passed[partition] = n, end+1
	}
	for i := range page.Records {
		r := &page.Records[i]
		one, ok := letterOf(r, l.Group)
		if !ok {
			continue
		}
		pass(r.Partition, r.Offset)
		one.Handled, one.Outcome = l.done[r.Partition].of(r.Offset)
		if one.Handled && !handled {
			continue
		}
		of := job{one.topicID, one.Topic, one.Partition, one.Offset}
		if first, seen := jobs[of]; seen && l.Letters[first].Handled == one.Handled {
			l.Letters[first].at = append(l.Letters[first].at, one.at...)
			continue
		}
		jobs[of], l.Letters = len(l.Letters), append(l.Letters, one)
	}
	for partition, next := range page.Next {
		pass(partition, next)
	}
}

func (l *letterScan) warnOfOld() {
	isOld := func(one DeadLetter) bool { return !one.Handled && time.Since(one.Time) > notesLast }
	if slices.ContainsFunc(l.Letters, isOld) {
		l.Warnings = append(l.Warnings, fmt.Sprintf("Letters that are older than 7 days may have been handled before. "+
			"The group %s%s notes that only for the time group.offsets_retention.", l.Group, notesSuffix))
	}
}

// letterOf returns the letter in a record, if it is one of this group.
func letterOf(r *Record, group string) (DeadLetter, bool) {
	h := map[string]string{}
	for _, one := range r.Headers {
		h[one.Key] = string(one.Value)
	}
	partition, err1 := strconv.ParseUint(h[deadletter.HeaderPartition], 10, 31)
	offset, err2 := strconv.ParseUint(h[deadletter.HeaderOffset], 10, 62)
	tries, _ := strconv.Atoi(h[deadletter.HeaderDeliveryCount]) // it is only shown
	at := letterPlace{r.Partition, r.Offset}
	return DeadLetter{
		ID: at.String(), Time: r.Time, Key: r.Key, Value: r.Value,
		Topic: h[deadletter.HeaderTopic], Partition: int32(partition), Offset: int64(offset),
		Tries: tries, Rejected: strings.Contains(h[deadletter.HeaderMessage], "rejected"),
		topicID: h[deadletter.HeaderTopicID], at: []letterPlace{at},
	}, h[deadletter.HeaderGroup] == group && err1 == nil && err2 == nil
}
