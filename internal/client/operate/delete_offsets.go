package operate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// DeleteOffsets deletes the offsets of a group in a topic to which no member subscribes. A share group must have no
// members. It is an error if there is no offset. A dry run checks the permissions and the members.
func (c *Cluster) DeleteOffsets(
	ctx context.Context, group, topic string, dryRun bool,
) (*adminapi.DeletedOffsets, error) {
	action := fmt.Sprintf("delete the offsets of group %s in %s", group, topic)
	if err := cmp.Or(c.checkGroupDelete(ctx, action, group), c.checkTopicRead(ctx, action, topic)); err != nil {
		return nil, err
	}
	g, kind, err := c.describe(ctx, group)
	if err != nil {
		return nil, err
	}
	offsets := askAbout(ctx, c, group, kind.offsets)
	if offsets.err != nil {
		return nil, groupError(group, offsets.err)
	}

	at := offsets.value
	maps.DeleteFunc(at, func(p topicPartition, _ groupPosition) bool { return p.topic != topic })
	switch {
	case len(at) == 0:
		return nil, hint.With(api.Errorf(api.ErrNotFound, "group %s has no offsets in %s", group, topic),
			"'chronik group describe' shows its topics")
	case len(g.Members) == 0:
	case kind == shareKind:
		return nil, hasMembers(action, g)
	case !topicLags(offsets.detail)[topic].Unsubscribed && maySubscribe(g, topic):
		return nil, hint.With(fmt.Errorf("%s: %w", action, kerr.GroupSubscribedToTopic),
			"stop the consumers of this topic first; 'chronik group describe --members' shows them")
	}
	if err := at.refuseNotes(group); err != nil {
		return nil, err
	}
	if err := c.checkWhole(ctx, deletion{Groups: []string{group}, Topics: []string{topic}}); err != nil {
		return nil, err
	}

	done := &adminapi.DeletedOffsets{Group: group, Topic: topic, Partitions: at.toDelete(), DryRun: dryRun}
	if dryRun {
		return done, nil
	}
	if err := c.atCoordinator(ctx, group, func() error { return c.deleteOffsets(ctx, kind, done) }); err != nil {
		return nil, c.explainKept(ctx, "delete offsets of", group, fmt.Errorf("%s: %w", action, err))
	}
	return done, nil
}

func (at groupOffsets) toDelete() (all []adminapi.DeletedOffset) {
	for _, p := range slices.SortedFunc(maps.Keys(at), topicPartition.compare) {
		all = append(all, adminapi.DeletedOffset{Topic: p.topic, Partition: p.number, Offset: at[p].offset})
	}
	return all
}

// maySubscribe reports whether the description of a group leaves open that a member subscribes to a topic.
func maySubscribe(g *adminapi.GroupDetail, topic string) bool {
	return slices.ContainsFunc(g.Members, func(m adminapi.Member) bool {
		return len(m.Topics) == 0 || m.Pattern != "" || slices.Contains(m.Topics, topic)
	})
}

func (c *Cluster) checkTopicRead(ctx context.Context, action, topic string) error {
	all, err := c.adm.ListTopics(kadm.WithAuthorizedOps(ctx), topic)
	if err = cmp.Or(err, all[topic].Err); err != nil {
		return fmt.Errorf("%s: %w", action, err)
	}
	if !slices.Contains(all[topic].AuthorizedOperations, kadm.OpRead) {
		return kafkaerr.Wrap(action, kerr.TopicAuthorizationFailed, "this needs the operation Read on the topic")
	}
	return nil
}

func (c *Cluster) deleteOffsets(ctx context.Context, k *kind, d *adminapi.DeletedOffsets) error {
	if k == shareKind {
		answers, err := c.adm.DeleteShareGroupOffsets(ctx, d.Group, d.Topic)
		return cmp.Or(err, answers[d.Topic])
	}

	var partitions kadm.TopicsSet
	for _, p := range d.Partitions {
		partitions.Add(d.Topic, p.Partition)
	}
	answers, err := c.adm.DeleteOffsets(ctx, d.Group, partitions)
	return cmp.Or(err, answers.Error())
}
