package kafka

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// DeleteShareGroupOffsets: version 0. The group must have no members. It begins these topics anew, where
// share.auto.offset.reset decides.

var errNoShareState = failf(kerr.UnknownTopicOrPartition, "the share group has no offsets in this topic")

func deleteShareGroupOffsets(
	h *shareRequests, ctx context.Context, r *wire.Request, req *kmsg.DeleteShareGroupOffsetsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	topics, err := h.deleteStarts(ctx, r, req)
	if err == nil {
		resp.Topics = topics
	}
	resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), textOf(err)
	return resp
}

func (h *shareRequests) deleteStarts(
	ctx context.Context, r *wire.Request, req *kmsg.DeleteShareGroupOffsetsRequest,
) ([]kmsg.DeleteShareGroupOffsetsResponseTopic, error) {
	c, err := h.deleter(r, req.GroupID)
	if err != nil {
		return nil, err
	}
	shareState, err := shareStateOf(ctx, c, req.GroupID)
	if err != nil {
		return nil, err
	}
	img := h.cluster.Image()
	byTopic := map[string][]ident.RaftGroupID{}
	for _, mp := range withShareState(img, shareState) {
		byTopic[mp.Topic] = append(byTopic[mp.Topic], mp.RaftGroup)
	}
	var partitions []ident.RaftGroupID
	var names []string
	topics := make([]kmsg.DeleteShareGroupOffsetsResponseTopic, len(req.Topics))
	for i, asked := range req.Topics {
		t, refused := h.topic(r, img, asked.Topic, metadata.TopicID{}, false)
		if _, has := byTopic[asked.Topic]; refused == nil && !has {
			refused = errNoShareState
		}
		if refused == nil {
			topics[i].TopicID = t.ID
			names = append(names, t.Name)
			partitions = append(partitions, byTopic[t.Name]...)
			byTopic[t.Name] = nil // a request may name a topic many times
		}
		topics[i].Topic = asked.Topic
		topics[i].ErrorCode, topics[i].ErrorMessage = h.code(r.Key, refused), textOf(refused)
	}
	defer waits(ctx)()
	err = kerr.ErrorForCode(c.DeleteShareState(ctx, req.GroupID, partitions))
	if len(partitions) > 0 {
		h.audit(r.Client(), change{
			api: kmsg.DeleteShareGroupOffsets, resource: audit.Group, name: req.GroupID, err: err,
			text: "delete progress of share group " + req.GroupID + " in " + strings.Join(names, ", "),
		})
	}
	return topics, err
}
