package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group/topology"
	"chronik/internal/server/wire"
)

// This file creates the internal topics of Streams groups. A heartbeat starts an attempt and does not wait for it. The
// attempt is a CreateTopics request in the name of the member, so the same permissions, limits and quotas apply.

const (
	creationTimeout = 10 * time.Second
	// creationPause is the least time between a failed attempt and the next one for the same group.
	creationPause = 2 * time.Second
	// maxNewTopics bounds the topics of earlier attempts in troubled.newTopics.
	maxNewTopics = 100
)

// creation is the state of the attempts for one group.
type creation struct {
	creating bool
	// failure is the end of the status detail, in Kafka's form. It is empty unless the last attempt has failed.
	failure  string
	failedAt time.Time
}

// notReady notes that a member gets the status of a layout, and returns the whole detail of that status. It starts to
// create the missing internal topics.
func (s *streamsProblems) notReady(ctx context.Context, r *wire.Request, id string, l topology.Layout) string {
	var forbidden []string
	for _, t := range l.Missing {
		if s.topics.mayCreate(r, t.Name) != nil {
			forbidden = append(forbidden, t.Name)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.of(id)
	if g == nil {
		return l.Status.Detail + "; Creation waits for the topics of other groups."
	}
	g.notReadyAt = time.Now()
	switch {
	case len(l.Missing) == 0:
		g.failure = ""
	case len(forbidden) > 0:
		g.failure = "; Unauthorized to CREATE on topics " + topology.Summary(forbidden) + "."
	case !g.creating && time.Since(g.failedAt) >= creationPause:
		g.creating = true
		own := &wire.Request{Key: int16(kmsg.CreateTopics), Version: lookup(kmsg.CreateTopics).newest}
		own.ClientID = r.ClientID
		own.SetClient(r.Client())
		go s.create(ctx, own, id, g, l.Missing)
	}
	return l.Status.Detail + g.failure
}

// create makes one attempt. It ends with the connection of the heartbeat.
func (s *streamsProblems) create(
	ctx context.Context, r *wire.Request, id string, g *troubled, topics []topology.Internal,
) {
	req := &kmsg.CreateTopicsRequest{Version: r.Version, TimeoutMillis: int32(creationTimeout.Milliseconds())}
	for _, t := range topics {
		asked := kmsg.CreateTopicsRequestTopic{
			Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: cmp.Or(t.Replication, -1),
		}
		for _, c := range t.Configs {
			asked.Configs = append(asked.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
		}
		req.Topics = append(req.Topics, asked)
	}
	var failed, created []string
	hadOffsets := s.hasOffsets(ctx, id)
	for _, t := range createTopics(s.topics, ctx, r, req).(*kmsg.CreateTopicsResponse).Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && t.ErrorCode != kerr.TopicAlreadyExists.Code {
			failed = append(failed, fmt.Sprintf("%s (%.300s)", t.Topic, cmp.Or(orEmpty(t.ErrorMessage), err.Error())))
		} else if err == nil && hadOffsets {
			created = append(created, t.Topic)
		}
	}
	if len(created) > 0 {
		s.coordinators.log.Warn("internal topics were created empty for a Streams group that had offsets",
			"streams_group", id, "topics", topology.Summary(created))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g.creation = creation{}
	if len(created) > 0 {
		if time.Since(g.newTopicsAt) <= newTopicMemory { // the reset tool deletes one after the other
			created = append(created, g.newTopics[:min(len(g.newTopics), maxNewTopics)]...)
		}
		slices.Sort(created)
		g.newTopics, g.newTopicsAt = slices.Compact(created), time.Now()
	}
	if len(failed) > 0 && ctx.Err() == nil {
		g.failure, g.failedAt = "; Creation failed: "+topology.Summary(failed)+".", time.Now()
	}
}

// hasOffsets reports whether a group that this node coordinates has committed offsets.
func (s *streamsProblems) hasOffsets(ctx context.Context, id string) bool {
	c, err := s.coordinators.local(id)
	return err == nil && len(c.Fetch(ctx, id, nil, false).Topics) > 0
}
