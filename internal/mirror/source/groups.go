package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/client/kafkaerr"
)

// Groups returns the type of each consumer group, by its id: "classic", or that of a newer protocol. With an error,
// those of some brokers are missing.
func (c *Client) Groups(ctx context.Context) (map[string]string, error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, c)
	if resp == nil {
		return nil, err
	}
	all := map[string]string{}
	for _, g := range resp.Groups {
		all[g.Group] = cmp.Or(g.GroupType, "classic")
	}
	return all, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}

// Group is a consumer group or a share group of the source.
type Group struct {
	Err     error
	Share   bool
	Members int
	// Topics are those that its members read. If the source does not name them, they are those of its offsets.
	Topics      []string
	Offsets     map[Key]Committed
	Permissions Permissions
}

// OffsetTopics returns the topics of which the consumer group has offsets.
func (g *Group) OffsetTopics() (topics []string) {
	for key := range g.Offsets {
		topics = append(topics, key.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Committed is a committed offset.
type Committed struct {
	Offset   int64
	Epoch    int32
	Metadata string
	// Share is true for the start offset of a share group.
	Share bool
}

// Describe returns the members and the offsets of consumer groups, by their ids. It asks for the members first: so the
// offsets of a consumer group without members are its last ones.
func (c *Client) Describe(ctx context.Context, ids []string) map[string]*Group {
	all := make(map[string]*Group, len(ids))
	for _, id := range ids {
		all[id] = &Group{}
	}
	if len(ids) == 0 {
		return all
	}
	if unknown := c.countClassic(ctx, ids, all); len(unknown) > 0 && c.Serves(kmsg.ConsumerGroupDescribe) {
		c.countNew(ctx, unknown, all) // rule M17
	}
	c.readOffsets(ctx, ids, all)

	// To the requests for consumer groups, a share group looks like a missing one.
	missing := slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return all[id].Err != nil || all[id].Members > 0 || len(all[id].Offsets) > 0
	})
	if len(missing) > 0 && c.Serves(kmsg.ShareGroupDescribe) {
		c.describeShareGroups(ctx, missing, all)
	}

	for _, g := range all {
		if g.Members > 0 && len(g.Topics) == 0 {
			g.Topics = g.OffsetTopics()
		}
		slices.Sort(g.Topics)
		g.Topics = slices.Compact(g.Topics)
	}
	return all
}

// expect gives an error to those of the consumer groups that are not in answered.
func expect(ids []string, answered map[string]bool, all map[string]*Group, err error) {
	for _, id := range ids {
		if g := all[id]; !answered[id] && g.Err == nil {
			g.Err = cmp.Or(err, fmt.Errorf("the source has not answered for the consumer group %s", id))
		}
	}
}

// countClassic counts the members of the classic protocol. It returns the consumer groups that this one does not know.
func (c *Client) countClassic(ctx context.Context, ids []string, all map[string]*Group) (unknown []string) {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: ids, IncludeAuthorizedOperations: true}).RequestWith(ctx, c)
	answered := map[string]bool{}
	defer expect(ids, answered, all, err)
	if resp == nil {
		return nil
	}
	for _, d := range resp.Groups {
		g := all[d.Group]
		answered[d.Group] = true
		switch {
		case g == nil:
		case d.ErrorCode == kerr.GroupIDNotFound.Code || (d.ErrorCode == 0 && d.State == "Dead"):
			unknown = append(unknown, d.Group)
		default:
			g.Err = kerr.ErrorForCode(d.ErrorCode)
			g.Members, g.Permissions = len(d.Members), Permissions(d.AuthorizedOperations)
			for _, m := range d.Members {
				var subscription kmsg.ConsumerMemberMetadata
				if d.ProtocolType == "consumer" && subscription.ReadFrom(m.ProtocolMetadata) == nil {
					g.Topics = append(g.Topics, subscription.Topics...)
				}
			}
		}
	}
	return unknown
}

// countNew counts the members of the protocol of KIP-848, and those of Streams groups.
func (c *Client) countNew(ctx context.Context, ids []string, all map[string]*Group) {
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: ids, IncludeAuthorizedOperations: true}
	answered := map[string]bool{}
	var err error
	for _, shard := range c.Kafka.RequestSharded(ctx, req) {
		err = cmp.Or(err, cause(shard.Err))
		resp, ok := shard.Resp.(*kmsg.ConsumerGroupDescribeResponse)
		if !ok {
			continue
		}
		var unknown []string
		for _, d := range resp.Groups {
			answered[d.Group] = true
			switch g := all[d.Group]; {
			case g == nil:
			case isAbsent(d.ErrorCode):
				unknown = append(unknown, d.Group)
			default:
				g.Err, g.Members = kerr.ErrorForCode(d.ErrorCode), len(d.Members)
				g.Permissions = Permissions(d.AuthorizedOperations)
				for _, m := range d.Members {
					g.Topics = append(g.Topics, m.SubscribedTopics...)
					for _, t := range m.Assignment.TopicPartitions { // of a pattern
						g.Topics = append(g.Topics, t.Topic)
					}
				}
			}
		}
		if len(unknown) > 0 && c.Serves(kmsg.StreamsGroupDescribe) {
			c.countStreams(ctx, shard.Meta.NodeID, unknown, all)
		}
	}
	expect(ids, answered, all, err)
}

// isAbsent reports whether a code says that the source has no such group with the protocol that was asked for.
func isAbsent(code int16) bool {
	return code == kerr.GroupIDNotFound.Code || code == kerr.UnsupportedVersion.Code
}

// countStreams counts the members of Streams groups. c.Kafka cannot find the coordinator for this request itself.
func (c *Client) countStreams(ctx context.Context, coordinator int32, ids []string, all map[string]*Group) {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: ids, IncludeAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, c.Kafka.Broker(int(coordinator)))
	answered := map[string]bool{}
	defer expect(ids, answered, all, cause(err))
	if resp == nil {
		return
	}
	for _, d := range resp.Groups {
		answered[d.Group] = true
		g := all[d.Group]
		if g == nil || isAbsent(d.ErrorCode) {
			continue
		}
		g.Err = kerr.ErrorForCode(d.ErrorCode)
		g.Members, g.Permissions = len(d.Members), Permissions(d.AuthorizedOperations)
		if g.Members == 0 || d.Topology == nil {
			continue
		}
		for _, s := range d.Topology.Subtopologies {
			g.Topics = append(g.Topics, s.SourceTopics...)
			for _, t := range s.RepartitionSourceTopics {
				g.Topics = append(g.Topics, t.Topic)
			}
		}
	}
}

func (c *Client) readOffsets(ctx context.Context, ids []string, all map[string]*Group) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, id := range ids {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = id
		req.Groups = append(req.Groups, g)
	}
	resp, err := req.RequestWith(ctx, c)
	answered := map[string]bool{}
	defer expect(ids, answered, all, err)
	if resp == nil {
		return
	}
	for _, from := range resp.Groups {
		g := all[from.Group]
		if g == nil {
			continue
		}
		answered[from.Group], g.Offsets = true, map[Key]Committed{}
		if from.ErrorCode != kerr.GroupIDNotFound.Code {
			g.Err = cmp.Or(g.Err, kerr.ErrorForCode(from.ErrorCode))
		}
		for _, t := range from.Topics {
			for _, p := range t.Partitions {
				g.Err = cmp.Or(g.Err, kerr.ErrorForCode(p.ErrorCode))
				if p.Offset >= 0 {
					text := *cmp.Or(p.Metadata, new(""))
					g.Offsets[Key{t.Topic, p.Partition}] = Committed{Offset: p.Offset, Epoch: p.LeaderEpoch, Metadata: text}
				}
			}
		}
	}
}

// Commit stores offsets of a group without members. They have no leader epoch there (rule M23).
func (c *Client) Commit(ctx context.Context, id string, offsets map[Key]Committed) error {
	for _, o := range offsets {
		if o.Share { // then all are
			return c.setStartOffsets(ctx, id, offsets)
		}
	}

	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = id
	topics := map[string]int{}
	for key, o := range offsets {
		at, ok := topics[key.Topic]
		if !ok {
			at, topics[key.Topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: key.Topic})
		}
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset = key.Partition, o.Offset
		p.LeaderEpoch, p.Metadata = -1, &o.Metadata
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, p)
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}

	queue, isNotes := strings.CutSuffix(id, kafkaext.NotesSuffix)
	if isNotes && errors.Is(err, kerr.PolicyViolation) {
		// Another broker has its own reason for the refusal.
		if copyErr := c.copyRedriveState(ctx, queue, offsets); !errors.Is(kafkaerr.Typed(copyErr), kafkaerr.ErrTooOld) {
			return copyErr
		}
	}
	return err
}

// copyRedriveState stores the notes of a share group in a Chronik source, which protects them from commits.
func (c *Client) copyRedriveState(ctx context.Context, queue string, offsets map[Key]Committed) error {
	req := &kafkaext.CopyRedriveStateRequest{Group: queue}
	for key, o := range offsets {
		req.Offsets = append(req.Offsets, kafkaext.StoredOffset{
			Topic: key.Topic, Partition: key.Partition, Offset: o.Offset, Metadata: o.Metadata,
		})
	}

	notes := queue + kafkaext.NotesSuffix
	coordinator := kadm.NewClient(c.Kafka).FindGroupCoordinators(ctx, notes)[notes]
	if coordinator.Err != nil {
		return cause(coordinator.Err)
	}
	answer, err := c.Kafka.Broker(int(coordinator.NodeID)).Request(ctx, req)
	if err != nil {
		return cause(err)
	}
	resp := answer.(*kafkaext.CopyRedriveStateResponse)
	return resp.Failure.Err(resp.ErrorCode)
}
