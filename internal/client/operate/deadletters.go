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
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/storage/record"
)

// Limits of one reading of a dead-letter topic.
const (
	// MaxLetters is the highest number of letters.
	MaxLetters  = 100_000
	lettersPage = 5000
	// previewBytes is the length at which the key and the value of a listed letter are cut.
	previewBytes = 256
	// markTime limits the search for the transactions of listed jobs.
	markTime = 3 * time.Second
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

// LetterSearch decodes the letters of a list, and selects them by their content. It is no part of LetterQuery, because
// a retry must see all letters: it notes the offsets between them as handled.
type LetterSearch struct {
	// Filter is nil for all letters.
	Filter *search.Filter
	// Schemas is nil if nothing is to be decoded.
	Schemas schemaclient.Finder
	// Pace may be nil.
	Pace *records.Pace
}

// letter is a dead-letter record with the places that a redrive needs.
type letter struct {
	adminapi.DeadLetter
	// topicID is the id of the original's topic, in hexadecimal.
	topicID string
	// at has the letter, and then its duplicates. They are written if a leader fails before it has noted the first.
	at []letterPlace
}

func (one *letter) queue() topicPartition { return topicPartition{one.Topic, one.Partition} }

// readJob returns the letter's job, and sets Transaction. It returns nil if the queue does not have the job any more.
func (one *letter) readJob(ctx context.Context, queue *records.Reader) (*record.Record, error) {
	if id := queue.Detail().ID; one.topicID != "" && one.topicID != hex.EncodeToString(id[:]) {
		return nil, nil
	}
	r, err := queue.At(ctx, one.Offset)
	if r != nil {
		one.Transaction, err = queue.OutcomeAt(ctx, one.Offset)
	}
	return r, err
}

// byQueue returns the letters of each partition of the queues, in the order of their jobs.
func byQueue(letters []letter) (all [][]*letter) {
	of := map[topicPartition][]*letter{}
	for i := range letters {
		of[letters[i].queue()] = append(of[letters[i].queue()], &letters[i])
	}
	for _, p := range slices.SortedFunc(maps.Keys(of), topicPartition.compare) {
		slices.SortFunc(of[p], func(a, b *letter) int { return cmp.Compare(a.Offset, b.Offset) })
		all = append(all, of[p])
	}
	return all
}

// placesOf returns the places of letters and their duplicates, in the order of byQueue.
func placesOf(letters []letter) (all []letterPlace) {
	for _, one := range slices.Concat(byQueue(letters)...) {
		all = append(all, one.at...)
	}
	return all
}

type letterPlace struct {
	partition int32
	offset    int64
}

func (p letterPlace) String() string { return fmt.Sprintf("%d:%d", p.partition, p.offset) }

// letterScan has what one pass over a dead-letter topic has found.
type letterScan struct {
	// DeadLetters is the answer, still without its letters.
	adminapi.DeadLetters
	letters []letter
	// done has the notes of each partition. Offsets without a letter of the group count as handled.
	done  topicNotes
	notes *storedNotes
	// queues has the partitions that the group reads, as far as the user may describe them.
	queues  groupOffsets
	topicID string
}

// DeadLetters lists the dead letters that a search finds.
func (c *Cluster) DeadLetters(ctx context.Context, q LetterQuery, by LetterSearch) (*adminapi.DeadLetters, error) {
	l, err := c.scanLetters(ctx, q, by)
	if err != nil {
		return nil, err
	}
	if by.Filter != nil {
		l.explain(by.Filter)
	}
	c.markUncommitted(ctx, l)
	l.warnOfUnfinished()

	for i := range l.letters {
		l.Letters = append(l.Letters, l.letters[i].DeadLetter)
	}
	return &l.DeadLetters, nil
}

// explain adds the reasons why a filter may have missed letters.
func (l *letterScan) explain(f *search.Filter) {
	for _, d := range f.Doubts() {
		l.warn(d.String())
	}
	l.warn(f.Unseen()...)
	if absent := f.Absent(); len(l.letters) == 0 && len(absent) > 0 {
		l.warn(absent[0])
	}
}

// warn adds the warnings that the list does not have yet.
func (l *letterScan) warn(warnings ...string) {
	for _, text := range warnings {
		if !slices.Contains(l.Warnings, text) {
			l.Warnings = append(l.Warnings, text)
		}
	}
}

// markUncommitted sets Transaction in the letters whose jobs can be read soon. A retry looks at each job itself.
func (c *Cluster) markUncommitted(ctx context.Context, l *letterScan) {
	ctx, cancel := context.WithTimeout(ctx, markTime)
	defer cancel()
	for _, letters := range byQueue(l.letters) {
		p := letters[0].queue()
		if _, reads := l.queues[p]; !reads {
			continue
		}
		t, err := c.Records.Topic(kadm.WithAuthorizedOps(ctx), p.topic)
		if err != nil || !slices.Contains(t.AuthorizedOperations, kadm.OpRead) {
			continue // a fetch would fill the log of refusals
		}
		queue, err := c.Records.Reader(ctx, p.topic, p.number)
		for i := 0; i < len(letters) && err == nil; i++ {
			_, err = letters[i].readJob(ctx, queue)
		}
	}
}

// ErrNoDeadLetterTopic explains an empty DeadLetters.Topic.
func ErrNoDeadLetterTopic(group string) error {
	return hint.With(api.Errorf(api.ErrConflict, "group %s has no dead-letter topic", group),
		"'chronik group dead-letters --help' shows how to give it one")
}

func (c *Cluster) readLetters(ctx context.Context, q LetterQuery) (*letterScan, error) {
	return c.scanLetters(ctx, q, LetterSearch{})
}

func (c *Cluster) scanLetters(ctx context.Context, q LetterQuery, by LetterSearch) (*letterScan, error) {
	topic, err := c.letterTopic(ctx, q)
	l := &letterScan{DeadLetters: adminapi.DeadLetters{Group: q.Group, Topic: topic, Letters: []adminapi.DeadLetter{}}}
	if err != nil || topic == "" {
		return l, err
	}
	if l.notes, err = c.readNotes(ctx, q.Group); err != nil {
		return nil, err
	}
	if l.done, err = l.notes.about(topic); err != nil {
		return nil, err
	}
	if l.queues, err = c.offsetsOf(ctx, shareKind, q.Group); err != nil {
		return nil, err
	}
	l.Unwritten, l.Warnings = l.queues.unwritten()
	c.warnOfRemoved(ctx, l)
	page := &records.Query{
		Topic: topic, Partition: -1, Next: param.Offsets{}, Limit: lettersPage, MaxBytes: max(previewBytes, len(q.Group)+1),
		Filter: by.Filter, Pace: by.Pace,
	}
	if by.Schemas != nil {
		page.Decoder = search.NewDecoder(by.Schemas, topic)
	}
	for partition, done := range l.done {
		if !q.Handled {
			page.Next[partition] = done.handled.firstMissing()
		}
	}
	jobs, limit, late := map[job]int{}, cmp.Or(q.Limit, MaxLetters), afterAThird(ctx)
	for l.More = true; l.More && len(l.letters) < limit && !late(); {
		found, err := c.Records.Search(ctx, page)
		if err != nil {
			err = fmt.Errorf("dead-letter records of %s: %w", q.Group, err)
			return nil, hint.With(err, cmp.Or(strings.Join(l.Warnings, " "), hint.Of(err)))
		}
		if len(found.Errors) > 0 {
			e := found.Errors[0]
			return nil, api.Errorf(records.ErrNoRecords, "%s: %s", records.PartitionName(topic, e.Partition), e.Error)
		}
		l.warn(found.Warnings...)
		l.addPage(page.Next, found, jobs, q.Handled)
		page.Next, l.More = found.Next, !found.End
	}
	if len(l.letters) > limit {
		l.letters, l.More = l.letters[:limit], true
	}
	t, err := c.Records.Topic(ctx, topic)
	l.topicID = hex.EncodeToString(t.ID[:])
	return l, err
}

// warnOfRemoved warns if the dead-letter topic has lost records that nobody has retried or dismissed. Otherwise the
// list would look as if all were handled.
func (c *Cluster) warnOfRemoved(ctx context.Context, l *letterScan) {
	sizes, err := c.Records.Sizes(ctx, l.Topic)
	t, missing := c.Records.Topic(ctx, l.Topic)
	if err != nil || missing != nil {
		return // the scan reports it
	}

	var removed int64
	for partition := range t.Partitions {
		size, _ := sizes.Of(l.Topic, partition)
		done := l.done[partition]
		removed += max(0, size.Start-done.handled.firstMissing())
	}
	if removed > 0 {
		l.warn(fmt.Sprintf("Topic %s has lost up to %s that were neither redriven nor dismissed. Check its retention.",
			l.Topic, amountOf(removed, "dead-letter record")))
	}
}

// afterAThird returns a function that reports whether a third of the time until the context's deadline has passed. The
// rest is for the steps that follow.
func afterAThird(ctx context.Context) func() bool {
	deadline, ok := ctx.Deadline()
	until := time.Now().Add(time.Until(deadline) / 3)
	return func() bool { return ok && time.Now().After(until) }
}

// letterTopic returns the dead-letter topic of a query; "" if the group has none.
func (c *Cluster) letterTopic(ctx context.Context, q LetterQuery) (string, error) {
	kind, err := c.GroupKind(ctx, q.Group)
	switch {
	case errors.Is(err, kerr.GroupIDNotFound):
		return "", hint.With(api.Errorf(err, "there is no group %s", q.Group), "'chronik group list' shows the groups")
	case err != nil:
		return "", err
	case kind != adminapi.KindShare:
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

// job identifies a record that was given up.
type job struct {
	topicID, topic string
	partition      int32
	offset         int64
}

// addPage adds the group's letters among the records that follow the offsets from. jobs has the index of each job's
// letter. Handled letters are left out unless they are wanted.
func (l *letterScan) addPage(from param.Offsets, page *adminapi.Records, jobs map[job]int, handled bool) {
	passed := param.Offsets{}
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
		if first, seen := jobs[of]; seen && l.letters[first].Handled == one.Handled {
			l.letters[first].at = append(l.letters[first].at, one.at...)
			continue
		}
		jobs[of] = len(l.letters)
		l.letters = append(l.letters, one)
	}
	for partition, next := range page.Next {
		pass(partition, next)
	}
}

func (l *letterScan) warnOfUnfinished() {
	for i := range l.letters {
		if t, err := l.notes.ticket(l.letters[i].queue()); err == nil && t.producer != noProducer {
			l.Warnings = append(l.Warnings, "A redrive has not finished, so some pending records may have been sent. "+
				"The next redrive finds these, and does not send them again.")
			return
		}
	}
}

// letterOf returns the letter in a record, if it is one of this group.
func letterOf(r *adminapi.Record, group string) (letter, bool) {
	h := map[string]string{}
	for _, one := range r.Headers {
		h[one.Key] = string(one.Value)
	}
	partition, partitionErr := strconv.ParseUint(h[api.LetterHeaderPartition], 10, 31)
	offset, offsetErr := strconv.ParseUint(h[api.LetterHeaderOffset], 10, 62)
	tries, _ := strconv.Atoi(h[api.LetterHeaderDeliveryCount]) // it is only shown
	at := letterPlace{r.Partition, r.Offset}
	listed := adminapi.DeadLetter{
		ID: at.String(), Time: r.Time, Key: r.Key, Value: r.Value,
		KeyBytes: r.KeyBytes, ValueBytes: r.ValueBytes, KeyDecoded: r.KeyDecoded, ValueDecoded: r.ValueDecoded,
		Topic: h[api.LetterHeaderTopic], Partition: int32(partition), Offset: int64(offset),
		Tries: tries, Rejected: strings.Contains(h[api.LetterHeaderMessage], "rejected"),
	}
	one := letter{DeadLetter: listed, topicID: h[api.LetterHeaderTopicID], at: []letterPlace{at}}
	return one, h[api.LetterHeaderGroup] == group && partitionErr == nil && offsetErr == nil
}
