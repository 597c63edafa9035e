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

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// Skip moves a consumer group past its waiting record in a partition.
type Skip struct {
	Group, Topic string
	Partition    int32
	// Offset is that of the record. The skip fails unless the group stands there. -1 is the record that waits.
	Offset int64
	// CopyTo is a topic that gets a copy of the record first; empty: none.
	CopyTo string
	DryRun bool
}

// Skip carries out s. If the copy is written and the skip fails, it returns both the copy and an error.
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
		Group: s.Group, Topic: s.Topic, Partition: s.Partition, Members: g.Members, DryRun: s.DryRun,
	}
	commit := func(partition int32) error {
		var offsets kadm.Offsets
		offsets.AddOffset(s.Topic, partition, out.After, -1)
		return c.setOffsets(ctx, s.Group, kind, offsets)
	}
	// The partition -1 changes nothing, but the coordinator checks the permissions and the members.
	if err := commit(-1); err != nil && !errors.Is(err, kerr.NonEmptyGroup) {
		return nil, err
	}
	if out.Before, err = c.committedOffset(ctx, s); err != nil {
		return nil, err
	}
	if out.Offset, err = c.offsetToSkip(ctx, s, out.Before); err != nil {
		return nil, err
	}
	out.After = out.Offset + 1
	if len(g.Members) > 0 && !s.DryRun {
		return nil, hint.With(hasMembers("skip a record of group "+s.Group, g),
			"stop the consumers; with --wait, the command skips the record as soon as they are gone")
	}
	if out.Copy, err = c.copySkipped(ctx, s, out.Offset); err != nil {
		return nil, fmt.Errorf("the record was not skipped, because it cannot be copied: %w", err)
	}
	if s.DryRun {
		return out, nil
	}
	now, err := c.committedOffset(ctx, s) // a consumer may have come and gone during the copy
	if err == nil && now != out.Before {
		err = s.movedOn(now, out.Offset)
	}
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

// committedOffset returns the committed offset. Without one, the user must name the record, and the result is -1.
func (c *Cluster) committedOffset(ctx context.Context, s *Skip) (int64, error) {
	all, err := c.offsetsOf(ctx, classicKind, s.Group)
	at := all.in(topicPartition{s.Topic, s.Partition})
	err = cmp.Or(err, at.err, all.refuseNotes(s.Group))
	if err == nil && at.offset < 0 && s.Offset < 0 {
		err = hint.With(api.Errorf(api.ErrConflict, "group %s has no committed offset in %s", s.Group,
			api.PartitionName(s.Topic, s.Partition)), "if it is stuck at the first record, name that one with --offset")
	}
	return at.offset, err
}

func (s *Skip) movedOn(committed, offset int64) error {
	if committed < 0 {
		return hint.With(api.Errorf(api.ErrConflict, "group %s has no committed offset in %s, so it can only skip the "+
			"first record", s.Group, api.PartitionName(s.Topic, s.Partition)), "'chronik group reset' sets any offset")
	}
	return api.Errorf(api.ErrConflict, "group %s does not stand at offset %d of %s: it has committed %d", s.Group,
		offset, api.PartitionName(s.Topic, s.Partition), committed)
}

// offsetToSkip returns the offset of the record. It is the waiting one, or an aborted one before it.
func (c *Cluster) offsetToSkip(ctx context.Context, s *Skip, committed int64) (int64, error) {
	name := api.PartitionName(s.Topic, s.Partition)
	t, err := c.Records.Topic(ctx, s.Topic)
	if err != nil {
		return 0, err
	}
	if _, ok := t.Partitions[s.Partition]; !ok {
		return 0, api.Errorf(api.ErrInput, "topic %s has no partition %d: it has %d", s.Topic, s.Partition,
			len(t.Partitions))
	}
	sizes, _ := c.Records.Sizes(ctx, s.Topic) // without those of silent leaders
	size, ok := sizes.Of(s.Topic, s.Partition)
	if !ok {
		return 0, fmt.Errorf("%s: %w", name, records.ErrNoLeader)
	}
	w, err := c.Records.WaitingAt(ctx, t, s.Partition, max(committed, size.Start))
	switch {
	case err != nil:
		return 0, fmt.Errorf("%s: %w", name, err)
	case w.Aborted != nil && s.Offset == *w.Aborted:
		return s.Offset, nil
	case s.Offset >= 0 && s.Offset != w.Offset:
		return 0, s.movedOn(committed, s.Offset)
	case w.Offset < 0:
		return 0, api.Errorf(api.ErrConflict, "no record waits for group %s in %s", s.Group, name)
	case w.Open:
		return 0, hint.With(api.Errorf(api.ErrConflict, "the record at offset %d of %s waits behind an open "+
			"transaction, and a skip does not end that", w.Offset, name), "'chronik txn list' shows the transactions")
	}
	return w.Offset, nil
}

// copySkipped writes the key, the value and the headers of a record to CopyTo. It returns nil if no copy is wanted.
func (c *Cluster) copySkipped(ctx context.Context, s *Skip, offset int64) (*adminapi.Sent, error) {
	if s.CopyTo == "" {
		return nil, nil
	}
	targets, err := c.adm.ListTopics(kadm.WithAuthorizedOps(ctx), s.CopyTo)
	if err = cmp.Or(err, targets[s.CopyTo].Err); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, hint.With(api.Errorf(err, "there is no topic %s", s.CopyTo), "chronik topic create "+s.CopyTo)
	} else if err != nil {
		return nil, fmt.Errorf("topic %s: %w", s.CopyTo, err)
	}
	if !slices.Contains(targets[s.CopyTo].AuthorizedOperations, kadm.OpWrite) { // a dry run sends no request
		return nil, records.SendError(s.CopyTo, kerr.TopicAuthorizationFailed)
	}
	r, outcome, err := c.Records.Get(ctx, s.Topic, s.Partition, offset)
	if err != nil || r == nil {
		return nil, cmp.Or(err, api.Errorf(api.ErrConflict, "it has been removed"))
	}
	if outcome != adminapi.OutcomeCommitted {
		return nil, api.Errorf(api.ErrConflict, "it belongs to %s, and the copy would count as committed",
			outcome.Describe())
	}
	rec := &kgo.Record{Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		rec.Headers = append(rec.Headers, kgo.RecordHeader(h))
	}
	return c.Records.Send(ctx, records.Destination{Topic: s.CopyTo, Partition: -1, DryRun: s.DryRun}, rec)
}
