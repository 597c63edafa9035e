package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DescribeTopicPartitions: version 0. It has the topics of Metadata in order of name, in pages, and never creates one.
// Without names, it has all topics that the client may describe. As in Kafka, a partition without a leader has no
// error. No replica outside the ISR is eligible as leader.

// maxPagePartitions limits the partitions of one response, as in Kafka.
const maxPagePartitions = 2000

func describeTopicPartitions(
	h *topicRequests, ctx context.Context, r *wire.Request, req *kmsg.DescribeTopicPartitionsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	var from kmsg.DescribeTopicPartitionsRequestCursor
	if req.Cursor != nil {
		from = *req.Cursor
	}
	img := h.cluster.Image()
	names := h.pageNames(r.Client(), img, req.Topics, from.Topic)
	cursorIsNamed := req.Cursor == nil || len(req.Topics) == 0 || slices.Contains(names, from.Topic)
	if !cursorIsNamed || from.Partition < 0 {
		for i := range req.Topics {
			resp.Topics = append(resp.Topics, h.topicError(r, &req.Topics[i].Topic, kerr.InvalidRequest))
		}
		return resp
	}
	m := &metadataAnswer{
		h: h, from: r, req: &kmsg.MetadataRequest{Version: 12}, img: img, rejoining: rejoiningNodes(h.cluster, img),
	}
	room := min(max(int(req.ResponsePartitionLimit), 1), maxPagePartitions)
	var refused []kmsg.DescribeTopicPartitionsResponseTopic
	var pages [][]*metadata.Partition // of resp.Topics
	for i := 0; i < len(names) && resp.NextCursor == nil; i++ {
		t, err := h.topic(r, img, names[i], metadata.TopicID{}, false)
		switch {
		case lookupError(err) == kerr.TopicAuthorizationFailed:
			refused = append(refused, h.topicError(r, &names[i], err))
		case room == 0:
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: names[i]}
		case err != nil:
			if bad := metadata.CheckTopicName(names[i]); bad != nil {
				err = bad
			}
			resp.Topics, pages = append(resp.Topics, h.topicError(r, &names[i], err)), append(pages, nil)
		default:
			page := t.Partitions
			if t.Name == from.Topic {
				page = page[min(int(from.Partition), len(page)):]
			}
			if len(page) > room {
				resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{
					Topic: t.Name, Partition: page[room].Partition,
				}
				page = page[:room]
			}
			room -= len(page)
			resp.Topics, pages = append(resp.Topics, kmsg.DescribeTopicPartitionsResponseTopic{
				Topic: &t.Name, TopicID: t.ID, IsInternal: t.Internal,
			}), append(pages, page)
		}
	}
	h.awaitHandOver(ctx, slices.Concat(pages...))
	for i, page := range pages {
		wt := &resp.Topics[i]
		wt.AuthorizedOperations = h.operations(r.Client(), topicOperations, acl.Topic, *wt.Topic)
		wt.Partitions = m.page(page)
	}
	resp.Topics = append(resp.Topics, refused...)
	return resp
}

// pageNames returns the topics of a request from the name first on, sorted and each once.
func (h *topicRequests) pageNames(
	c *acl.Client, img *metadata.Image, asked []kmsg.DescribeTopicPartitionsRequestTopic, first string,
) (names []string) {
	for i := range asked {
		if asked[i].Topic >= first {
			names = append(names, asked[i].Topic)
		}
	}
	if len(asked) > 0 {
		slices.Sort(names)
		return slices.Compact(names)
	}
	for t := range img.Topics() {
		if t.Name >= first && h.sees(c, acl.Describe, acl.Topic, t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

func (h *topicRequests) topicError(r *wire.Request, name *string, err error) kmsg.DescribeTopicPartitionsResponseTopic {
	wt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	wt.Topic, wt.ErrorCode = name, h.code(r.Key, err)
	return wt
}

// page returns partitions as Metadata shows them.
func (m *metadataAnswer) page(partitions []*metadata.Partition) []kmsg.DescribeTopicPartitionsResponseTopicPartition {
	page := make([]kmsg.DescribeTopicPartitionsResponseTopicPartition, len(partitions))
	for i, mp := range partitions {
		var p kmsg.MetadataResponseTopicPartition
		m.partition(mp, &p)
		page[i] = kmsg.DescribeTopicPartitionsResponseTopicPartition{
			Partition: p.Partition, LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas,
			EligibleLeaderReplicas: []int32{}, LastKnownELR: []int32{}, // empty and not null, as in Kafka
		}
	}
	return page
}
