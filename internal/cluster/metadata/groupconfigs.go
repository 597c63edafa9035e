package metadata

import (
	"iter"
	"maps"
	"slices"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/security/acl"
)

// Limits of the settings of groups. Apply uses them, so they never change.
const (
	// MaxConfiguredGroups is the most groups that have settings of their own.
	MaxConfiguredGroups = 100_000

	maxGroupID      = 1<<15 - 1
	maxGroupConfigs = 100  // of one group
	maxGroupConfig  = 1024 // bytes of name and value
)

// AlterGroupConfigs changes settings of consumer groups and share groups. As in Kafka, a group need not exist, and its
// settings stay when it is deleted. The proposer checks names and values (package groupconfig).
// Result: *AlterConfigsResult.
type AlterGroupConfigs struct {
	// Resources have the type ResourceGroup and the id of a group as their name.
	Resources []AlterResource `json:"resources"`
}

// Kind implements Command.
func (*AlterGroupConfigs) Kind() string { return "alter_group_configs" }

// GroupSettings returns the settings that hold for a group.
func (i *Image) GroupSettings(id string) groupconfig.Settings {
	return i.ClusterSettings().Groups.Effective(i.GroupConfigs(id))
}

// GroupConfigs returns the settings that clients have given a group, by Kafka's names; nil if there are none.
func (i *Image) GroupConfigs(id string) map[string]string { return i.tree.groupConfigs.Value(id) }

// ConfiguredGroups yields the ids of the groups that have settings of their own, in order.
func (i *Image) ConfiguredGroups() iter.Seq[string] {
	return func(yield func(string) bool) {
		i.tree.groupConfigs.Scan(func(id string, _ map[string]string) bool { return yield(id) })
	}
}

func (c *AlterGroupConfigs) needs(img *Image) (all [][]access) {
	// Earlier releases apply the command without asking for the topic, so until then only the proposer checks it.
	checksTopics := img.ClusterVersion.Version.Supports(feature.DeadLetterACL)
	for _, r := range c.Resources {
		all = append(all, []access{{acl.AlterConfigs, acl.Group, r.Name}})
		if topic := img.NewDeadLetterTopic(r.Name, r.Ops); checksTopics && topic != "" {
			all = append(all, []access{{acl.Write, acl.Topic, topic}})
		}
	}
	return all
}

// NewDeadLetterTopic returns the dead-letter topic that ops give to a group in place of its present one, or "". A client
// needs Write on it, because the cluster then writes the group's records there.
func (i *Image) NewDeadLetterTopic(group string, ops []ConfigAlterOp) string {
	present := i.GroupConfigs(group)[groupconfig.DeadLetterTopic]
	for _, op := range ops {
		if op.Name == groupconfig.DeadLetterTopic && op.Op == OpSet && op.Value != nil && *op.Value != present {
			return *op.Value
		}
	}
	return ""
}

// sets reports whether a group gets a value of a setting for which is returns true.
func (c *AlterGroupConfigs) sets(is func(name string) bool) bool {
	return slices.ContainsFunc(c.Resources, func(r AlterResource) bool {
		return slices.ContainsFunc(r.Ops, func(op ConfigAlterOp) bool { return op.Op == OpSet && is(op.Name) })
	})
}

func (w *work) alterGroupConfigs(c *AlterGroupConfigs) *AlterConfigsResult {
	res := &AlterConfigsResult{}
	for i := range c.Resources {
		r := &c.Resources[i]
		res.Resources = append(res.Resources, AlteredResource{Type: r.Type, Name: r.Name, Err: w.alterGroup(r)})
	}
	return res
}

func (w *work) alterGroup(r *AlterResource) *Error {
	if r.Type != ResourceGroup || r.Name == "" || len(r.Name) > maxGroupID {
		return ErrInvalidRequest.with("the resource is not a group with an id of 1 to %d bytes", maxGroupID)
	}
	old, configs := w.img.GroupConfigs(r.Name), map[string]string{}
	if !r.Replace {
		maps.Copy(configs, old)
	}
	for _, op := range r.Ops {
		switch {
		case op.Op == OpDelete:
			delete(configs, op.Name)
		case op.Op != OpSet || op.Value == nil:
			return ErrInvalidRequest.with("a setting of a group can only get a value, or be removed")
		case len(op.Name)+len(*op.Value) > maxGroupConfig:
			return ErrInvalidConfig.with("a setting of a group has more than %d bytes", maxGroupConfig)
		default:
			configs[op.Name] = *op.Value
		}
	}
	switch {
	case len(configs) > maxGroupConfigs:
		return ErrInvalidConfig.with("a group can have at most %d settings", maxGroupConfigs)
	case len(configs) == 0:
		w.img.tree.groupConfigs.Delete(r.Name)
	case old == nil && w.img.tree.groupConfigs.Len() >= MaxConfiguredGroups:
		return ErrTooMany.with("%d groups have settings already; remove those of old groups", MaxConfiguredGroups)
	default:
		w.img.tree.groupConfigs.Set(r.Name, configs)
	}
	return nil
}
