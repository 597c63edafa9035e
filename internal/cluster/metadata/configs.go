package metadata

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// checkTopicConfigs returns why a topic cannot have these settings, or nil.
func (i *Image) checkTopicConfigs(configs map[string]string) *Error {
	for _, name := range slices.Sorted(maps.Keys(configs)) { // sorted: the same error on every node
		if i.findTopicSetting(name) == nil {
			return ErrInvalidConfig.with("there is no topic config %q", name)
		}
	}
	if err := topicconfig.CheckStored(configs); err != nil {
		return ErrInvalidConfig.with("%v", err)
	}
	return nil
}

// allNodes is the key of the settings for the whole cluster in the tree of configs.
const allNodes ident.NodeID = 0

// TopicDefaults returns the settings for the whole cluster, which hold where a topic sets nothing.
// They have Kafka's names for brokers. The result is nil if there are none.
func (i *Image) TopicDefaults() map[string]string { return i.tree.configs.Value(allNodes) }

// AlterConfigs changes settings. Each resource is changed completely or not at all. Result: *AlterConfigsResult.
type AlterConfigs struct {
	Resources []AlterResource `json:"resources"`
}

// Kind implements Command.
func (*AlterConfigs) Kind() string { return "alter_configs" }

// AlterResource is the change of one resource's configs.
type AlterResource struct {
	Type ResourceType `json:"type"`
	// Name is a topic, or "" for the settings for the whole cluster, which have the type ResourceBroker.
	Name string `json:"name"`
	// Replace: the resource gets exactly Ops' values (AlterConfigs). Without it Ops change
	// the present values (IncrementalAlterConfigs).
	Replace bool            `json:"replace,omitempty"`
	Ops     []ConfigAlterOp `json:"ops"`
}

// ResourceType is the kind of resource that has a setting, in Kafka's numbers.
type ResourceType int8

// Resource types.
const (
	ResourceTopic  ResourceType = 2
	ResourceBroker ResourceType = 4
	ResourceGroup  ResourceType = 32
)

// ConfigAlterOp is one operation on one config.
type ConfigAlterOp struct {
	Name  string   `json:"name"`
	Op    ConfigOp `json:"op"`
	Value *string  `json:"value,omitempty"`
}

// ConfigOp is Kafka's incremental operation.
type ConfigOp int8

// Operations of an incremental alteration.
const (
	OpSet ConfigOp = iota
	OpDelete
	OpAppend
	OpSubtract
)

// AlterConfigsResult answers AlterConfigs, in the command's order.
type AlterConfigsResult struct {
	Resources []AlteredResource `json:"resources"`
}

// AlteredResource is the outcome for one resource.
type AlteredResource struct {
	Type ResourceType `json:"type"`
	Name string       `json:"name"`
	Err  *Error       `json:"err,omitempty"`
}

func (c *AlterConfigs) needs(*Image) [][]access {
	var all [][]access
	for _, r := range c.Resources {
		if r.Type == ResourceTopic {
			all = append(all, []access{{acl.AlterConfigs, acl.Topic, r.Name}})
		} else {
			all = append(all, []access{clusterAccess(acl.AlterConfigs)})
		}
	}
	return all
}

// alterConfigs changes the settings of topics, or those for the whole cluster. AlterNodeConfigs changes those of single
// nodes: older releases refuse them here, so this command must refuse them forever.
func (w *work) alterConfigs(c *AlterConfigs) *AlterConfigsResult {
	res := &AlterConfigsResult{}
	for i := range c.Resources {
		r := &c.Resources[i]
		out := AlteredResource{Type: r.Type, Name: r.Name}
		switch {
		case r.Type == ResourceTopic:
			out.Err = w.alterTopic(r)
		case r.Type == ResourceBroker && r.Name == "":
			out.Err = w.alterTopicDefaults(r)
		default:
			out.Err = ErrInvalidRequest.with("resource %q of type %d has no configs that can be changed", r.Name,
				r.Type)
		}
		res.Resources = append(res.Resources, out)
	}
	return res
}

func (w *work) alterTopic(r *AlterResource) *Error {
	old := w.img.Topic(r.Name)
	if old == nil {
		return ErrUnknownTopic.with("topic %s does not exist", r.Name)
	}
	configs, err := r.result(old.Configs, w.img.findTopicSetting)
	if err != nil {
		return err
	}
	if err := w.img.checkTopicConfigs(configs); err != nil {
		return err
	}
	if err := old.mirrored(); err != nil && !old.SameSettings(configs) {
		return err
	}
	next := *old
	next.Configs = configs
	// A mirror may have got compaction from its source. Its throttles can still be changed.
	if err := next.checkTiered(w.img.TopicDefaults()); err != nil && old.checkTiered(w.img.TopicDefaults()) == nil {
		return err
	}
	w.ownTopic(old).Configs = configs
	return nil
}

func (w *work) alterTopicDefaults(r *AlterResource) *Error {
	configs, err := r.result(w.img.TopicDefaults(), w.img.findClusterSetting)
	if err != nil {
		return err
	}
	if err := topicconfig.CheckStoredDefaults(configs); err != nil {
		return ErrInvalidConfig.with("%v", err)
	}
	if err := w.img.checkTieredTopics(configs); err != nil {
		return err
	}
	w.setConfigs(allNodes, configs)
	return nil
}

// names reports whether the command changes this setting of any resource.
func (c *AlterConfigs) names(setting string) bool {
	return slices.ContainsFunc(c.Resources, func(r AlterResource) bool { return r.names(setting) })
}

// names reports whether one of the operations changes this setting.
func (r *AlterResource) names(setting string) bool {
	return slices.ContainsFunc(r.Ops, func(op ConfigAlterOp) bool { return op.Name == setting })
}

// result returns the settings after the operations on old. It does not change old. find returns a
// setting by the name that the operations use.
func (r *AlterResource) result(
	old map[string]string, find func(name string) *topicconfig.Setting,
) (map[string]string, *Error) {
	configs := map[string]string{}
	if !r.Replace {
		maps.Copy(configs, old)
	}
	seen := map[string]bool{}
	for _, op := range r.Ops {
		s := find(op.Name)
		switch {
		case s == nil:
			return nil, ErrInvalidConfig.with("there is no config %q", op.Name)
		case seen[op.Name]:
			return nil, ErrInvalidRequest.with("%s is changed twice", op.Name)
		case op.Op == OpDelete:
			delete(configs, op.Name)
		case op.Value == nil:
			return nil, ErrInvalidRequest.with("%s has no value", op.Name)
		case op.Op == OpSet:
			configs[op.Name] = *op.Value
		case op.Op != OpAppend && op.Op != OpSubtract:
			return nil, ErrInvalidRequest.with("%s: operation %d is unknown", op.Name, op.Op)
		case s.Type != kmsg.ConfigTypeList:
			return nil, ErrInvalidConfig.with("%s is not a list: append and subtract are not possible", op.Name)
		default:
			cur, set := configs[op.Name]
			if !set {
				cur = s.Default
			}
			configs[op.Name] = mergeList(cur, *op.Value, op.Op)
		}
		seen[op.Name] = true
	}
	if len(configs) == 0 {
		return nil, nil
	}
	return configs, nil
}

func mergeList(cur, value string, op ConfigOp) string {
	list, change := topicconfig.Members(cur), topicconfig.Members(value)
	if op == OpSubtract {
		list = slices.DeleteFunc(list, func(m string) bool { return slices.Contains(change, m) })
		return strings.Join(list, ",")
	}
	for _, m := range change {
		if !slices.Contains(list, m) {
			list = append(list, m)
		}
	}
	return strings.Join(list, ",")
}
