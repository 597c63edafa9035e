package kafkamodel

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the requests about share groups. The offsets of such a group are its start offsets.

func (c *conn) shareGroupDescribe(req *kmsg.ShareGroupDescribeRequest, resp *kmsg.ShareGroupDescribeResponse) {
	for _, name := range req.GroupIDs {
		g, code := c.coordinated(name)
		a := kmsg.NewShareGroupDescribeResponseGroup()
		a.GroupID, a.ErrorCode, a.AuthorizedOperations = name, code, c.operations(kmsg.ACLResourceTypeGroup, name)
		switch {
		case code != 0:
		case g == nil || g.protocol != Share:
			a.ErrorCode = kerr.GroupIDNotFound.Code
		default:
			a.GroupState = g.state()
			for _, m := range g.members {
				a.Members = append(a.Members,
					kmsg.ShareGroupDescribeResponseGroupMember{MemberID: m.ID, SubscribedTopicNames: sortedKeys(m.Topics)})
			}
		}
		resp.Groups = append(resp.Groups, a)
	}
}

// describeShareGroupOffsets answers for all topics.
func (c *conn) describeShareGroupOffsets(
	req *kmsg.DescribeShareGroupOffsetsRequest, resp *kmsg.DescribeShareGroupOffsetsResponse,
) {
	for _, asked := range req.Groups {
		g, code := c.coordinated(asked.GroupID)
		a := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: asked.GroupID, ErrorCode: code}
		var offsets map[string]map[int32]Offset
		if g != nil && g.protocol == Share {
			offsets = g.offsets
		}
		for _, name := range sortedKeys(offsets) {
			topic := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: name}
			for _, index := range slices.Sorted(maps.Keys(offsets[name])) {
				topic.Partitions = append(topic.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
					Partition: index, StartOffset: offsets[name][index].At,
				})
			}
			a.Topics = append(a.Topics, topic)
		}
		resp.Groups = append(resp.Groups, a)
	}
}

// alterShareGroupOffsets creates a missing group, and refuses one with members.
func (c *conn) alterShareGroupOffsets(
	req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse,
) {
	g, code := c.coordinated(req.GroupID)
	switch {
	case !c.allows(OnGroup(kmsg.ACLOperationRead, req.GroupID)):
		code = kerr.GroupAuthorizationFailed.Code
	case g != nil && g.protocol != Share:
		code = kerr.GroupIDNotFound.Code
	case g != nil && len(g.members) > 0:
		code = kerr.NonEmptyGroup.Code
	}
	resp.ErrorCode = code
	if code != 0 {
		return
	}

	g = c.group(req.GroupID)
	g.protocol = Share
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			g.commit(t.Topic, p.Partition, Offset{At: p.StartOffset, Epoch: -1})
		}
	}
}
