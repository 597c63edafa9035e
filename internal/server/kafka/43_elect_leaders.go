package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// ElectLeaders: versions 0 to 2.
//
//	v0  elects preferred leaders
//	v1  ElectionType; an error of the whole response
//	v2  flexible
//
// A preferred leader takes over when it is in sync. The response comes after that. Unclean elections do not exist: a
// partition has a leader whenever a majority of its replicas can elect one, and no other replica could lead without
// losing records.
//
// If the request names no topics, it means all partitions, and the response leaves out those that need no election.

// Kinds of elections in a request.
const (
	electPreferred = 0
	electUnclean   = 1
)

// election is one partition of a request that exists, and its place in the response.
type election struct {
	mp   *metadata.Partition
	slot *kmsg.ElectLeadersResponseTopicPartition
}

func electLeaders(
	h *clusterRequests, ctx context.Context, r *wire.Request, req *kmsg.ElectLeadersRequest,
) kmsg.Response {
	var texts partitionTexts
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	resp.Topics = []kmsg.ElectLeadersResponseTopic{}
	err := h.authorizeCluster(r)
	if err == nil && req.ElectionType != electPreferred && req.ElectionType != electUnclean {
		err = failf(kerr.InvalidRequest, "unknown election type %d", req.ElectionType)
	}
	if err != nil {
		resp.ErrorCode = h.code(r.Key, err)
		resp.Topics = failedElections(req.Topics, resp.ErrorCode)
		return resp
	}
	ctx, cancel := bounded(ctx, req.TimeoutMillis)
	defer cancel()
	img, asked := h.cluster.Image(), req.Topics
	if asked == nil {
		asked = allPartitions(img)
	}
	all := h.electionsOf(img, asked, resp)
	outcome := h.uncleanOutcome
	if req.ElectionType == electPreferred {
		outcome = h.electPreferred(ctx, all)
	}
	for _, e := range all {
		err := outcome(e.mp)
		if lookupError(err) == kerr.ElectionNotNeeded {
			e.slot.ErrorCode = kerr.ElectionNotNeeded.Code // not counted as an error
			e.slot.ErrorMessage = texts.of(kerr.ElectionNotNeeded)
			continue
		}
		e.slot.ErrorCode, e.slot.ErrorMessage = h.code(r.Key, err), texts.of(err)
		h.audit(r.Client(), change{
			api: kmsg.ElectLeaders, resource: audit.Topic, name: e.mp.Topic, err: err,
			text: "elect the leader of " + e.mp.Name(),
		})
	}
	if req.Topics == nil {
		resp.Topics = needed(resp.Topics)
	}
	return resp
}

// failedElections answers each partition of the request with the same error. Version 0 has no other place for it.
func failedElections(asked []kmsg.ElectLeadersRequestTopic, code int16) []kmsg.ElectLeadersResponseTopic {
	topics := make([]kmsg.ElectLeadersResponseTopic, len(asked))
	for i := range asked {
		topics[i].Topic = asked[i].Topic
		for _, n := range asked[i].Partitions {
			topics[i].Partitions = append(topics[i].Partitions,
				kmsg.ElectLeadersResponseTopicPartition{Partition: n, ErrorCode: code})
		}
	}
	return topics
}

// allPartitions lists all partitions, for a request that names none.
func allPartitions(img *metadata.Image) []kmsg.ElectLeadersRequestTopic {
	var all []kmsg.ElectLeadersRequestTopic
	for t := range img.Topics() {
		rt := kmsg.ElectLeadersRequestTopic{Topic: t.Name}
		for _, mp := range t.Partitions {
			rt.Partitions = append(rt.Partitions, mp.Partition)
		}
		all = append(all, rt)
	}
	return all
}

// electionsOf makes the places of all partitions in the response, and returns the partitions that exist.
func (h *clusterRequests) electionsOf(
	img *metadata.Image, asked []kmsg.ElectLeadersRequestTopic, resp *kmsg.ElectLeadersResponse,
) []election {
	var all []election
	var texts partitionTexts
	resp.Topics = make([]kmsg.ElectLeadersResponseTopic, len(asked))
	for i := range asked {
		rt, wt := &asked[i], &resp.Topics[i]
		wt.Topic, wt.Partitions = rt.Topic, make([]kmsg.ElectLeadersResponseTopicPartition, len(rt.Partitions))
		for j, n := range rt.Partitions {
			wp := &wt.Partitions[j]
			wp.Partition = n
			if mp := img.TopicPartition(rt.Topic, n); mp != nil {
				all = append(all, election{mp, wp})
			} else {
				wp.ErrorCode = h.code(resp.Key(), kerr.UnknownTopicOrPartition)
				wp.ErrorMessage = texts.of(kerr.UnknownTopicOrPartition)
			}
		}
	}
	return all
}

// needed leaves out the partitions that need no election.
func needed(topics []kmsg.ElectLeadersResponseTopic) []kmsg.ElectLeadersResponseTopic {
	for i := range topics {
		topics[i].Partitions = slices.DeleteFunc(topics[i].Partitions,
			func(p kmsg.ElectLeadersResponseTopicPartition) bool {
				return p.ErrorCode == kerr.ElectionNotNeeded.Code
			})
	}
	return slices.DeleteFunc(topics, func(t kmsg.ElectLeadersResponseTopic) bool { return len(t.Partitions) == 0 })
}

// electPreferred makes the preferred leaders lead. It returns a function with the outcome of each partition.
func (h *clusterRequests) electPreferred(ctx context.Context, all []election) func(*metadata.Partition) error {
	var groups []ident.RaftGroupID
	seen := map[ident.RaftGroupID]bool{}
	for _, e := range all {
		if !seen[e.mp.RaftGroup] {
			seen[e.mp.RaftGroup] = true
			groups = append(groups, e.mp.RaftGroup)
		}
	}
	failed := h.others.ElectPreferred(ctx, groups)
	return func(mp *metadata.Partition) error {
		if err := failed[mp.RaftGroup]; err != nil {
			return err
		}
		return nil
	}
}

// uncleanOutcome returns the reason for which a partition gets no leader by force.
func (h *clusterRequests) uncleanOutcome(mp *metadata.Partition) error {
	if _, _, ok := h.cluster.Leader(mp.RaftGroup); ok {
		return kerr.ElectionNotNeeded
	}
	return failf(kerr.EligibleLeadersNotAvailable, "%s gets a leader when a majority of its replicas is there; "+
		"unclean elections, which lose records, do not exist", mp.Name())
}
