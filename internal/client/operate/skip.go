package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// The cluster knows the committed offset of a group, but not the record at which its consumer fails. That can be any
// record of the batch that follows. So the user names the record, and consents to the loss of those before it.

const (
	// shownNext is the number of records that a user gets to choose from.
	shownNext = 20
	// maxPassedOver bounds the records that one skip lists, copies and passes over.
	maxPassedOver = 1000
	// shownBytes is the length at which the keys and values of these lists are cut.
	shownBytes = 200
	// maxSkipPages limits the way over aborted records.
	maxSkipPages = 32
)

// Skip moves a consumer group past a record of a partition.
type Skip struct {
	Group, Topic string
	Partition    int32
	// Offset is that of the record. With -1, a dry run lists the group's next records, and a skip is refused.
	Offset int64
	// Committed is the committed offset that the user has seen, -1 for none. The skip fails if the group has another
	// one. It may be nil.
	Committed *int64
	// PassOver is the number of records before Offset to whose loss the user consents.
	PassOver int
	// CopyTo is a topic that first gets a copy of each record that the group will not get; empty: none.
	CopyTo string
	DryRun bool
}

func (s *Skip) place() string { return api.PartitionName(s.Topic, s.Partition) }

// Skip carries out s. If the copies are written and the skip fails, it returns both the copy and an error.
func (c *Cluster) Skip(ctx context.Context, s *Skip) (*adminapi.Skipped, error) {
	g, kind, err := c.describe(ctx, s.Group)
	if err != nil {
		return nil, err
	}
	if kind == shareKind {
		return nil, hint.With(api.Errorf(api.ErrConflict, "%s is a share group, and one record cannot block it",
			s.Group), "a record fails after share.delivery.count.limit delivery attempts")
	}
	out := &adminapi.Skipped{
		Group: s.Group, Topic: s.Topic, Partition: s.Partition, Offset: s.Offset, After: -1, Members: g.Members,
		DryRun: s.DryRun,
	}
	commit := func(partition int32) error {
		var offsets kadm.Offsets
		offsets.AddOffset(s.Topic, partition, s.Offset+1, -1)
		return c.setOffsets(ctx, s.Group, kind, offsets)
	}

	// The partition -1 changes nothing, but the coordinator checks the permissions and the members.
	if err := commit(-1); err != nil && !errors.Is(err, kerr.NonEmptyGroup) {
		return nil, err
	}
	out.Before, err = c.stableOffset(ctx, s, s.Committed)
	if err != nil {
		return nil, err
	}
	if len(g.Members) > 0 && !s.DryRun {
		return nil, hint.With(hasMembers("skip a record of group "+s.Group, g),
			"stop the consumers; with --wait, the command skips the record as soon as they are gone")
	}
	if err := c.planSkip(ctx, s, out); err != nil {
		return nil, err
	}
	if s.Offset < 0 {
		return out, nil
	}

	out.Copy, err = c.copySkipped(ctx, s, out)
	if err != nil {
		return nil, err
	}
	if s.DryRun {
		return out, nil
	}

	_, err = c.stableOffset(ctx, s, &out.Before) // a consumer may have come and gone meanwhile
	if err == nil {
		err = commit(s.Partition)
	}
	if err != nil && out.Copy != nil {
		return out, fmt.Errorf("the copy is at offset %d of %s, so do not copy again; but the skip has failed: %w",
			out.Copy.Offset, api.PartitionName(out.Copy.Topic, out.Copy.Partition), err)
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// stableOffset returns the committed offset, or -1. It fails if a transaction is about to change it, or if it is not
// the expected one. expected may be nil.
func (c *Cluster) stableOffset(ctx context.Context, s *Skip, expected *int64) (int64, error) {
	all := askAbout(ctx, c, s.Group, (*Cluster).commits)
	if all.err != nil {
		return 0, groupError(s.Group, all.err)
	}
	if err := all.value.refuseNotes(s.Group); err != nil {
		return 0, err
	}

	committed, err := c.fetchStable(ctx, s)
	switch {
	case errors.Is(err, kerr.UnstableOffsetCommit):
		producer := topicLags(all.detail)[s.Topic].Standstills[s.Partition].ProducerID
		return 0, c.refuseForTransaction(ctx, producer, fmt.Sprintf("the next offset of group %s in %s is pending in",
			s.Group, s.place()))
	case err != nil:
		return 0, fmt.Errorf("group %s, %s: %w", s.Group, s.place(), err)
	case expected != nil && *expected != committed:
		return 0, hint.With(api.Errorf(api.ErrConflict, "the committed offset of group %s in %s is now %s, and no "+
			"longer %s", s.Group, s.place(), offsetText(committed), offsetText(*expected)),
			"nothing was skipped; look at the group's next records again")
	}
	return committed, nil
}

func offsetText(offset int64) string {
	if offset < 0 {
		return "none"
	}
	return fmt.Sprint(offset)
}

// fetchStable asks for one partition by its number, because a response about all has none without a committed offset.
func (c *Cluster) fetchStable(ctx context.Context, s *Skip) (committed int64, _ error) {
	t, err := c.Records.Topic(ctx, s.Topic)
	if err != nil {
		return 0, err
	}
	req, group := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	group.Group = s.Group
	group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: s.Topic, TopicID: t.ID, Partitions: []int32{s.Partition}}}
	req.Groups, req.RequireStable = append(req.Groups, group), true

	err = c.atCoordinator(ctx, s.Group, func() error {
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		for _, g := range resp.Groups {
			if g.ErrorCode != 0 {
				return kerr.ErrorForCode(g.ErrorCode)
			}
			if len(g.Topics) == 1 && len(g.Topics[0].Partitions) == 1 {
				committed = max(g.Topics[0].Partitions[0].Offset, -1)
				return kerr.ErrorForCode(g.Topics[0].Partitions[0].ErrorCode)
			}
		}
		return errors.New("the coordinator's response lacks the partition")
	})
	return committed, err
}

// refuseForTransaction returns an error whose text continues with the name of a transaction. producer may be nil.
func (c *Cluster) refuseForTransaction(ctx context.Context, producer *int64, text string) error {
	id := ""
	if producer != nil {
		id = c.transactionalIDsOf(ctx, []int64{*producer})[*producer]
	}
	return hint.With(api.Errorf(api.ErrConflict, "%s %s, and a skip does not end that", text,
		api.TransactionText(id, producer)), "wait for its end, or abort it; 'chronik txn list' shows the transactions")
}

// planSkip adds the records to out, which has the committed offset.
func (c *Cluster) planSkip(ctx context.Context, s *Skip, out *adminapi.Skipped) error {
	if s.Offset >= 0 && s.Offset < out.Before {
		return api.Errorf(api.ErrConflict, "group %s is already past offset %d of %s: it has committed %d", s.Group,
			s.Offset, s.place(), out.Before)
	}
	list, err := c.recordsFrom(ctx, s, max(out.Before, 0))
	if err != nil {
		return err
	}

	last := len(list) - 1
	switch {
	case s.Offset < 0 && len(list) == 0:
		return api.Errorf(api.ErrConflict, "no record waits for group %s in %s", s.Group, s.place())
	case s.Offset < 0 && s.DryRun:
		out.Next = list
		return nil
	case s.Offset < 0:
		return s.ErrNoOffset()
	case last >= 0 && list[last].Offset < s.Offset && len(list) > maxPassedOver:
		return hint.With(api.Errorf(api.ErrConflict, "more than %d records of %s lie before offset %d, and group %s "+
			"would not get them", maxPassedOver, s.place(), s.Offset, s.Group),
			"let the consumer commit after each record until it fails again; 'chronik group reset' sets any offset")
	case last < 0 || list[last].Offset != s.Offset:
		return hint.With(api.Errorf(api.ErrConflict, "%s has no record at offset %d", s.place(), s.Offset),
			"without --offset, the command lists the group's next records")
	}
	if err := c.checkOutcomes(ctx, s, list); err != nil {
		return err
	}

	out.Record, out.PassedOver, out.After = &list[last], list[:last], s.Offset+1
	if asksFirst := s.DryRun && s.PassOver == 0; s.PassOver != len(out.PassedOver) && !asksFirst {
		return s.ErrNoConsent(out)
	}
	return nil
}

// ErrNoOffset returns the refusal of a skip that names no record.
func (s *Skip) ErrNoOffset() error {
	return hint.With(api.Errorf(api.ErrInput, "nothing was skipped, because only the committed offset is known, and "+
		"the consumer may fail at any record of the batch that follows"),
		"find the record in the consumer's log, and name it with --offset")
}

// ErrNoConsent returns the refusal of a skip whose PassOver does not fit its plan.
func (s *Skip) ErrNoConsent(plan *adminapi.Skipped) error {
	n := len(plan.PassedOver)
	if n == 0 {
		return hint.With(api.Errorf(api.ErrConflict, "nothing was skipped, because no record is left to pass over "+
			"before offset %d of %s", s.Offset, s.place()), "leave out --pass-over")
	}
	others := fmt.Sprintf("the %d records that begin at offset %d", n, plan.PassedOver[0].Offset)
	if n == 1 {
		others = fmt.Sprintf("the record at offset %d", plan.PassedOver[0].Offset)
	}
	return hint.With(api.Errorf(api.ErrConflict, "nothing was skipped, because group %s would not get %s of %s either",
		s.Group, others, s.place()), fmt.Sprintf("consent with --pass-over %d; --copy-to saves what the group loses", n))
}

// recordsFrom returns the records from an offset up to s.Offset, or the first ones if that is -1. Of the aborted
// records it has only the one at s.Offset. It stops after one more than maxPassedOver.
func (c *Cluster) recordsFrom(ctx context.Context, s *Skip, from int64) (list []adminapi.Record, _ error) {
	most := maxPassedOver + 1
	if s.Offset < 0 {
		most = shownNext
	}
	for range maxSkipPages {
		q := &records.Query{
			Topic: s.Topic, Partition: s.Partition, Next: param.Offsets{s.Partition: from}, Limit: maxPassedOver,
			MaxBytes: shownBytes,
		}
		if s.Offset >= 0 {
			q.Limit = int(min(s.Offset-from, maxPassedOver)) + 1
		}
		page, err := c.Records.Search(ctx, q)
		if err != nil {
			return nil, err
		}
		if len(page.Errors) > 0 {
			return nil, fmt.Errorf("the records of %s cannot be read: %s", s.place(), page.Errors[0].Error)
		}

		for _, r := range page.Records {
			isWanted := r.Transaction != adminapi.OutcomeAborted || r.Offset == s.Offset
			if isWanted && (s.Offset < 0 || r.Offset <= s.Offset) && len(list) < most {
				list = append(list, r)
			}
		}
		from = page.Next[s.Partition]
		if page.End || len(list) == most || (s.Offset >= 0 && from > s.Offset) {
			return list, nil
		}
	}
	return nil, hint.With(api.Errorf(api.ErrConflict, "the next records of group %s in %s were not read in time, or "+
		"too many aborted ones come first", s.Group, s.place()), "try again; 'chronik group reset' sets any offset")
}

// checkOutcomes fails unless it is certain which records up to s.Offset a consumer with read_committed gets.
func (c *Cluster) checkOutcomes(ctx context.Context, s *Skip, list []adminapi.Record) error {
	first, err := c.firstOffsets(ctx, s.Topic, s.Partition)
	if err != nil {
		return fmt.Errorf("the open transactions of %s are unknown: %w", s.place(), err)
	}
	var oldest *int64
	for producer, offset := range first {
		if offset <= s.Offset && (oldest == nil || offset < first[*oldest]) {
			oldest = &producer
		}
	}
	if oldest != nil {
		return c.refuseForTransaction(ctx, oldest, fmt.Sprintf("the record at offset %d of %s waits for", s.Offset,
			s.place()))
	}

	for _, r := range list {
		if r.Transaction == adminapi.OutcomeOpen || r.Transaction == adminapi.OutcomeUnknown {
			return hint.With(api.Errorf(api.ErrConflict, "the record at offset %d of %s belongs to %s", r.Offset,
				s.place(), r.Transaction.Describe()), "try again")
		}
	}
	return nil
}

// copySkipped copies the records of a plan to CopyTo, in their order. It returns the copy of the last one, or nil if no
// copy is wanted.
func (c *Cluster) copySkipped(ctx context.Context, s *Skip, plan *adminapi.Skipped) (*adminapi.Sent, error) {
	if s.CopyTo == "" {
		return nil, nil
	}
	all := append(slices.Clone(plan.PassedOver), *plan.Record)

	// A record that the topic refuses must not leave the copies of the earlier ones behind.
	last, _, err := c.copyRecords(ctx, s, all, true)
	copied := 0
	if err == nil && !s.DryRun {
		last, copied, err = c.copyRecords(ctx, s, all, false)
	}
	switch {
	case err == nil:
		return last, nil
	case copied > 0:
		return nil, fmt.Errorf("nothing was skipped, and %s has the copies only up to offset %d: %w", s.CopyTo,
			all[copied-1].Offset, err)
	case len(all) > 1:
		return nil, fmt.Errorf("nothing was skipped, because a record cannot be copied: %w", err)
	}
	return nil, fmt.Errorf("the record was not skipped, because it cannot be copied: %w", err)
}

// copyRecords writes the key, the value and the headers of records to CopyTo. It returns the last copy, and the number
// of the copies.
func (c *Cluster) copyRecords(
	ctx context.Context, s *Skip, all []adminapi.Record, dryRun bool,
) (last *adminapi.Sent, copied int, _ error) {
	targets, err := c.adm.ListTopics(ctx, s.CopyTo)
	err = cmp.Or(err, targets[s.CopyTo].Err)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, 0, hint.With(api.Errorf(err, "there is no topic %s", s.CopyTo), "chronik topic create "+s.CopyTo)
	} else if err != nil {
		return nil, 0, fmt.Errorf("topic %s: %w", s.CopyTo, err)
	}
	reader, err := c.Records.Reader(ctx, s.Topic, s.Partition)
	if err != nil {
		return nil, 0, err
	}

	for i, listed := range all {
		if listed.Transaction != adminapi.OutcomeCommitted {
			return nil, i, api.Errorf(api.ErrConflict, "it belongs to %s, and the copy would count as committed",
				listed.Transaction.Describe())
		}
		r, err := reader.At(ctx, listed.Offset)
		if r == nil {
			return nil, i, cmp.Or(err, api.Errorf(api.ErrConflict, "offset %d has been removed", listed.Offset))
		}
		rec := &kgo.Record{Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			rec.Headers = append(rec.Headers, kgo.RecordHeader(h))
		}
		last, err = c.Records.Send(ctx, records.Destination{Topic: s.CopyTo, Partition: -1, DryRun: dryRun}, rec)
		if err != nil {
			return nil, i, err
		}
	}
	return last, len(all), nil
}
