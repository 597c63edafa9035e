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
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/storage/record"
)

// Limits of one reading of a dead-letter topic.
const (
	// MaxDeadLetters is the highest number of dead-letter records.
	MaxDeadLetters  = 100_000
	deadLettersPage = 5000
	// previewBytes is the length at which the key and the value of a listed dead-letter record are cut.
	previewBytes = 256
	// markTime limits the search for the transactions of listed jobs.
	markTime = 3 * time.Second
)

// deadLetterTopicSetting is the setting of a group that names its dead-letter topic.
const deadLetterTopicSetting = "errors.deadletterqueue.topic.name"

// DeadLetterQuery selects the dead-letter records of a share group.
type DeadLetterQuery struct {
	Group string
	// Topic is empty for the group's present dead-letter topic.
	Topic string
	// Handled: also the dead-letter records that were sent back or dismissed.
	Handled bool
	// Limit is 0 for MaxDeadLetters.
	Limit int
}

// DeadLetterSearch decodes the dead-letter records of a list, and selects them by their content. It is no part of
// DeadLetterQuery, because a retry must see all dead-letter records: it notes the offsets between them as handled.
type DeadLetterSearch struct {
	// Filter is nil for all dead-letter records.
	Filter *search.Filter
	// Schemas is nil if nothing is to be decoded.
	Schemas schemaclient.Finder
	// Pace may be nil.
	Pace *records.Pace
}

// DeadLetter is a dead-letter record with the positions that a redrive needs.
type DeadLetter struct {
	adminapi.DeadLetter
	// IDs has the record, and then its duplicates. They are written if a leader fails before it has noted the first.
	IDs []kafkaext.DeadLetterID
	// topicID is the id of the original's topic, in hexadecimal.
	topicID string
}

// Queue returns the partition of the original.
func (one *DeadLetter) Queue() kafkaext.TopicPartition {
	return kafkaext.TopicPartition{Topic: one.Topic, Partition: one.Partition}
}

// ReadOriginal returns the record that has failed, and sets Transaction. It returns nil if the queue no longer has it.
func (one *DeadLetter) ReadOriginal(ctx context.Context, queue *records.Reader) (*record.Record, error) {
	if id := queue.Detail().ID; one.topicID != "" && one.topicID != hex.EncodeToString(id[:]) {
		return nil, nil
	}
	r, err := queue.At(ctx, one.Offset)
	if r != nil {
		one.Transaction, err = queue.OutcomeAt(ctx, one.Offset)
	}
	return r, err
}

// ByQueue returns the dead-letter records of each partition of the queues, in the order of their originals.
func ByQueue(deadLetters []DeadLetter) (all [][]*DeadLetter) {
	of := map[kafkaext.TopicPartition][]*DeadLetter{}
	for i := range deadLetters {
		of[deadLetters[i].Queue()] = append(of[deadLetters[i].Queue()], &deadLetters[i])
	}

	for _, p := range slices.SortedFunc(maps.Keys(of), kafkaext.TopicPartition.Compare) {
		slices.SortFunc(of[p], func(a, b *DeadLetter) int { return cmp.Compare(a.Offset, b.Offset) })
		all = append(all, of[p])
	}
	return all
}

// DeadLetterScan has what one pass over a dead-letter topic has found.
type DeadLetterScan struct {
	// DeadLetters is the answer, still without its dead-letter records.
	adminapi.DeadLetters
	Found []DeadLetter
	// Passed has the offsets that were handled before the scan, and those without a dead-letter record of the group.
	Passed kafkaext.DeadLetterSet
	// TopicID is that of the dead-letter topic, in hexadecimal.
	TopicID string

	notes      map[int32]kafkaext.Note
	unfinished []kafkaext.TopicPartition
	// queues has the partitions that the group reads, as far as the user may describe them.
	queues groupOffsets
}

// GroupReads reports whether the share group reads a partition.
func (l *DeadLetterScan) GroupReads(p kafkaext.TopicPartition) bool {
	_, reads := l.queues[topicPartition{p.Topic, p.Partition}]
	return reads
}

// DeadLetters lists the dead-letter records that a search finds.
func (c *Cluster) DeadLetters(ctx context.Context, q DeadLetterQuery, by DeadLetterSearch) (*adminapi.DeadLetters, error) {
	l, err := c.ScanDeadLetters(ctx, q, by)
	if err != nil {
		return nil, err
	}
	if by.Filter != nil {
		l.explain(by.Filter)
	}
	c.markUncommitted(ctx, l)
	l.WarnOfUnfinished()

	for i := range l.Found {
		l.Records = append(l.Records, l.Found[i].DeadLetter)
	}
	return &l.DeadLetters, nil
}

// explain adds the reasons why a filter may have missed dead-letter records.
func (l *DeadLetterScan) explain(f *search.Filter) {
	for _, d := range f.Caveats() {
		l.warn(d.String())
	}
	l.warn(f.Unseen()...)
	if absent := f.Absent(); len(l.Found) == 0 && len(absent) > 0 {
		l.warn(absent[0])
	}
}

// warn adds the warnings that the list does not have yet.
func (l *DeadLetterScan) warn(warnings ...string) {
	for _, text := range warnings {
		if !slices.Contains(l.Warnings, text) {
			l.Warnings = append(l.Warnings, text)
		}
	}
}

// markUncommitted sets Transaction in the dead-letter records whose jobs can be read soon. A retry looks at each job
// itself.
func (c *Cluster) markUncommitted(ctx context.Context, l *DeadLetterScan) {
	ctx, cancel := context.WithTimeout(ctx, markTime)
	defer cancel()
	for _, deadLetters := range ByQueue(l.Found) {
		p := deadLetters[0].Queue()
		if !l.GroupReads(p) {
			continue
		}
		t, err := c.Records.Topic(kadm.WithAuthorizedOps(ctx), p.Topic)
		if err != nil || !slices.Contains(t.AuthorizedOperations, kadm.OpRead) {
			continue // a fetch would fill the log of refusals
		}
		queue, err := c.Records.Reader(ctx, p.Topic, p.Partition)
		for i := 0; i < len(deadLetters) && err == nil; i++ {
			_, err = deadLetters[i].ReadOriginal(ctx, queue)
		}
	}
}

// ErrNoDeadLetterTopic explains an empty DeadLetters.Topic.
func ErrNoDeadLetterTopic(group string) error {
	return hint.With(api.Errorf(api.ErrConflict, "group %s has no dead-letter topic", group),
		"'chronik group dead-letters --help' shows how to give it one")
}

// ScanDeadLetters reads the dead-letter records of a group, and asks its coordinator which of them are handled.
func (c *Cluster) ScanDeadLetters(ctx context.Context, q DeadLetterQuery, by DeadLetterSearch) (*DeadLetterScan, error) {
	topic, err := c.deadLetterTopic(ctx, q)
	l := &DeadLetterScan{DeadLetters: adminapi.DeadLetters{Group: q.Group, Topic: topic, Records: []adminapi.DeadLetter{}}}
	if err != nil || topic == "" {
		return l, err
	}

	state, err := c.redriveState(ctx, q.Group, topic)
	if err != nil {
		return nil, err
	}
	l.setState(state)
	if l.queues, err = c.offsetsOf(ctx, shareKind, q.Group); err != nil {
		return nil, err
	}
	l.Unwritten, l.Warnings = l.queues.unwritten()
	c.warnOfRemoved(ctx, l)

	page := &records.Query{
		Topic: topic, Partition: -1, Next: param.Offsets{}, Limit: deadLettersPage,
		MaxBytes: max(previewBytes, len(q.Group)+1),
		Filter:   by.Filter, Pace: by.Pace,
	}
	if by.Schemas != nil {
		page.Decoder = search.NewDecoder(by.Schemas, topic)
	}
	for partition, handled := range l.Passed {
		if !q.Handled {
			page.Next[partition] = handled.FirstMissing()
		}
	}

	jobs, limit, late := map[job]int{}, cmp.Or(q.Limit, MaxDeadLetters), AfterAThird(ctx)
	for l.More = true; l.More && len(l.Found) < limit && !late(); {
		found, err := c.Records.Search(ctx, page)
		if err != nil {
			err = fmt.Errorf("dead-letter records of %s: %w", q.Group, err)
			return nil, hint.With(err, cmp.Or(strings.Join(l.Warnings, " "), hint.Of(err)))
		}
		if len(found.Errors) > 0 {
			e := found.Errors[0]
			return nil, api.Errorf(records.ErrNoRecords, "%s: %s", api.PartitionName(topic, e.Partition), e.Error)
		}
		l.warn(found.Warnings...)
		l.addPage(page.Next, found, jobs, q.Handled)
		page.Next, l.More = found.Next, !found.End
	}

	if len(l.Found) > limit {
		l.Found, l.More = l.Found[:limit], true
	}
	t, err := c.Records.Topic(ctx, topic)
	l.TopicID = hex.EncodeToString(t.ID[:])
	return l, err
}

func (l *DeadLetterScan) setState(state kafkaext.RedriveState) {
	l.unfinished = state.Unfinished
	l.notes = map[int32]kafkaext.Note{}
	l.Passed = kafkaext.DeadLetterSet{}
	for _, note := range state.Notes {
		l.notes[note.Partition] = note
		l.Passed[note.Partition] = slices.Clone(note.Handled)
	}
}

// warnOfRemoved warns if the dead-letter topic has lost records that nobody has retried or dismissed. Otherwise the
// list would look as if all were handled.
func (c *Cluster) warnOfRemoved(ctx context.Context, l *DeadLetterScan) {
	sizes, err := c.Records.Sizes(ctx, l.Topic)
	t, missing := c.Records.Topic(ctx, l.Topic)
	if err != nil || missing != nil {
		return // the scan reports it
	}

	var removed int64
	for partition := range t.Partitions {
		size, _ := sizes.Of(l.Topic, partition)
		removed += max(0, size.Start-l.Passed[partition].FirstMissing())
	}
	if removed > 0 {
		l.warn(fmt.Sprintf("Topic %s has lost up to %s that were neither redriven nor dismissed. Check its retention.",
			l.Topic, amountOf(removed, "dead-letter record")))
	}
}

// AfterAThird returns a function that reports whether a third of the time until the context's deadline has passed. The
// rest is for the steps that follow.
func AfterAThird(ctx context.Context) func() bool {
	deadline, ok := ctx.Deadline()
	until := time.Now().Add(time.Until(deadline) / 3)
	return func() bool { return ok && time.Now().After(until) }
}

var errNoShareGroup = fmt.Errorf("no share group: %w", api.ErrConflict)

// deadLetterTopic returns the dead-letter topic of a query; "" if the group has none.
func (c *Cluster) deadLetterTopic(ctx context.Context, q DeadLetterQuery) (string, error) {
	kind, err := c.GroupKind(ctx, q.Group)
	switch {
	case errors.Is(err, kerr.GroupIDNotFound):
		return "", hint.With(api.Errorf(err, "there is no group %s", q.Group), "'chronik group list' shows the groups")
	case err != nil:
		return "", err
	case kind != adminapi.KindShare:
		return "", api.Errorf(errNoShareGroup, "group %s is not a share group: its kind is %s", q.Group, kind)
	case q.Topic != "":
		return q.Topic, nil
	}
	settings, err := c.GroupSettings(ctx, q.Group)
	for _, s := range settings {
		if s.Name == deadLetterTopicSetting {
			return s.Value, nil
		}
	}
	return "", err
}

// job identifies a record that has failed.
type job struct {
	topicID, topic string
	partition      int32
	offset         int64
}

// addPage adds the group's dead-letter records among the records that follow the offsets from. jobs has the index of
// each job's dead-letter record. Handled dead-letter records are left out unless they are wanted.
func (l *DeadLetterScan) addPage(from param.Offsets, page *adminapi.Records, jobs map[job]int, handled bool) {
	passed := param.Offsets{}
	pass := func(partition int32, end int64) {
		l.Passed.AddRange(partition, max(from[partition], passed[partition]), end)
		passed[partition] = end + 1
	}
	for i := range page.Records {
		r := &page.Records[i]
		one, ok := deadLetterOf(r, l.Group)
		if !ok {
			continue
		}
		pass(r.Partition, r.Offset)
		one.Handled, one.Outcome = l.notes[r.Partition].Outcome(r.Offset)
		if one.Handled && !handled {
			continue
		}
		of := job{one.topicID, one.Topic, one.Partition, one.Offset}
		if first, seen := jobs[of]; seen && l.Found[first].Handled == one.Handled {
			l.Found[first].IDs = append(l.Found[first].IDs, one.IDs...)
			continue
		}
		jobs[of] = len(l.Found)
		l.Found = append(l.Found, one)
	}
	for partition, next := range page.Next {
		pass(partition, next)
	}
}

// WarnOfUnfinished adds a warning if a redrive may have sent some of the dead-letter records without noting them.
func (l *DeadLetterScan) WarnOfUnfinished() {
	for i := range l.Found {
		if slices.Contains(l.unfinished, l.Found[i].Queue()) {
			l.warn("A redrive has not finished, so some pending records may have been sent. " +
				"The next redrive finds these, and does not send them again.")
			return
		}
	}
}

// deadLetterOf returns the dead-letter record in a record, if it is one of this group.
func deadLetterOf(r *adminapi.Record, group string) (DeadLetter, bool) {
	h := map[string]string{}
	for _, one := range r.Headers {
		h[one.Key] = string(one.Value)
	}
	partition, partitionErr := strconv.ParseUint(h[api.DeadLetterHeaderPartition], 10, 31)
	offset, offsetErr := strconv.ParseUint(h[api.DeadLetterHeaderOffset], 10, 62)
	tries, _ := strconv.Atoi(h[api.DeadLetterHeaderDeliveryCount]) // it is only shown
	at := kafkaext.DeadLetterID{Partition: r.Partition, Offset: r.Offset}
	listed := adminapi.DeadLetter{
		ID: at.String(), Time: r.Time, Key: r.Key, Value: r.Value,
		KeyBytes: r.KeyBytes, ValueBytes: r.ValueBytes, KeyDecoded: r.KeyDecoded, ValueDecoded: r.ValueDecoded,
		Topic: h[api.DeadLetterHeaderTopic], Partition: int32(partition), Offset: int64(offset),
		Tries: tries, Rejected: strings.Contains(h[api.DeadLetterHeaderMessage], "rejected"),
	}
	one := DeadLetter{DeadLetter: listed, topicID: h[api.DeadLetterHeaderTopicID], IDs: []kafkaext.DeadLetterID{at}}
	return one, h[api.DeadLetterHeaderGroup] == group && partitionErr == nil && offsetErr == nil
}
