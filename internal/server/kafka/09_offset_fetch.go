package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// OffsetFetch: versions 0 to 10.
//
//	v2   null asks for all topics; an error of the whole response
//	v5   leader epochs
//	v6   flexible
//	v7   RequireStable: an error for offsets that a transaction is about to change
//	v8   several groups
//	v9   a member's id and epoch, for the protocol of KIP-848
//	v10  topic ids in place of names
//
// From version 8 on, a request for all topics also gets the standstills and the lag in seconds, in the field
// baseapi.DetailTag. Only tools send such requests.

func offsetFetch(h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	if req.Version >= 8 {
		for i := range req.Groups {
			err := r.Fits(resp.Groups)
			resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{})
			if err == nil {
				resp.Groups[i] = h.fetchOffsets(ctx, r, req, &req.Groups[i])
				err = r.Fits(resp.Groups) // a single group may name one offset many times
			}
			if err != nil {
				resp.Groups[i] = kmsg.OffsetFetchResponseGroup{Group: req.Groups[i].Group, ErrorCode: h.code(r.Key, err)}
			}
		}
		return resp
	}
	one := kmsg.NewOffsetFetchRequestGroup()
	one.Group = req.Group
	if req.Topics != nil {
		one.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(req.Topics))
		for i := range req.Topics {
			one.Topics[i].Topic, one.Topics[i].Partitions = req.Topics[i].Topic, req.Topics[i].Partitions
		}
	}
	got := h.fetchOffsets(ctx, r, req, &one)
	if err := r.Fits(got.Topics); err != nil {
		got = kmsg.OffsetFetchResponseGroup{ErrorCode: h.code(r.Key, err)}
	}
	resp.ErrorCode = got.ErrorCode
	if got.ErrorCode != 0 && req.Version < 2 {
		got.Topics = failedOffsets(&one, got.ErrorCode) // this version has no other place for the error
	}
	resp.Topics = make([]kmsg.OffsetFetchResponseTopic, 0, len(got.Topics))
	for i := range got.Topics {
		t := kmsg.OffsetFetchResponseTopic{Topic: got.Topics[i].Topic}
		t.Partitions = make([]kmsg.OffsetFetchResponseTopicPartition, 0, len(got.Topics[i].Partitions))
		for _, p := range got.Topics[i].Partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// failedOffsets answers every partition of the request with the same error.
func failedOffsets(req *kmsg.OffsetFetchRequestGroup, code int16) []kmsg.OffsetFetchResponseGroupTopic {
	topics := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(req.Topics))
	for i := range req.Topics {
		topics = append(topics, failedTopic(&req.Topics[i], code))
	}
	return topics
}

func failedTopic(req *kmsg.OffsetFetchRequestGroupTopic, code int16) kmsg.OffsetFetchResponseGroupTopic {
	t := kmsg.OffsetFetchResponseGroupTopic{Topic: req.Topic, TopicID: req.TopicID}
	t.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(req.Partitions))
	for _, n := range req.Partitions {
		t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
			Partition: n, Offset: -1, LeaderEpoch: -1, Metadata: new(string), ErrorCode: code,
		})
	}
	return t
}

// fetchOffsets answers for one consumer group.
func (h *groupRequests) fetchOffsets(
	ctx context.Context, r *wire.Request, all *kmsg.OffsetFetchRequest, req *kmsg.OffsetFetchRequestGroup,
) kmsg.OffsetFetchResponseGroup {
	c, err := h.coordinator(r, req.Group)
	if err == nil && r.Version >= 9 && (orEmpty(req.MemberID) != "" || req.MemberEpoch > 0) {
		err = kerr.ErrorForCode(c.MayFetch(req.Group, orEmpty(req.MemberID), req.MemberEpoch))
	}
	if err != nil {
		if errors.Is(err, kerr.CoordinatorNotAvailable) {
			err = kerr.CoordinatorLoadInProgress // old Java consumers fail on the other code
		}
		return kmsg.OffsetFetchResponseGroup{Group: req.Group, ErrorCode: h.code(r.Key, err)}
	}
	img := h.cluster.Image()
	topics, refused := h.describedTopics(r, img, req.Topics)
	if err := h.awaitOffsets(ctx, img, req.Group, topics); err != nil {
		return kmsg.OffsetFetchResponseGroup{Group: req.Group, ErrorCode: h.code(r.Key, err)}
	}
	resp := c.Fetch(ctx, req.Group, topics, all.RequireStable)
	h.counted(r.Key, resp.ErrorCode)
	if resp.ErrorCode != 0 {
		return resp
	}
	if req.Topics == nil {
		resp.Topics = h.visibleOffsets(r, img, resp.Topics)
	} else {
		h.noteStart(r, &resp)
	}
	if req.Topics == nil && r.Version >= 8 {
		addTopicLags(&resp.UnknownTags, h.progress.Topics(ctx, req.Group, len(all.Groups) == 1), func(topic string) bool {
			return h.sees(r.Client(), acl.Describe, acl.Topic, topic)
		})
	}
	resp.Topics = append(resp.Topics, refused...)
	return resp
}

// awaitOffsets holds a request for mirrored topics until the group has the source's offsets of them.
func (h *groupRequests) awaitOffsets(
	ctx context.Context, img *metadata.Image, id string, asked []kmsg.OffsetFetchRequestGroupTopic,
) error {
	var mirrored []string
	for i := range asked {
		if t := img.Topic(asked[i].Topic); t != nil && t.Mirroring != nil {
			mirrored = append(mirrored, t.Name)
		}
	}
	if len(mirrored) == 0 {
		return nil
	}
	defer waits(ctx)()
	return h.mirrors.AwaitOffsets(ctx, id, mirrored)
}

// addTopicLags adds the lag in the topics that the client sees to the tagged fields of a group.
func addTopicLags(tags *kmsg.Tags, topics map[string]baseapi.TopicLag, sees func(topic string) bool) {
	maps.DeleteFunc(topics, func(topic string, _ baseapi.TopicLag) bool { return !sees(topic) })
	if len(topics) > 0 {
		detail, _ := json.Marshal(topics) // it has only numbers, flags and fixed texts
		tags.Set(baseapi.DetailTag, detail)
	}
}

// describedTopics returns the topics whose offsets the client may see, and the answers for the others. It fills in the
// names of topics, under which offsets are stored. A topic that is named need not exist any more.
func (h *groupRequests) describedTopics(
	r *wire.Request, img *metadata.Image, asked []kmsg.OffsetFetchRequestGroupTopic,
) ([]kmsg.OffsetFetchRequestGroupTopic, []kmsg.OffsetFetchResponseGroupTopic) {
	if asked == nil {
		return nil, nil // all topics
	}
	topics := make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(asked))
	var refused []kmsg.OffsetFetchResponseGroupTopic
	for i := range asked {
		rt := asked[i]
		t, err := h.topic(r, img, rt.Topic, rt.TopicID, r.Version >= 10)
		switch {
		case err == nil:
			rt.Topic = t.Name
		case r.Version < 10 && lookupError(err) == kerr.UnknownTopicOrPartition:
		default:
			refused = append(refused, failedTopic(&rt, h.code(r.Key, err)))
			continue
		}
		topics = append(topics, rt)
	}
	return topics, refused
}

// visibleOffsets removes the topics that the client may not describe from an answer about all topics. From version 10
// on it adds the ids of the others, and removes deleted topics, because they have no id.
func (h *groupRequests) visibleOffsets(
	r *wire.Request, img *metadata.Image, all []kmsg.OffsetFetchResponseGroupTopic,
) []kmsg.OffsetFetchResponseGroupTopic {
	visible := all[:0]
	for i := range all {
		if !h.sees(r.Client(), acl.Describe, acl.Topic, all[i].Topic) {
			continue
		}
		if r.Version >= 10 {
			t := img.Topic(all[i].Topic)
			if t == nil {
				continue
			}
			all[i].TopicID = t.ID
		}
		visible = append(visible, all[i])
	}
	return visible
}
