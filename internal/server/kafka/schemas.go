package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
)

// This file keeps requests from erasing the schemas of Chronik's registry (rule G20).

// Schemas is the schema registry.
type Schemas interface {
	// OwnsTopic reports whether Chronik's registry has taken over its topic.
	OwnsTopic(ctx context.Context) (bool, error)
	// RetireIDs keeps the registry from giving the ids of its topic again, also after the deletion of that.
	RetireIDs(ctx context.Context) error
}

// protectSchemas returns an error if a topic has the schemas of Chronik's registry, or if nobody can tell.
func protectSchemas(ctx context.Context, s Schemas, topic string) error {
	if topic != registry.Topic {
		return nil
	}
	defer waits(ctx)()
	owns, err := s.OwnsTopic(ctx)
	if err != nil {
		return failf(kerr.LeaderNotAvailable, "%v", err)
	}
	if owns {
		return failf(kerr.PolicyViolation, "topic %s has the schemas of the registry, so it keeps its records, its "+
			"one partition and cleanup.policy=compact; 'chronik schema takeover --undo' ends that", topic)
	}
	return nil
}

// retireSchemaIDs prepares the deletion of a topic, if it is that of the registry.
func retireSchemaIDs(ctx context.Context, s Schemas, topic string) error {
	if topic != registry.Topic {
		return nil
	}
	defer waits(ctx)()
	if err := s.RetireIDs(ctx); err != nil {
		return failf(kerr.PolicyViolation, "topic %s stays, because its highest schema id cannot be noted: %v", topic, err)
	}
	return nil
}

// keepSchemasCompacted refuses a valid alteration that gives the registry's topic another policy. One that only leaves
// the policy out keeps it, because scripts replace the settings of all topics.
func (h *configRequests) keepSchemasCompacted(ctx context.Context, a *alteration, r *resource) error {
	const policy, compact = "cleanup.policy", "compact"
	if a.typ != kmsg.ConfigResourceTypeTopic || a.name != registry.Topic || a.result(r.own)[policy] == compact {
		return nil
	}
	if slices.ContainsFunc(a.ops, func(op metadata.ConfigAlterOp) bool { return op.Name == policy }) {
		return protectSchemas(ctx, h.schemas, a.name)
	}
	if r.own[policy] == compact && protectSchemas(ctx, h.schemas, a.name) != nil {
		a.ops = append(a.ops, metadata.ConfigAlterOp{Name: policy, Op: metadata.OpSet, Value: new(compact)})
	}
	return nil
}
