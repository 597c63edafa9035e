package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// Groups lists the groups that the user may describe, with their lag if that is wanted.
func (c *Cluster) Groups(ctx context.Context, withLag bool) ([]adminapi.Group, error) {
	all, missing, err := c.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	list := []adminapi.Group{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[name])
	}
	if withLag && len(list) > 0 {
		_ = c.addLag(ctx, list, "") // the lag of these groups is shown as unknown
	}
	return list, missing
}

// GroupsOf lists the groups that read a topic or have offsets on it, with their lag in that topic.
func (c *Cluster) GroupsOf(ctx context.Context, topic string) ([]adminapi.Group, error) {
	if _, err := c.Records.Topic(ctx, topic); err != nil {
		return nil, err
	}
	list, missing := c.Groups(ctx, false)
	if len(list) == 0 {
		return list, missing
	}
	if err := c.addLag(ctx, list, topic); err != nil {
		missing = cmp.Or(missing, kafkaerr.Incomplete(err))
	}
	return slices.DeleteFunc(list, func(g adminapi.Group) bool { return len(g.Topics) == 0 }), missing
}

// listGroups has the errors of askAllShards. It does not use kadm, whose list lacks the kinds.
func (c *Cluster) listGroups(ctx context.Context) (all map[string]adminapi.Group, missing, failed error) {
	all = map[string]adminapi.Group{}
	request := func() kmsg.Request { return kmsg.NewPtrListGroupsRequest() }
	missing, failed = askAllShards(ctx, c, offsetsTopic, request,
		func(node int32, resp *kmsg.ListGroupsResponse) (int16, *kmsg.Tags) {
			for _, g := range resp.Groups {
				all[g.Group] = adminapi.Group{
					Group: g.Group, Kind: cmp.Or(g.GroupType, adminapi.KindClassic), State: g.GroupState,
					Protocol: g.ProtocolType, Coordinator: node,
				}
			}
			return resp.ErrorCode, &resp.UnknownTags
		})
	return all, missing, failed
}

// addLag adds the members, the lag and the stuck partitions of groups, in one topic or with "" in all. After an error,
// some groups lack them.
func (c *Cluster) addLag(ctx context.Context, groups []adminapi.Group, topic string) error {
	details, err := c.detailsOf(ctx, groups, topic)
	var stuck []*adminapi.Committed
	for _, g := range groups {
		rows := details[g.Group].Partitions
		for i := range rows {
			if p := &rows[i]; p.Stuck {
				stuck = append(stuck, p)
			}
		}
	}
	c.findWaiting(ctx, stuck)

	for i := range groups {
		g := &groups[i]
		detail, answered := details[g.Group]
		if !answered {
			continue
		}
		for _, p := range detail.Partitions {
			g.RedriveState = g.RedriveState || p.RedriveState
			if p.State == api.LagBeyondEnd {
				g.BeyondEnd++
			}
		}
		g.Members, g.Topics = new(len(detail.Members)), SumByTopic(&detail)
		if g.Lag, g.LagIsPartial = sumLag(g.Kind, detail.Partitions); g.Lag != nil {
			g.Stuck, g.LagSeconds = stuckOf(detail.Partitions), maxLagSeconds(g.Kind, detail.Partitions)
		}
	}
	return err
}

// detailsOf returns the members and partitions of the groups whose coordinator answers, and the error of another group.
func (c *Cluster) detailsOf(
	ctx context.Context, groups []adminapi.Group, topic string,
) (map[string]adminapi.GroupDetail, error) {
	var only []string
	if topic != "" {
		only = append(only, topic)
	}
	topics, failed := c.adm.ListTopics(ctx, only...)
	if failed != nil {
		return nil, failed
	}
	byKind := map[string][]string{}
	for i := range groups {
		byKind[groups[i].Kind] = append(byKind[groups[i].Kind], groups[i].Group)
	}
	offsets := map[*kind]answers[groupOffsets]{}
	for _, kind := range kinds {
		if names := byKind[kind.name]; len(names) > 0 {
			offsets[kind] = askAboutAll(ctx, c, names, kind.offsets)
		}
	}

	// The sizes come after the offsets, or a new commit would seem to be beyond the end.
	sizes, _ := c.Records.Sizes(ctx, topics.Names()...) // without those of silent leaders
	details := map[string]adminapi.GroupDetail{}
	for _, kind := range kinds {
		names := byKind[kind.name]
		if len(names) == 0 {
			continue
		}
		described := askAboutAll(ctx, c, names, kind.describe)
		for _, name := range names {
			g, at := described[name], offsets[kind][name]
			switch err := cmp.Or(g.err, at.err); {
			case err == nil:
				told := topicLags(at.detail)
				addPartitions(g.value, at.value, told, topics, sizes)
				addLagSeconds(g.value, told)
				g.value.Partitions = slices.DeleteFunc(g.value.Partitions, func(p adminapi.Committed) bool {
					return topic != "" && p.Topic != topic
				})
				details[name] = *g.value
			case !errors.Is(err, kerr.GroupIDNotFound):
				failed = cmp.Or(failed, groupError(name, err))
			}
		}
	}
	return details, failed
}

// assign adds partitions of a topic to an assignment.
func assign(a adminapi.Assignment, topic string, partitions []int32) {
	if len(partitions) > 0 {
		a[topic] = slices.Sorted(slices.Values(slices.Concat(a[topic], partitions)))
	}
}

// Group describes a group of any kind.
func (c *Cluster) Group(ctx context.Context, group string) (*adminapi.GroupDetail, error) {
	g, kind, err := c.describe(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) && c.hasSettings(ctx, group) {
		return nil, hint.With(api.Errorf(err, "group %s has only settings so far (%s)", group,
			kerr.GroupIDNotFound.Message), "it exists once its first member has joined")
	}
	if err != nil {
		return nil, err
	}
	offsets := askAbout(ctx, c, group, kind.offsets)
	if offsets.err != nil {
		return nil, groupError(group, offsets.err)
	}
	at := offsets.value
	var topics kadm.TopicDetails
	var sizes api.PartitionSizes
	told := topicLags(offsets.detail)
	if names := shownTopics(g, at, told); len(names) > 0 {
		topics, err = c.adm.ListTopics(ctx, names...)
	}
	if err == nil && len(topics) > 0 {
		sizes, err = c.Records.Sizes(ctx, topics.Names()...)
	}
	addPartitions(g, at, told, topics, sizes)
	if kind == shareKind {
		addQueues(g, at)
	}
	addLagSeconds(g, told)
	return g, err
}

// groupTopics returns the topics that the group reads or has read, sorted.
func groupTopics(g *adminapi.GroupDetail, at groupOffsets) []string {
	names := map[string]bool{}
	for p := range at {
		names[p.topic] = true
	}
	for i := range g.Members {
		for _, topic := range slices.AppendSeq(slices.Clone(g.Members[i].Topics), maps.Keys(g.Members[i].Assignment)) {
			names[topic] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// shownTopics adds the topics in which the group stands still to groupTopics. During a classic rebalance, Kafka's
// description has no subscriptions, so only the coordinator names a topic without a committed offset.
func shownTopics(g *adminapi.GroupDetail, at groupOffsets, told map[string]api.TopicLag) []string {
	names := groupTopics(g, at)
	for topic, lag := range told {
		standsStill := func(s api.Standstill) bool { return s.Seconds > 0 }
		if slices.ContainsFunc(slices.Collect(maps.Values(lag.Standstills)), standsStill) {
			names = append(names, topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addPartitions adds the partitions of the group's topics, and the sum of their lag.
func addPartitions(
	g *adminapi.GroupDetail, at groupOffsets, told map[string]api.TopicLag, topics kadm.TopicDetails,
	sizes api.PartitionSizes,
) {
	owners := map[topicPartition][]*adminapi.Member{}
	for p := range at {
		owners[p] = nil
	}
	for _, topic := range shownTopics(g, at, told) {
		for number := range topics[topic].Partitions {
			owners[topicPartition{topic, number}] = nil
		}
	}
	for i := range g.Members {
		for topic, numbers := range g.Members[i].Assignment {
			for _, number := range numbers {
				p := topicPartition{topic, number}
				owners[p] = append(owners[p], &g.Members[i])
			}
		}
	}
	g.Partitions = []adminapi.Committed{}
	for _, p := range slices.SortedFunc(maps.Keys(owners), topicPartition.compare) {
		row := progressIn(g, p, at.in(p), told[p.topic], sizes)
		row.Members = len(owners[p])
		if row.Members == 1 {
			m := owners[p][0]
			row.Member, row.ClientID, row.Host = m.Member, m.ClientID, m.Host
		}
		g.Lag += max(row.Lag, 0)
		g.Partitions = append(g.Partitions, row)
	}
}

// progressIn returns the offsets, the state and the lag of a group in a partition.
func progressIn(
	g *adminapi.GroupDetail, p topicPartition, at groupPosition, told api.TopicLag, sizes api.PartitionSizes,
) adminapi.Committed {
	row := adminapi.Committed{Topic: p.topic, Partition: p.number, Committed: at.offset, End: -1, RedriveState: at.note}
	facts := api.LagFacts{
		End: -1, Committed: at.offset, FirstFetch: api.NoFetch, Unsubscribed: told.Unsubscribed,
		SelfAssigned: told.SelfAssigned, Mirrored: told.Mirrored, IsShare: g.Kind == adminapi.KindShare,
		Unfinished: at.lag,
	}
	if p.number >= 0 && int(p.number) < len(told.FirstFetches) {
		facts.FirstFetch = told.FirstFetches[p.number]
	}
	size, ok := sizes.Of(p.topic, p.number)
	if ok {
		row.End = size.End
	}
	if ok && at.err == nil {
		facts.Start, facts.End = size.Start, size.End
	}
	row.State, row.Lag = facts.Judge()

	if row.Lag > 0 {
		still := told.Standstills[p.number]
		row.StillSeconds, row.Stuck, row.StuckCause = still.Seconds, still.Cause != "", still.Cause
		if still.Cause == api.CausePendingOffsets || still.Cause == api.CauseOpenTransaction {
			row.ProducerID = still.ProducerID
		}
	}
	return row
}

// counts reports whether a partition is part of its group's lag.
func counts(kind string, p *adminapi.Committed) bool {
	hasBegun := kind != adminapi.KindShare || p.Committed >= 0 || p.QueueUnknown != ""
	return hasBegun && api.IsRead(p.State)
}

// GroupKind returns the kind of a group that exists.
func (c *Cluster) GroupKind(ctx context.Context, group string) (string, error) {
	_, kind, err := c.describe(ctx, group)
	if err != nil {
		return "", err
	}
	return kind.name, nil
}

func groupError(group string, err error) error { return fmt.Errorf("group %s: %w", group, err) }

// hasMembers returns the error of an action that needs a group without members.
func hasMembers(action string, g *adminapi.GroupDetail) error {
	if len(g.Members) == 1 {
		return fmt.Errorf("%s: it has 1 member: %w", action, kerr.NonEmptyGroup)
	}
	return fmt.Errorf("%s: it has %d members: %w", action, len(g.Members), kerr.NonEmptyGroup)
}
