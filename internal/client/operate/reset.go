package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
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
)

// Reset sets the committed offsets of a consumer group on a topic, or the start offsets of a share group.
type Reset struct {
	Group, Topic string
	// AllTopics replaces Topic by all topics on which the group has offsets.
	AllTopics bool
	To        param.Position
	// Shift moves each committed offset by this number of records instead.
	Shift      *int64
	Partitions []int32 // empty: all
	DryRun     bool
	// Create allows an unknown group.
	Create bool
	// Share: the group must be a share group, or is created as one.
	Share bool
	// Preview is the result of a dry run that the user has confirmed, or nil. Its new offsets replace To and Shift.
	Preview *adminapi.ResetResult
}

// Reset carries out r. The group must have no members.
func (c *Cluster) Reset(ctx context.Context, r *Reset) (*adminapi.ResetResult, error) {
	done, err := c.reset(ctx, r)
	return done, c.explainKept(ctx, "reset", r.Group, err)
}

func (c *Cluster) reset(ctx context.Context, r *Reset) (*adminapi.ResetResult, error) {
	g, kind, err := c.describe(ctx, r.Group)
	switch unknown := errors.Is(err, kerr.GroupIDNotFound); {
	case unknown && !r.Create:
		return nil, hint.With(api.Errorf(err, "there is no group %s", r.Group),
			"'chronik group list' shows the groups; --create makes a new one")
	case err != nil && !unknown:
		return nil, err
	case unknown && r.Share:
		kind = shareKind
	case unknown:
		kind = classicKind
	case r.Share && kind != shareKind:
		return nil, api.Errorf(api.ErrConflict, "group %s is not a share group: its kind is %s", r.Group, kind.name)
	case len(g.Members) > 0:
		return nil, hasMembers("reset group "+r.Group, g)
	}
	list, err := c.planReset(ctx, r, kind)
	if err != nil {
		return nil, err
	}
	// No partition has the number -1, so the first request changes nothing. But the coordinator checks the group and
	// the permissions as for the second one. So a dry run gets the same verdict, and no reset changes only some topics.
	trial, offsets := kadm.Offsets{}, kadm.Offsets{}
	for _, p := range list {
		trial.Add(kadm.Offset{Topic: p.Topic, Partition: -1, LeaderEpoch: -1})
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: p.After, LeaderEpoch: -1})
	}
	err = c.setOffsets(ctx, r.Group, kind, trial)
	if err == nil && !r.DryRun {
		err = c.setOffsets(ctx, r.Group, kind, offsets)
	}
	if err != nil {
		return nil, err
	}

	done := &adminapi.ResetResult{Group: r.Group, Kind: kind.name, DryRun: r.DryRun, Partitions: list}
	if r.To.InFuture(time.Now()) {
		done.Warnings = []string{param.TimeText(r.To.Time) + " is in the future; check its time zone"}
	}
	return done, nil
}

// setOffsets sends offsets to the coordinator, and returns its first refusal.
func (c *Cluster) setOffsets(ctx context.Context, group string, kind *kind, offsets kadm.Offsets) error {
	var done kadm.OffsetResponses
	err := c.atCoordinator(ctx, group, func() (err error) {
		done, err = kind.reset(c, ctx, group, offsets)
		if err == nil && isAway(done.Error()) {
			return done.Error()
		}
		return err
	})
	topic := ""
	for _, o := range done.Sorted() {
		expected := o.Partition < 0 && errors.Is(o.Err, kerr.UnknownTopicOrPartition)
		if err == nil && !expected {
			topic, err = o.Topic, o.Err
		}
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return api.Errorf(err, "changing offsets needs the operation Read on the group %q (%s)", group,
			kerr.GroupAuthorizationFailed.Message)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return api.Errorf(err, "changing offsets needs the operation Read on the topic %q (%s)", topic,
			kerr.TopicAuthorizationFailed.Message)
	case errors.Is(err, kerr.UnsupportedVersion) && strings.HasSuffix(group, kafkaext.NotesSuffix):
		return errNotes(group) // a coordinator of 0.10 refuses the trial
	case errors.Is(err, kerr.UnknownMemberID): // a commit without a member needs an empty group
		return fmt.Errorf("reset group %s: a member has joined: %w", group, kerr.NonEmptyGroup)
	}
	return fmt.Errorf("reset group %s: %w", group, err)
}

// planReset returns the new offset of each partition.
func (c *Cluster) planReset(ctx context.Context, r *Reset, kind *kind) ([]adminapi.ResetOffset, error) {
	committed, err := c.offsetsOf(ctx, kind, r.Group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	if err := committed.refuseNotes(r.Group); err != nil {
		return nil, err
	}
	topics := []string{r.Topic}
	if r.AllTopics {
		topics = committed.topics()
	}
	if len(topics) == 0 {
		return nil, api.Errorf(api.ErrConflict, "group %s has no offsets on any topic", r.Group)
	}
	limits, err := c.limitsOf(ctx, r, topics)
	if err != nil {
		return nil, err
	}
	list := []adminapi.ResetOffset{}
	for _, topic := range topics {
		rows, err := r.plan(topic, limits, committed)
		if err != nil {
			return nil, err
		}
		list = append(list, rows...)
	}
	if len(list) == 0 {
		return nil, hint.With(api.Errorf(api.ErrInput, "group %s has no committed offsets there to move", r.Group),
			"--to sets offsets")
	}
	if r.Preview == nil {
		return list, nil
	}

	now := &adminapi.ResetResult{Group: r.Group, Kind: kind.name, DryRun: true, Partitions: list}
	if err := adminapi.CheckPreview(r.Preview, now); err != nil {
		return nil, err
	}
	for i := range list {
		// Retention may have passed the previewed offset. A consumer would then start as its auto.offset.reset says.
		start := limits.starts[list[i].Topic][list[i].Partition].Offset
		list[i].After = max(min(r.Preview.Partitions[i].After, list[i].End), start)
	}
	return list, nil
}

// resetLimits has the first readable offset of partitions, the first one at the target time, and the end.
type resetLimits struct {
	starts, since, ends kadm.ListedOffsets
	topics              kadm.TopicDetails
}

func (c *Cluster) limitsOf(ctx context.Context, r *Reset, topics []string) (*resetLimits, error) {
	adm := records.OffsetLister{Client: c.adm, Partitions: r.Partitions}
	details, topicErr := adm.ListTopicsWithInternal(ctx, topics...)
	starts, startErr := adm.ListStartOffsets(ctx, topics...)
	ends, endErr := adm.ListEndOffsets(ctx, topics...)
	err := cmp.Or(topicErr, startErr, endErr, starts.Error(), ends.Error())
	since := kadm.ListedOffsets{}
	if err == nil && !r.To.Time.IsZero() {
		since, err = adm.ListOffsetsAfterMilli(ctx, r.To.Millis(), topics...)
		err = cmp.Or(err, since.Error())
	}
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", strings.Join(topics, ", "), err)
	}
	return &resetLimits{starts, since, ends, details}, nil
}

// plan returns the new offsets of a topic.
func (r *Reset) plan(topic string, limits *resetLimits, committed groupOffsets) ([]adminapi.ResetOffset, error) {
	ends := limits.ends[topic]
	for _, p := range r.Partitions {
		if _, ok := ends[p]; !ok {
			return nil, hint.With(api.Errorf(api.ErrInput, "topic %s has no partition %d: it has %d", topic, p,
				len(ends)),
				"'chronik topic describe "+topic+"' shows them")
		}
	}
	var list []adminapi.ResetOffset
	for _, p := range slices.Sorted(maps.Keys(ends)) {
		if len(r.Partitions) > 0 && !slices.Contains(r.Partitions, p) {
			continue
		}
		before := committed.in(topicPartition{topic, p})
		if before.err != nil {
			return nil, groupError(r.Group, before.err)
		}
		row := adminapi.ResetOffset{
			Topic: topic, TopicID: limits.topics[topic].ID.String(), Partition: p, Before: before.offset, End: ends[p].Offset,
		}
		if r.Shift != nil && row.Before < 0 {
			continue // there is nothing to move
		}
		if err := r.move(&row, limits.starts[topic][p].Offset, limits.since[topic][p].Offset); err != nil {
			return nil, err
		}
		list = append(list, row)
	}
	return list, nil
}

// epochSeconds is a Unix time in 2001. An offset that is as high and does not exist is probably a timestamp.
const epochSeconds = 1_000_000_000

// move sets the new offset of a partition. start is the first readable offset, and since the first one at the target
// time.
func (r *Reset) move(row *adminapi.ResetOffset, start, since int64) error {
	if r.Shift != nil {
		row.After = max(row.Before+min(*r.Shift, row.End-row.Before), start)
		return nil
	}
	var ok bool
	if row.After, ok = r.To.In(start, since, row.End); !ok {
		advice := "--partition selects partitions"
		if r.To.Offset >= epochSeconds {
			advice = "a number is an offset; write a timestamp as 2026-12-24T18:00:00Z"
		}
		return hint.With(api.Errorf(api.ErrInput, "offset %d is beyond the end of %s-%d, which is %d", r.To.Offset,
			row.Topic,
			row.Partition, row.End), advice)
	}

	// Records may have timestamps in the future, so the time alone is no error.
	if r.To.InFuture(time.Now()) && row.After >= row.End && max(row.Before, start) < row.End {
		return hint.With(api.Errorf(api.ErrInput, "nothing was reset: %s is in the future, so the group would skip all "+
			"waiting records of %s-%d", param.TimeText(r.To.Time), row.Topic, row.Partition),
			"a time that ends in Z is UTC, and one without a zone is local; --to latest skips all records")
	}
	return nil
}
