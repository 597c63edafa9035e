package kafka

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// The settings of groups (groupconfig.Table). As in Kafka, a group need not exist.

// checkGroupName returns an error for a name under which no settings can be stored.
func checkGroupName(name string) error {
	switch {
	case name == "":
		return failf(kerr.InvalidRequest, "the id of the group is missing")
	case !utf8.ValidString(name): // the metadata is JSON
		return failf(kerr.InvalidRequest, "the id of the group is not UTF-8")
	}
	return nil
}

// shownGroup returns all settings of a group.
func shownGroup(img *metadata.Image, name string) ([]shownConfig, error) {
	if err := checkGroupName(name); err != nil {
		return nil, err
	}
	own, node := img.GroupConfigs(name), img.ClusterSettings().Groups
	all := make([]shownConfig, 0, len(groupconfig.Table))
	for i := range groupconfig.Table {
		s := &groupconfig.Table[i]
		values := groupDefaults(node, cmp.Or(s.Broker, s.Name), s.Default)
		if v, ok := own[s.Name]; ok {
			values = slices.Insert(values, 0, namedValue{s.Name, configValue{v, kmsg.ConfigSourceGroupConfig}})
		} else if s.Hidden {
			continue
		}
		all = append(all, shownConfig{name: s.Name, typ: s.Type, doc: s.Doc, value: node.Value(s, own), values: values})
	}
	return all, nil
}

// groupDefaults lists the values of one of the node's settings for groups. The first one holds.
func groupDefaults(node *groupconfig.Node, name, byDefault string) (values []namedValue) {
	if v, ok := node.Set[name]; ok {
		values = append(values, namedValue{name, configValue{v, kmsg.ConfigSourceStaticBrokerConfig}})
	}
	return append(values, namedValue{name, configValue{byDefault, kmsg.ConfigSourceDefaultConfig}})
}

// fixedGroupSettings are settings of Kafka's brokers that always have their default here.
var fixedGroupSettings = map[string]string{
	"group.consumer.assignors": "uniform,range", "group.consumer.migration.policy": "bidirectional",
	"group.coordinator.rebalance.protocols": "classic,consumer,streams", "group.share.assignors": "simple",
	"group.streams.assignors": "sticky",
}

// shownGroupDefaults returns the node's defaults and bounds of groups.
func shownGroupDefaults(node *groupconfig.Node) (shown []shownConfig) {
	for _, defaults := range []map[string]string{groupconfig.DefaultNode.Values, fixedGroupSettings} {
		for name, byDefault := range defaults {
			values := groupDefaults(node, name, byDefault)
			c := shownConfig{name: name, typ: typeOf(byDefault), readOnly: true, value: values[0].value, values: values}
			if s := groupconfig.Find(strings.TrimPrefix(name, "group.")); s != nil {
				c.typ, c.doc = s.Type, s.Doc
			}
			shown = append(shown, c)
		}
	}
	return shown
}

// checkGroupAlteration is checkAlteration for a group. It checks only the values that change: a stored value may be
// outside bounds that were narrowed later.
func checkGroupAlteration(img *metadata.Image, a *alteration) error {
	if err := checkGroupName(a.name); err != nil {
		return err
	}
	own, node := img.GroupConfigs(a.name), img.ClusterSettings().Groups
	for i := range a.ops {
		if err := checkGroupOp(node, own, &a.ops[i]); err != nil {
			return err
		}
	}
	next := a.result(own)
	for _, op := range a.ops {
		if err := node.CheckSession(op.Name, next); err != nil {
			return failf(kerr.InvalidConfig, "%v", err)
		}
	}
	return nil
}

// authorizeDeadLetterTopic refuses a checked alteration of a group if it names a dead-letter topic to which the client
// may not write. Kafka asks for no such permission, so there a group can put records into another team's topic.
func (a *access) authorizeDeadLetterTopic(c *acl.Client, img *metadata.Image, group *alteration) error {
	topic := img.NewDeadLetterTopic(group.name, group.ops)
	if topic == "" || a.may(c, acl.Write, acl.Topic, topic) {
		return nil
	}
	return failf(kerr.TopicAuthorizationFailed, "%s needs the operation Write on the topic %s",
		groupconfig.DeadLetterTopic, topic)
}

// checkGroupOp checks one operation. It replaces an append or a subtract by an operation that sets the resulting list.
func checkGroupOp(node *groupconfig.Node, own map[string]string, op *metadata.ConfigAlterOp) error {
	s := groupconfig.Find(op.Name)
	switch {
	case op.Op == metadata.OpDelete:
		return nil // also if there is no such setting, as in Kafka
	case op.Value == nil:
		return failf(kerr.InvalidRequest, "%s has no value", op.Name)
	case s == nil:
		return failf(kerr.InvalidConfig, "%v", groupconfig.Unknown(op.Name))
	case op.Op == metadata.OpSet:
	case op.Op != metadata.OpAppend && op.Op != metadata.OpSubtract:
		return failf(kerr.InvalidRequest, "there is no operation %d", op.Op)
	case s.Type != kmsg.ConfigTypeList:
		return failf(kerr.InvalidConfig, "%s is not a list", op.Name)
	default:
		list := changedList(node.Value(s, own), *op.Value, op.Op == metadata.OpAppend)
		op.Op, op.Value = metadata.OpSet, &list
	}
	value, err := node.Normalize(s, *op.Value)
	if err != nil {
		return failf(kerr.InvalidConfig, "%v", err)
	}
	if s.Name == groupconfig.DeadLetterTopic && value != "" {
		if err := metadata.CheckTopicName(value); err != nil {
			return failf(kerr.InvalidConfig, "%s: %v", s.Name, err)
		}
	}
	op.Value = &value
	return nil
}
