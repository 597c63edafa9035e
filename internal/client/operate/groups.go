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
	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/records"
	"chronik/internal/coordinator/group/consumerlag"
)

// The kinds of groups. Kafka calls them types.
const (
	KindClassic  = "classic"  // a member assigns the partitions
	KindConsumer = "consumer" // the coordinator assigns them (KIP-848)
	KindShare    = "share"    // the members share them, and acknowledge each record (KIP-932)
	KindStreams  = "streams"  // the coordinator assigns the tasks of Kafka Streams (KIP-1071)
)

// Group is a row of the list of groups.
type Group struct {
	Group       string `json:"group"`
	Kind        string `json:"kind"`
	State       string `json:"state"`
	Protocol    string `json:"protocol_type"`
	Coordinator int32  `json:"coordinator"`
	// Lag is nil if it is unknown or not wanted.
	Lag *int64 `json:"lag,omitempty"`
	// Stuck comes with the lag. It is nil if no partition is stuck.
	Stuck *Stuck `json:"stuck,omitempty"`
}

// Groups lists the groups that the user may describe, with their lag if that is wanted.
func (c *Cluster) Groups(ctx context.Context, withLag bool) ([]Group, error) {
	all, err := c.listGroups(ctx)
	missing, err := kafkaerr.MissingParts(err, true)
	if err != nil {
		return nil, err
	}
	list := []Group{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[name])
	}
	if withLag && len(list) > 0 {
		_, _ = c.addLag(ctx, list, "") // the lag of these groups is shown as unknown
	}
	return list, missing
}

// GroupsOf lists the groups that read a topic or have offsets on it, with their lag in that topic.
func (c *Cluster) GroupsOf(ctx context.Context, topic string) ([]Group, error) {
	if _, err := c.Records.Topic(ctx, topic); err != nil {
		return nil, err
	}
	list, missing := c.Groups(ctx, false)
	if len(list) == 0 {
		return list, missing
	}
	rows, err := c.addLag(ctx, list, topic)
	if err != nil {
		missing = cmp.Or(missing, fmt.Errorf("the list is not complete: %w", err))
	}
	return slices.DeleteFunc(list, func(g Group) bool { return len(rows[g.Group]) == 0 }), missing
}

// listGroups asks all nodes. It has the errors of kadm, whose list lacks the kinds.
func (c *Cluster) listGroups(ctx context.Context) (map[string]Group, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	all, failed := map[string]Group{}, &kadm.ShardErrors{Name: kmsg.ListGroups.Name(), AllFailed: true}
	for _, shard := range c.client.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
		resp, _ := shard.Resp.(*kmsg.ListGroupsResponse)
		err := shard.Err
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			failed.Errs = append(failed.Errs, kadm.ShardError{Req: shard.Req, Err: err, Broker: shard.Meta})
			continue
		}
		failed.AllFailed = false
		for _, g := range resp.Groups {
			all[g.Group] = Group{
				Group: g.Group, Kind: cmp.Or(g.GroupType, KindClassic), State: g.GroupState, Protocol: g.ProtocolType,
				Coordinator: shard.Meta.NodeID,
			}
		}
	}
	if len(failed.Errs) > 0 {
		return all, failed
	}
	return all, nil
}

// addLag adds the lag and the stuck partitions of groups, in one topic or with "" in all. It returns the partitions of
// each group. After an error, some groups lack them.
func (c *Cluster) addLag(ctx context.Context, groups []Group, topic string) (map[string][]Committed, error) {
	rows, err := c.partitionsOf(ctx, groups, topic)
	var overdue []*Committed
	for _, g := range groups {
		for i := range rows[g.Group] {
			if p := &rows[g.Group][i]; p.overdue && p.Lag > 0 {
				overdue = append(overdue, p)
			}
		}
	}
	// A small lag may consist only of markers and aborted records.
	slices.SortStableFunc(overdue, func(a, b *Committed) int { return cmp.Compare(a.Lag, b.Lag) })
	c.findWaiting(ctx, overdue)
	for i := range groups {
		its, answered := rows[groups[i].Group]
		sum, known := int64(0), answered && len(its) == 0
		for _, p := range its {
			sum += max(p.Lag, 0)
			known = known || p.Lag >= 0
		}
		if known {
			groups[i].Lag, groups[i].Stuck = &sum, stuckOf(its)
		}
	}
	return rows, err
}

// partitionsOf returns the partitions of the groups whose coordinator answers, and the error of another group.
func (c *Cluster) partitionsOf(ctx context.Context, groups []Group, topic string) (map[string][]Committed, error) {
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
	sizes, _ := c.Records.Sizes(ctx, topics.Names()...) // without those of silent leaders
	rows := map[string][]Committed{}
	for _, kind := range kinds {
		names := byKind[kind.name]
		if len(names) == 0 {
			continue
		}
		described, groupOffsets := kind.describe(c, ctx, names), kind.offsets(c, ctx, names)
		for _, name := range names {
			g, at := described[name], groupOffsets[name]
			switch err := cmp.Or(g.err, at.err); {
			case err == nil:
				g.value.addPartitions(at.value, topics, sizes)
				rows[name] = slices.DeleteFunc(g.value.Partitions, func(p Committed) bool {
					return topic != "" && p.Topic != topic
				})
			case !errors.Is(err, kerr.GroupIDNotFound):
				failed = cmp.Or(failed, groupError(name, err))
			}
		}
	}
	return rows, failed
}

// GroupDetail describes a group.
type GroupDetail struct {
	Group string `json:"group"`
	Kind  string `json:"kind"`
	State string `json:"state"`
	// Protocol is the assignor.
	Protocol    string `json:"protocol"`
	Coordinator int32  `json:"coordinator"`
	// Epochs is nil for a classic group.
	Epochs     *Epochs     `json:"epochs,omitempty"`
	Lag        int64       `json:"lag"` // of all partitions whose lag is known
	Members    []Member    `json:"members"`
	Partitions []Committed `json:"partitions"`
	// Queue has the records of a share group in all partitions with a start offset. It is nil without one.
	Queue *api.Queue `json:"queue,omitempty"`
	// Locks has up to 1,000 locks of a share group, the longest first.
	Locks []GroupLock `json:"locks,omitempty"`
	// UnlistedJobs is the number of records in flight that are not in Locks, because the list is cut.
	UnlistedJobs int64 `json:"unlisted_jobs,omitempty"`
	// Problems tell what is wrong with a Streams group or with the dead-letter records of a share group, and what to
	// do.
	Problems []string `json:"problems,omitempty"`
	// Events is nil if the coordinator does not tell them.
	Events *api.GroupEvents `json:"events,omitempty"`

	// sources and internal are the topics in the topology of a Streams group.
	sources, internal []string
}

// Epochs count the changes of a group.
type Epochs struct {
	// Group rises when members, subscriptions or topics change.
	Group int32 `json:"group"`
	// Assignment is the epoch of the group for which the target assignment was computed.
	Assignment int32 `json:"target"`
}

// Member is a member of a group.
type Member struct {
	Member     string `json:"member"`
	ClientID   string `json:"client_id"`
	Host       string `json:"host"`
	Instance   string `json:"instance_id,omitempty"`
	Rack       string `json:"rack,omitempty"`
	Partitions int    `json:"partitions"` // the number of those in Assignment
	// Topics and Pattern are its subscription.
	Topics     []string   `json:"topics,omitempty"`
	Pattern    string     `json:"pattern,omitempty"`
	Assignment Assignment `json:"assignment"`
	// Epoch is nil in a classic group.
	Epoch *int32 `json:"epoch,omitempty"`
	// TargetAssignment has the partitions that it shall have. Only groups of the kind consumer have one.
	TargetAssignment Assignment `json:"target,omitzero"`
	// Classic: it uses the classic protocol in a group of the kind consumer.
	Classic bool `json:"classic,omitempty"`
	// Tasks is nil unless the group is a Streams group. Assignment then has the partitions of the active tasks.
	Tasks *Tasks `json:"tasks,omitempty"`
}

// Assignment has the sorted numbers of partitions by their topics.
type Assignment map[string][]int32

func (a Assignment) add(topic string, partitions []int32) {
	if len(partitions) > 0 {
		a[topic] = slices.Sorted(slices.Values(slices.Concat(a[topic], partitions)))
	}
}

// Committed is the progress of a group in a partition.
type Committed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Committed is -1 if no offset is committed. For a share group it is the start offset: that of the first record
	// that is not finished.
	Committed int64 `json:"committed"`
	End       int64 `json:"high_watermark"` // -1: the leader does not answer
	Lag       int64 `json:"lag"`            // -1: unknown
	// Members is the number of members that have the partition. The other fields are empty unless it is 1.
	Members  int    `json:"members"`
	Member   string `json:"member"`
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	// Queue has the records of a share group. It is nil without a start offset.
	Queue *api.Queue `json:"queue,omitempty"`
	// QueueUnknown is the reason why numbers of Queue are unknown.
	QueueUnknown string `json:"queue_unknown,omitempty"`
	// StillSeconds is the time for which a consumer group has had lag here without moving its offset, in steps of 10
	// seconds. It begins again when the coordinator changes.
	StillSeconds int64 `json:"still_seconds,omitempty"`
	// Stuck: a record waits, and the offset has not moved for a minute. A slow consumer gets twice its recent pause,
	// and at most 10 minutes.
	Stuck bool `json:"stuck,omitempty"`
	// Waiting is known for up to 32 partitions with lag, first for those that stand still.
	Waiting *records.WaitingRecord `json:"waiting,omitempty"`
	// WaitingUnknown is the reason why the waiting record was not found.
	WaitingUnknown string `json:"waiting_unknown,omitempty"`

	overdue bool // by the judgement of the coordinator, which does not see the records
}

// Group describes a group of any kind.
func (c *Cluster) Group(ctx context.Context, group string) (*GroupDetail, error) {
	g, kind, err := c.describe(ctx, group)
	if errors.Is(err, kerr.GroupIDNotFound) && c.hasSettings(ctx, group) {
		return nil, hint.With(api.Errorf(err, "group %s has only settings so far (%s)", group,
			kerr.GroupIDNotFound.Message), "it exists once its first member has joined")
	}
	if err != nil {
		return nil, err
	}
	at, err := c.offsetsOf(ctx, kind, group)
	if err != nil {
		return nil, err
	}
	var topics kadm.TopicDetails
	var sizes records.Sizes
	if names := g.topics(at); len(names) > 0 {
		topics, err = c.adm.ListTopics(ctx, names...)
	}
	if err == nil && len(topics) > 0 {
		sizes, err = c.Records.Sizes(ctx, topics.Names()...)
	}
	g.addPartitions(at, topics, sizes)
	if kind == shareKind {
		g.addQueues(at)
	}
	return g, err
}

// topics returns the topics that the group reads or has read, sorted.
func (g *GroupDetail) topics(at groupOffsets) []string {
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

// addPartitions adds the partitions of the group's topics, and the sum of their lag.
func (g *GroupDetail) addPartitions(at groupOffsets, topics kadm.TopicDetails, sizes records.Sizes) {
	owners := map[topicPartition][]*Member{}
	for p := range at {
		owners[p] = nil
	}
	for _, topic := range g.topics(at) {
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
	g.Partitions = []Committed{}
	for _, p := range slices.SortedFunc(maps.Keys(owners), topicPartition.compare) {
		row := g.partition(p, at, sizes)
		row.Members = len(owners[p])
		if row.Members == 1 {
			m := owners[p][0]
			row.Member, row.ClientID, row.Host = m.Member, m.ClientID, m.Host
		}
		g.Lag += max(row.Lag, 0)
		g.Partitions = append(g.Partitions, row)
	}
}

// partition returns the offsets and the lag of a partition.
func (g *GroupDetail) partition(p topicPartition, at groupOffsets, sizes records.Sizes) Committed {
	place := at.in(p)
	row := Committed{Topic: p.topic, Partition: p.number, Committed: place.offset, End: -1, Lag: place.lag}
	size, ok := sizes.Of(p.topic, p.number)
	if ok {
		row.End = size.End
	}
	if ok && g.Kind != KindShare && place.err == nil {
		row.Lag = consumerlag.Records(size.Start, size.End, place.offset)
		var still api.Standstill
		if place.detail != nil && codec.UnmarshalJSON(place.detail, &still) == nil {
			row.StillSeconds, row.overdue = still.Seconds, still.Overdue
		}
	}
	return row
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
func hasMembers(action string, g *GroupDetail) error {
	if len(g.Members) == 1 {
		return fmt.Errorf("%s: it has 1 member: %w", action, kerr.NonEmptyGroup)
	}
	return fmt.Errorf("%s: it has %d members: %w", action, len(g.Members), kerr.NonEmptyGroup)
}
