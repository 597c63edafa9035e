package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DeleteTopics: versions 0 to 6.
//
//	v0-5  names
//	v4    flexible
//	v5    error messages
//	v6    each topic by name or by id
//
// With an object store, the last records are uploaded first. If the backup of a deleted topic is incomplete, its answer
// has a message and no error code. Kafka's clients ignore such a message.

// deleteMillis is the time for a request without a timeout. The upload needs more than bounded gives it.
const deleteMillis = 5000

func deleteTopics(h *topicRequests, ctx context.Context, r *wire.Request, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	timeout := req.TimeoutMillis
	if timeout <= 0 && h.config.ObjectStore {
		timeout = deleteMillis
	}
	ctx, cancel := bounded(ctx, timeout)
	defer cancel()
	asked := req.Topics
	if req.Version < 6 {
		asked = make([]kmsg.DeleteTopicsRequestTopic, len(req.TopicNames))
		for i := range req.TopicNames {
			asked[i].Topic = &req.TopicNames[i]
		}
	}
	img := h.cluster.Image()
	cmd := &metadata.DeleteTopics{}
	var slots []*kmsg.DeleteTopicsResponseTopic // of cmd.Topics
	var topics []*metadata.Topic
	resp.Topics = make([]kmsg.DeleteTopicsResponseTopic, len(asked))
	seen := map[metadata.TopicID]bool{}
	for i := range asked {
		wt := &resp.Topics[i]
		wt.Topic, wt.TopicID = asked[i].Topic, asked[i].TopicID
		t, err := h.toDelete(r, img, &asked[i])
		if err == nil && seen[t.ID] {
			err = failf(kerr.InvalidRequest, "the topic is named more than once")
		}
		if err == nil {
			err = protectSchemas(ctx, h.schemas, t.Name)
		}
		if err == nil {
			err = h.mutates(r, len(t.Partitions))
		}
		if err == nil {
			err = retireSchemaIDs(ctx, h.schemas, t.Name)
		}
		if err != nil {
			h.deleteFailed(r.Key, wt, err)
			continue
		}
		seen[t.ID] = true
		wt.Topic, wt.TopicID = &t.Name, t.ID
		// By id: another topic may have the name in the meantime.
		cmd.Topics = append(cmd.Topics, metadata.TopicRef{ID: t.ID})
		slots, topics = append(slots, wt), append(topics, t)
	}
	if len(topics) == 0 {
		return resp
	}
	warnings, err := h.backups.Deleting(ctx, topics, func() { h.submitDeletes(ctx, r, cmd, slots) })
	code := kerr.RequestTimedOut
	if errors.Is(err, confirm.ErrUnconfirmed) || errors.Is(err, confirm.ErrUnchecked) {
		code = kerr.PolicyViolation // a retry does not help
	}
	for i, wt := range slots {
		if err != nil {
			h.deleteFailed(r.Key, wt, failf(code, "%v", err))
		} else if text := warnings[topics[i].ID]; text != "" && wt.ErrorCode == 0 {
			wt.ErrorMessage = &text
		}
	}
	return resp
}

// toDelete returns the topic to delete. Nothing is created with the operation Delete on the cluster, but an ACL for all
// operations on it covers all topics. A client that may describe a missing topic learns that it is missing.
func (h *topicRequests) toDelete(
	r *wire.Request, img *metadata.Image, req *kmsg.DeleteTopicsRequestTopic,
) (*metadata.Topic, error) {
	id := metadata.TopicID(req.TopicID)
	find := func(name string, id metadata.TopicID, byID bool) (*metadata.Topic, error) {
		knowsMissing := !byID && img.Topic(name) == nil && h.has(r.Client(), acl.Describe, acl.Topic, name)
		if knowsMissing || h.has(r.Client(), acl.Delete, acl.Cluster, acl.ClusterName) {
			return findTopic(img, name, id, byID)
		}
		return h.topic(r, img, name, id, byID)
	}
	switch {
	case req.Topic != nil && !id.IsZero():
		return nil, failf(kerr.InvalidRequest, "a topic is named by its name or by its id, not by both")
	case req.Topic != nil:
		return find(*req.Topic, id, false)
	case id.IsZero():
		return nil, failf(kerr.InvalidRequest, "neither a name nor an id")
	default:
		return find("", id, true)
	}
}

func (h *topicRequests) deleteFailed(key int16, wt *kmsg.DeleteTopicsResponseTopic, err error) {
	wt.ErrorCode = h.code(key, err)
	wt.ErrorMessage = textOf(err)
}

func (h *topicRequests) submitDeletes(
	ctx context.Context, r *wire.Request, cmd *metadata.DeleteTopics, slots []*kmsg.DeleteTopicsResponseTopic,
) {
	deleted, err := submit[metadata.DeleteTopicsResult](ctx, h.commands, r.Client(), cmd)
	if err == nil && len(deleted.Topics) != len(cmd.Topics) {
		err = errWrongResult(cmd, deleted)
	}
	for i, wt := range slots {
		switch {
		case err != nil:
			h.deleteFailed(r.Key, wt, err)
		case deleted.Topics[i].Err != nil:
			h.deleteFailed(r.Key, wt, deleted.Topics[i].Err)
		}
	}
}
