package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// DescribeShareGroupOffsets: versions 0 and 1.
//
//	v1   the lag: the offsets that are not finished
//
// Without topics, the answer has all partitions with share-partition state that the client may describe. As in Kafka,
// groups, topics and partitions that do not exist have the start offset -1 and no error.
//
// A request of version 1 for all topics of one group also gets the queues, in the field baseapi.DetailTag. It cannot
// ask for them with a field of its own, because package wire removes the tagged fields of requests. Each group
// of a request for all topics has its lag in seconds in such a field.

// ShareStates has the methods of *group.Coordinator for share-partition state. They return Kafka's codes.
type ShareStates interface {
	ShareState(ctx context.Context, id string) ([]group.PartitionShareState, int16)
	ResetShareState(ctx context.Context, id string, starts []group.StartOffset) int16
	DeleteShareState(ctx context.Context, id string, partitions []ident.RaftGroupID) int16
}

type (
	describedStarts    = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	describedPartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

func describeShareGroupOffsets(
	h *shareRequests, ctx context.Context, r *wire.Request, req *kmsg.DescribeShareGroupOffsetsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	resp.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(req.Groups))
	seen := map[string]bool{}
	for i, asked := range req.Groups {
		g := &resp.Groups[i]
		g.GroupID = asked.GroupID
		err := h.authorize(r, acl.Group, asked.GroupID)
		if err == nil && seen[asked.GroupID] { // a small request would get a huge answer
			err = errGroupTwice
		}
		if err == nil {
			seen[asked.GroupID] = true
			withQueues := r.Version >= 1 && len(req.Groups) == 1 && asked.Topics == nil
			g.Topics, err = h.describeStarts(ctx, r, asked, withQueues)
		}
		if err == nil && r.Version >= 1 && asked.Topics == nil {
			addTopicLags(&g.UnknownTags, h.progress.Topics(ctx, asked.GroupID, false), func(topic string) bool {
				return h.sees(r.Client(), acl.Describe, acl.Topic, topic)
			})
		}
		g.ErrorCode, g.ErrorMessage = h.code(r.Key, err), message(err)
	}
	return resp
}

var errGroupTwice = failf(kerr.InvalidRequest, "the request names the group twice")

// shareStateOf returns the share-partition state of a group by partition.
func shareStateOf(ctx context.Context, c ShareStates, id string) (map[ident.RaftGroupID]*sharestate.State, error) {
	defer waits(ctx)()
	list, code := c.ShareState(ctx, id)
	all := make(map[ident.RaftGroupID]*sharestate.State, len(list))
	for _, p := range list {
		all[p.Partition] = p.State
	}
	return all, kerr.ErrorForCode(code)
}

func (h *shareRequests) describeStarts(
	ctx context.Context, r *wire.Request, asked kmsg.DescribeShareGroupOffsetsRequestGroup, withQueues bool,
) ([]describedStarts, error) {
	c, err := h.coordinator(r, asked.GroupID)
	if err != nil {
		return nil, err
	}
	shareState, err := shareStateOf(ctx, c, asked.GroupID)
	if err != nil {
		return nil, err
	}
	img := h.cluster.Image()
	known := withShareState(img, shareState)
	if asked.Topics == nil {
		asked.Topics = h.visibleStarts(r, known)
	}
	spans := h.spansOf(ctx, r, known)
	topics := make([]describedStarts, len(asked.Topics))
	for i, at := range asked.Topics {
		t, refused := &topics[i], h.authorize(r, acl.Topic, at.Topic)
		t.Topic, t.Partitions = at.Topic, make([]describedPartition, len(at.Partitions))
		if found := img.Topic(at.Topic); found != nil && refused == nil {
			t.TopicID = found.ID
		}
		for j, n := range at.Partitions {
			p := &t.Partitions[j]
			*p = describedPartition{Partition: n, StartOffset: -1, LeaderEpoch: -1, Lag: -1}
			p.ErrorCode = h.code(r.Key, refused)
			if mp := img.TopicPartition(at.Topic, n); refused == nil && mp != nil && shareState[mp.RaftGroup] != nil {
				p.StartOffset = shareState[mp.RaftGroup].Start
				if span, ok := spans[mp.RaftGroup]; ok {
					p.Lag = shareState[mp.RaftGroup].Lag(span[0], span[1])
				}
			}
		}
	}
	if withQueues {
		err = h.addQueues(ctx, img, asked.GroupID, shareState, topics)
	}
	return topics, err
}

// addQueues adds the queue to each partition that has a start offset.
func (h *shareRequests) addQueues(
	ctx context.Context, img *metadata.Image, id string, shareState map[ident.RaftGroupID]*sharestate.State,
	topics []describedStarts,
) error {
	var in []group.PartitionShareState
	var rows []*describedPartition
	for _, t := range topics {
		for i, p := range t.Partitions {
			if p.StartOffset >= 0 {
				g := img.TopicPartition(t.Topic, p.Partition).RaftGroup
				in = append(in, group.PartitionShareState{Partition: g, State: shareState[g]})
				rows = append(rows, &t.Partitions[i])
			}
		}
	}
	defer waits(ctx)()
	for i, q := range h.views.Describe(ctx, id, in) {
		detail, err := json.Marshal(q)
		if err != nil {
			return err
		}
		rows[i].UnknownTags.Set(baseapi.DetailTag, detail)
	}
	return nil
}

// withShareState returns the existing partitions that have share-partition state, by topic and number.
func withShareState(
	img *metadata.Image, shareState map[ident.RaftGroupID]*sharestate.State,
) (all []*metadata.Partition) {
	for g := range shareState {
		if mp := img.Partition(g); mp != nil {
			all = append(all, mp)
		}
	}
	slices.SortFunc(all, func(a, b *metadata.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// visibleStarts returns the partitions that the client may describe, as a request would name them.
func (h *shareRequests) visibleStarts(
	r *wire.Request, all []*metadata.Partition,
) (topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) {
	for _, mp := range all {
		if !h.sees(r.Client(), acl.Describe, acl.Topic, mp.Topic) {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].Topic != mp.Topic {
			topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: mp.Topic})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, mp.Partition)
	}
	return topics
}

func (h *shareRequests) spansOf(
	ctx context.Context, r *wire.Request, all []*metadata.Partition,
) map[ident.RaftGroupID][2]int64 {
	if r.Version == 0 || len(all) == 0 {
		return nil
	}
	groups := make([]ident.RaftGroupID, len(all))
	for i, mp := range all {
		groups[i] = mp.RaftGroup
	}
	defer waits(ctx)()
	return h.progress.Spans(ctx, groups)
}
