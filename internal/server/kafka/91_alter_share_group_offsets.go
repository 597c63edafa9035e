package kafka

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// AlterShareGroupOffsets: version 0. The group must have no members, and is created if it does not exist. All valid
// partitions change in one entry. A start offset beyond the end of the log stands for the end (rule Q8).

func alterShareGroupOffsets(
	h *shareRequests, ctx context.Context, r *wire.Request, req *kmsg.AlterShareGroupOffsetsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	c, err := h.coordinator(r, req.GroupID)
	if err == nil && !h.administersCluster(r.Client()) {
		err = h.limits.admitGroup(ctx, r, c, req.GroupID, r.Size)
	}
	if err == nil {
		topics, starts := h.newStarts(r, req)
		done := waits(ctx)
		err = kerr.ErrorForCode(c.ResetShareState(ctx, req.GroupID, starts))
		done()
		if err == nil {
			resp.Topics = topics
		}
		if len(starts) > 0 {
			h.audit(r.Client(), change{
				api: kmsg.AlterShareGroupOffsets, resource: audit.Group, name: req.GroupID, err: err,
				text: "reset progress of share group " + req.GroupID + ": " + describeStarts(req, topics),
			})
		}
	}
	resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), textOf(err)
	return resp
}

// describeStarts lists the start offsets of the partitions that newStarts has accepted.
func describeStarts(
	req *kmsg.AlterShareGroupOffsetsRequest, answers []kmsg.AlterShareGroupOffsetsResponseTopic,
) string {
	var starts []string
	for i, t := range req.Topics {
		for j, p := range t.Partitions {
			if answers[i].Partitions[j].ErrorCode == 0 {
				starts = append(starts, fmt.Sprintf("%s-%d=%d", t.Topic, p.Partition, p.StartOffset))
			}
		}
	}
	return strings.Join(starts, ", ")
}

var errNegativeStart = failf(kerr.InvalidRequest, "the start offset is negative")

// newStarts returns the answers for the partitions of a request, and the start offsets of those without an error.
func (h *shareRequests) newStarts(
	r *wire.Request, req *kmsg.AlterShareGroupOffsetsRequest,
) (topics []kmsg.AlterShareGroupOffsetsResponseTopic, starts []group.StartOffset) {
	img := h.cluster.Image()
	topics = make([]kmsg.AlterShareGroupOffsetsResponseTopic, len(req.Topics))
	for i, asked := range req.Topics {
		t, refused := h.topic(r, img, asked.Topic, metadata.TopicID{}, false)
		topics[i].Topic = asked.Topic
		topics[i].Partitions = make([]kmsg.AlterShareGroupOffsetsResponseTopicPartition, len(asked.Partitions))
		for j, p := range asked.Partitions {
			var mp *metadata.Partition
			err := refused
			if err == nil {
				topics[i].TopicID = t.ID
				mp, err = findPartition(t, p.Partition)
			}
			if err == nil && p.StartOffset < 0 {
				err = errNegativeStart
			}
			if err == nil {
				starts = append(starts, group.StartOffset{Partition: mp.RaftGroup, Offset: p.StartOffset})
			}
			topics[i].Partitions[j] = kmsg.AlterShareGroupOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: h.code(r.Key, err), ErrorMessage: textOf(err),
			}
		}
	}
	return topics, starts
}
