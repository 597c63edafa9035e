package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// OffsetDelete: version 0. Topics that members of the group subscribe to keep
// their offsets. Partitions that do not exist have none: the offsets of a deleted topic are deleted with it.

func offsetDelete(
	h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.OffsetDeleteRequest, reply replyFunc,
) {
	c, err := h.deleter(r, req.Group)
	if err != nil {
		resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
		resp.ErrorCode = h.code(r.Key, err)
		reply(resp)
		return
	}
	known, refused := h.deletable(r, req)
	c.DeleteOffsets(ctx, known, func(resp *kmsg.OffsetDeleteResponse) {
		h.counted(r.Key, resp.ErrorCode)
		h.auditOffsetDelete(r.Client(), known, resp)
		if resp.ErrorCode == 0 {
			resp.Topics = mergeDeleted(refused, resp.Topics)
		}
		reply(resp)
	})
}

// auditOffsetDelete records the deletion in each topic. The coordinator keeps all offsets of a topic or none.
func (h *groupRequests) auditOffsetDelete(
	by *acl.Client, req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse,
) {
	codes := map[string]int16{}
	for _, t := range resp.Topics {
		codes[t.Topic] = itemAt(t.Partitions, 0).ErrorCode
	}
	for _, t := range req.Topics {
		partitions := make([]int32, len(t.Partitions))
		for i, p := range t.Partitions {
			partitions[i] = p.Partition
		}
		h.audit(by, change{
			api: kmsg.OffsetDelete, resource: audit.Group, name: req.Group,
			text: fmt.Sprintf("delete offsets of group %s in topic %s, partitions %v", req.Group, t.Topic, partitions),
			err:  kerr.ErrorForCode(cmp.Or(resp.ErrorCode, codes[t.Topic])),
		})
	}
}

// deletable returns the request without the partitions that do not exist or that the client may not read, and the
// answers for these.
func (h *groupRequests) deletable(
	r *wire.Request, req *kmsg.OffsetDeleteRequest,
) (*kmsg.OffsetDeleteRequest, []kmsg.OffsetDeleteResponseTopic) {
	known, refused := *req, make([]kmsg.OffsetDeleteResponseTopic, 0, len(req.Topics))
	known.Topics = nil
	img := h.cluster.Image()
	for i := range req.Topics {
		rt := &req.Topics[i]
		t, err := h.topic(r, img, rt.Topic, metadata.TopicID{}, false)
		missing := func(p kmsg.OffsetDeleteRequestTopicPartition) bool {
			return err != nil || p.Partition < 0 || int(p.Partition) >= len(t.Partitions)
		}
		if !slices.ContainsFunc(rt.Partitions, missing) {
			known.Topics = append(known.Topics, *rt)
			continue
		}
		code := h.code(r.Key, cmp.Or(err, error(kerr.UnknownTopicOrPartition)))
		answer := kmsg.OffsetDeleteResponseTopic{
			Topic: rt.Topic, Partitions: make([]kmsg.OffsetDeleteResponseTopicPartition, 0, len(rt.Partitions)),
		}
		for _, p := range rt.Partitions {
			if missing(p) {
				answer.Partitions = append(answer.Partitions,
					kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
		}
		refused = append(refused, answer)
		if exist := slices.DeleteFunc(rt.Partitions, missing); len(exist) > 0 {
			known.Topics = append(known.Topics, kmsg.OffsetDeleteRequestTopic{Topic: rt.Topic, Partitions: exist})
		}
	}
	return &known, refused
}

// mergeDeleted returns the answers of both lists, with each topic once.
func mergeDeleted(refused, deleted []kmsg.OffsetDeleteResponseTopic) []kmsg.OffsetDeleteResponseTopic {
	if len(deleted) == 0 {
		return refused
	}
	at := make(map[string]int, len(refused))
	for i := range refused {
		at[refused[i].Topic] = i
	}
	all := refused
	for _, t := range deleted {
		if i, ok := at[t.Topic]; ok {
			all[i].Partitions = append(all[i].Partitions, t.Partitions...)
			continue
		}
		all = append(all, t)
	}
	return all
}
