package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/schema/registry"
)

// This file checks the settings of tiered storage, as far as they depend on more than the metadata.

// storesTierSettings reports whether the settings for tiers of a topic with these settings enter the metadata. Before
// the first tiered topic they have no effect, and older cluster versions leave them out.
func storesTierSettings(img *metadata.Image, settings map[string]string) bool {
	return settings[topicconfig.RemoteStorage] == "true" || img.StoresAllSettings() || img.UsesTiers()
}

// checkTiers returns why a topic cannot change from these values to those.
func (ts *topicSettings) checkTiers(topic string, before, after topicconfig.Values) error {
	// The defaults may have changed since the topic was tiered. That must not block changes of other settings.
	if err := after.CheckTiers(); err != nil && before.CheckTiers() == nil {
		return failf(kerr.InvalidConfig, "%v", err)
	}
	if before.RemoteStorage || !after.RemoteStorage {
		return nil
	}
	switch {
	case !ts.config.ObjectStore:
		return failf(kerr.InvalidConfig, "%s=true needs an object store: set object_store.url on all nodes",
			topicconfig.RemoteStorage)
	case topic == registry.Topic:
		return failf(kerr.InvalidConfig, "topic %s is internal, so it cannot be tiered", topic)
	}
	return nil
}

// checkNewTiers checks the settings for tiers of a new topic, and removes them if they are not stored.
func (h *topicRequests) checkNewTiers(nt *metadata.NewTopic) error {
	if !topicconfig.HasTierSetting(nt.Configs) {
		return nil
	}
	img := h.cluster.Image()
	if !storesTierSettings(img, nt.Configs) {
		maps.DeleteFunc(nt.Configs, func(name, _ string) bool { return topicconfig.IsTierSetting(name) })
	}
	values := img.TopicSettings(nt.Configs)
	return h.checkTiers(nt.Name, topicconfig.Values{}, values)
}

// checkAlteredTiers checks a valid alteration of a topic or of the whole cluster. It removes the operations on settings
// for tiers if these are not stored.
func (h *configRequests) checkAlteredTiers(ctx context.Context, img *metadata.Image, a *alteration, r *resource) error {
	if r.node || (r.typ != metadata.ResourceTopic && r.typ != metadata.ResourceBroker) {
		return nil
	}
	next := a.result(r.own)
	if !storesTierSettings(img, next) {
		a.ops = slices.DeleteFunc(a.ops, func(op metadata.ConfigAlterOp) bool {
			return topicconfig.IsTierSetting(op.Name)
		})
		return nil
	}
	values := func(defaults, own map[string]string) topicconfig.Values {
		return topicconfig.Effective(img.ClusterSettings().Topics, defaults, own)
	}
	var compacted []string // the topics that become compacted
	if r.typ == metadata.ResourceTopic {
		before, after := values(img.TopicDefaults(), r.own), values(img.TopicDefaults(), next)
		if err := h.checkTiers(a.name, before, after); err != nil {
			return err
		}
		if after.Compact && !before.Compact {
			compacted = []string{a.name}
		}
	} else {
		for t := range img.Topics() {
			if values(next, t.Configs).Compact && !values(r.own, t.Configs).Compact {
				compacted = append(compacted, t.Name)
			}
		}
	}
	return h.checkNotRemote(ctx, compacted)
}

// checkNotRemote returns an error if one of the topics still has remote segments, from a time when it was tiered.
func (h *configRequests) checkNotRemote(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	for _, remote := range h.tiers.RemoteTopics(ctx) {
		if slices.Contains(topics, remote) {
			return failf(kerr.InvalidConfig, "topic %s cannot be compacted while some of its records are only in the "+
				"object store; wait until the retention has removed them, or delete them", remote)
		}
	}
	return nil
}

// result returns the settings that a resource has after the checked operations.
func (a *alteration) result(own map[string]string) map[string]string {
	next := map[string]string{}
	if !a.replace {
		maps.Copy(next, own)
	}
	for _, op := range a.ops {
		switch op.Op {
		case metadata.OpDelete:
			delete(next, op.Name)
		case metadata.OpSet:
			next[op.Name] = *op.Value
		case metadata.OpAppend, metadata.OpSubtract:
			next[op.Name] = changedList(next[op.Name], *op.Value, op.Op == metadata.OpAppend)
		}
	}
	return next
}
