package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/topology"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// This file creates the internal topics of Streams groups. A heartbeat starts an attempt and does not wait for it. The
// permissions, limits and quotas are those of a CreateTopics request of the member.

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
		go s.create(ctx, r.Client(), r.ClientID, id, g, l.Missing)
	}
	return l.Status.Detail + g.failure
}

// create makes one attempt. It ends with the connection of the heartbeat.
func (s *streamsProblems) create(
	ctx context.Context, by *acl.Client, clientID, id string, g *troubled, topics []topology.Internal,
) {
	var failed, created []string
	hadOffsets := s.hasOffsets(ctx, id)
	for i, err := range s.topics.createInternal(ctx, by, clientID, topics) {
		if err != nil && lookupError(err) != kerr.TopicAlreadyExists {
			failed = append(failed, fmt.Sprintf("%s (%.300s)", topics[i].Name, *textOf(err)))
		} else if err == nil && hadOffsets {
			created = append(created, topics[i].Name)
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

// createInternal creates topics that a client may create, and returns the error of each one.
func (h *topicRequests) createInternal(
	ctx context.Context, by *acl.Client, clientID string, topics []topology.Internal,
) []error {
	ctx, cancel := context.WithTimeout(ctx, creationTimeout)
	defer cancel()

	img, errs, left := h.cluster.Image(), make([]error, len(topics)), maxNewPartitions
	cmd := &metadata.CreateTopics{Avoid: h.dead(img)}
	var places []int // of cmd.Topics in topics
	for i, t := range topics {
		if img.Topic(t.Name) != nil {
			errs[i] = kerr.TopicAlreadyExists
			continue
		}
		nt, err := h.newTopic(internalTopic(t))
		if err == nil {
			err = claimPartitions(&left, int(nt.Partitions), int(nt.Partitions))
		}
		if err == nil {
			err = h.chargeMutations(by, clientID, int(nt.Partitions), true)
		}
		errs[i] = err
		if err == nil {
			cmd.Topics, places = append(cmd.Topics, nt), append(places, i)
		}
	}
	if len(places) == 0 {
		return errs
	}

	result, err := submit[metadata.CreateTopicsResult](ctx, h.commands, by, cmd)
	for n, i := range places {
		errs[i] = err
		if err == nil {
			errs[i] = itemError(result, n)
		}
	}
	return errs
}

func internalTopic(t topology.Internal) *kmsg.CreateTopicsRequestTopic {
	asked := &kmsg.CreateTopicsRequestTopic{
		Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: cmp.Or(t.Replication, -1),
	}
	for _, c := range t.Configs {
		asked.Configs = append(asked.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
	}
	return asked
}

// hasOffsets reports whether a group that this node coordinates has committed offsets.
func (s *streamsProblems) hasOffsets(ctx context.Context, id string) bool {
	c, err := s.coordinators.local(id)
	return err == nil && len(c.Fetch(ctx, id, nil, false).Topics) > 0
}
