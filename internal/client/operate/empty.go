package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/security/acl"
)

// schemasTopic is the topic of the schema registry.
const schemasTopic = "_schemas"

// EmptyTopic removes the records that a topic has now. Its settings and offsets stay.
func (c *Cluster) EmptyTopic(ctx context.Context, topic string, dryRun bool) (*adminapi.Emptied, error) {
	return c.removeRecords(ctx, topic, allRecords, dryRun)
}

// removeRecords advances the log start offsets of a topic.
func (c *Cluster) removeRecords(ctx context.Context, topic string, r removal, dryRun bool) (*adminapi.Emptied, error) {
	t, err := c.Records.Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	if t.IsInternal {
		return nil, api.Errorf(api.ErrConflict, "topic %s is internal", topic)
	}
	if topic == schemasTopic {
		return nil, hint.With(api.Errorf(api.ErrConflict, "topic %s has the schemas of the registry, and records "+
			"cannot be decoded without them", topic), "'chronik schema delete' deletes a subject")
	}
	if err := c.checkRemoval(ctx, r.action, topic, false); err != nil {
		return nil, err
	}
	partitions, err := r.chosen(t)
	if err != nil {
		return nil, err
	}
	sizes, _ := c.Records.Sizes(ctx, topic) // without those of silent leaders
	out := &adminapi.Emptied{Topic: topic, TopicID: t.ID.String(), DryRun: dryRun}
	var trial, ends kadm.Offsets
	var starts []kafkaext.LogStart
	keeping := map[int32]bool{}
	for _, p := range partitions {
		size, ok := sizes.Of(topic, p)
		if !ok {
			return nil, fmt.Errorf("nothing was removed: %s: %w", api.PartitionName(topic, p), records.ErrNoLeader)
		}
		start, err := r.newStart(p, size)
		if err != nil {
			return nil, err
		}
		row := adminapi.EmptiedPartition{Partition: p, Before: size.Start, After: start}
		out.Partitions = append(out.Partitions, row)
		out.Records += start - size.Start
		keeping[p] = start < size.End
		trial.AddOffset(topic, p, 0, -1)
		ends.AddOffset(topic, p, start, -1)
		starts = append(starts, kafkaext.LogStart{Partition: p, Offset: start})
	}
	// No record lies before the offset 0, so the first request only checks the topic and its leaders.
	_, err = c.deleteRecords(ctx, trial)
	if errors.Is(err, kerr.PolicyViolation) {
		return nil, hint.With(api.Errorf(err, "topic %s is only compacted, so it keeps the last record of each key. "+
			"To delete records, set its cleanup.policy to compact,delete first", topic),
			"chronik topic alter "+topic+" --config retention.ms=-1 --config retention.bytes=-1 --config "+
				"cleanup.policy=compact,delete; without the first two, retention would delete old keys; afterwards "+
				"set all three back, the policy first")
	}
	if errors.Is(err, kerr.OperationNotAttempted) {
		return nil, explainUnconfirmed(err)
	}
	if err != nil {
		return out, topicError(r.action, topic, acl.Delete, err, "")
	}
	if err := c.checkWhole(ctx, deletion{Topics: []string{topic}, Starts: starts}); err != nil {
		return nil, err
	}
	if dryRun {
		out.Warnings, err = c.previewUnread(ctx, out, keeping)
		return out, err
	}
	if failed, err := c.deleteRecords(ctx, ends); err != nil {
		return nil, fmt.Errorf("%s topic %s: the partitions %v may still have their records: %w", r.action, topic,
			failed, err)
	}
	out.Warnings = c.moveBehind(ctx, out)
	return out, nil
}

// deleteRecords removes the records of one topic before the offsets. It returns the partitions for which that fails.
func (c *Cluster) deleteRecords(ctx context.Context, before kadm.Offsets) (failed []int32, err error) {
	done, err := c.adm.DeleteRecords(ctx, before)
	before.Each(func(o kadm.Offset) {
		if answer, ok := done.Lookup(o.Topic, o.Partition); !ok || answer.Err != nil {
			failed = append(failed, o.Partition)
			err = cmp.Or(err, answer.Err, records.ErrNoLeader)
		}
	})
	slices.Sort(failed)
	return failed, err
}
