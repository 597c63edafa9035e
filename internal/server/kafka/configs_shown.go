package kafka

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// shownConfig is one setting of a topic, a node or a group with all its values.
type shownConfig struct {
	name     string
	typ      kmsg.ConfigType
	doc      string
	readOnly bool
	// value is the value that holds. It may be lower than the one that was set.
	value string
	// values are all values of the setting. The first one holds.
	values []namedValue
}

// namedValue is a value with the name of the setting that it comes from.
type namedValue struct {
	name string
	configValue
}

// with returns the setting with v as its only value.
func (c shownConfig) with(v configValue) shownConfig {
	c.value, c.values = v.value, []namedValue{{c.name, v}}
	return c
}

// shownConfigs returns the settings of a resource that the client may see.
func (h *configRequests) shownConfigs(
	c *acl.Client, img *metadata.Image, typ kmsg.ConfigResourceType, name string,
) ([]shownConfig, error) {
	switch typ {
	case kmsg.ConfigResourceTypeTopic:
		if err := metadata.CheckTopicName(name); err != nil {
			return nil, err
		}
		t, err := findTopic(img, name, metadata.TopicID{}, false)
		if err != nil {
			return nil, err
		}
		return h.shownTopic(img, t), nil
	case kmsg.ConfigResourceTypeBroker:
		if name == "" {
			defaults := shownDynamic(img.TopicDefaults(), topicconfig.FindBroker,
				kmsg.ConfigSourceDynamicDefaultBrokerConfig)
			return append(defaults, h.shownSecurity(c)...), nil
		}
		node, err := findBroker(img, name)
		if err != nil {
			return nil, err
		}
		return h.shownNode(img, node), nil
	case kmsg.ConfigResourceTypeBrokerLogger:
		return []shownConfig{h.shownLogger()}, checkFixed(img, typ, name)
	case kmsg.ConfigResourceTypeGroupConfig:
		return shownGroup(img, name)
	case kmsg.ConfigResourceTypeClientMetrics:
		return nil, checkFixed(img, typ, name) // they have no settings
	default:
		return nil, failf(kerr.InvalidRequest, "settings of resource type %d are not served", typ)
	}
}

func findBroker(img *metadata.Image, name string) (ident.NodeID, error) {
	n, err := strconv.ParseInt(name, 10, 32)
	if err != nil || img.Broker(ident.NodeID(n)) == nil {
		return 0, failf(kerr.InvalidRequest, "there is no broker %q", name)
	}
	return ident.NodeID(n), nil
}

func (h *configRequests) shownTopic(img *metadata.Image, t *metadata.Topic) []shownConfig {
	settings := shownSettings(t.Configs)
	all := make([]shownConfig, len(settings))
	replicas, defaults := math.MaxInt32, img.TopicDefaults()
	for _, mp := range t.Partitions { // their numbers differ while the replication factor changes
		replicas = min(replicas, voters(mp))
	}
	for i, s := range settings {
		all[i] = shownConfig{name: s.Name, typ: s.Type, doc: s.Doc}
		for _, v := range h.valuesOf(s, defaults, t.Configs) {
			name := s.Name
			if v.source != kmsg.ConfigSourceDynamicTopicConfig && s.Broker != "" {
				name = s.Broker
			}
			all[i].values = append(all[i].values, namedValue{name, v})
		}
		all[i].value = shownValue(s, all[i].values[0].configValue, replicas)
	}
	if t.Mirroring.Live() {
		via := configValue{strings.Join(t.Mirroring.Via, ","), kmsg.ConfigSourceDefaultConfig} // so no tool copies it
		all = append(all, shownConfig{
			name: metadata.SourceSetting, typ: kmsg.ConfigTypeList, readOnly: true,
			doc: "The topic is a mirror. These are the ids of the clusters through which its records come.",
		}.with(via))
	}
	return all
}

// shownDynamic returns the settings that clients have given the whole cluster or a node.
func shownDynamic(
	set map[string]string, find func(name string) *topicconfig.Setting, source kmsg.ConfigSource,
) []shownConfig {
	shown := make([]shownConfig, 0, len(set))
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if s := find(name); s != nil {
			shown = append(shown, shownConfig{name: name, typ: s.Type, doc: s.Doc}.with(configValue{set[name], source}))
		}
	}
	return shown
}

// shownNode returns the settings of a node. All nodes of a cluster are assumed to have the same settings, so those of
// this node are shown for any other node. Only the ids, the rack, the limit and the data directory are its own.
func (h *configRequests) shownNode(img *metadata.Image, node ident.NodeID) []shownConfig {
	c, inForce := h.config, img.ClusterSettings()
	static := map[string]string{}
	maps.Copy(static, c.Node)
	static["auto.create.topics.enable"] = strconv.FormatBool(inForce.AutoCreateTopics)
	static["broker.id"], static["node.id"] = node.String(), node.String()
	static["default.replication.factor"] = strconv.Itoa(max(1, img.DefaultReplication(inForce.ReplicationFactor)))
	if inForce.MinReplication > 1 {
		static["cluster.min_replication_factor"] = strconv.Itoa(img.MinReplication().Of(img, ""))
	}
	static["cluster.version"] = strconv.Itoa(int(h.cluster.Features().Version()))
	static["delete.topic.enable"] = "true"
	static["num.partitions"] = strconv.Itoa(inForce.DefaultPartitions)
	static["offsets.retention.minutes"] = strconv.Itoa(int(inForce.OffsetsRetention.Minutes()))
	if c.ReplicaLimit != nil {
		static["node.max_replicas"] = strconv.Itoa(c.ReplicaLimit(node))
		static["cluster.free_replicas"] = strconv.Itoa(replicaRoom(img, c.ReplicaLimit))
	}
	if node == h.cluster.Self() && c.DataDir != "" {
		static["log.dirs"] = c.DataDir
	}
	if addr := img.Broker(node).AdminAddr; node == h.cluster.Self() && addr != "" {
		static["admin.advertised"] = addr // 'chronik advertise' can change it
	}
	if rack := img.Broker(node).Rack; rack != "" {
		static["broker.rack"] = rack
	}
	shown := make([]shownConfig, 0, len(static)+len(topicconfig.Table))
	for name, value := range static {
		v := configValue{value, kmsg.ConfigSourceStaticBrokerConfig}
		shown = append(shown, shownConfig{name: name, typ: typeOf(value), readOnly: true}.with(v))
	}
	defaults := img.TopicDefaults()
	settings := slices.Concat(topicconfig.Table, topicconfig.ClusterTable)
	for i := range settings {
		s := &settings[i]
		if s.Broker == "" {
			continue
		}
		c := shownConfig{name: s.Broker, typ: s.Type, doc: s.Doc, readOnly: true}
		for _, v := range h.valuesOf(s, defaults, nil) {
			c.values = append(c.values, namedValue{s.Broker, v})
		}
		c.value = shownValue(s, c.values[0].configValue, math.MaxInt32)
		shown = append(shown, c)
	}
	shown = append(shown, shownGroupDefaults(inForce.Groups)...)
	// Cruise Control expects that a throttle which is not set is not in the response, not even with a default.
	shown = append(shown, shownDynamic(img.NodeConfigs(node), topicconfig.FindNode,
		kmsg.ConfigSourceDynamicBrokerConfig)...)
	slices.SortFunc(shown, func(a, b shownConfig) int { return strings.Compare(a.name, b.name) })
	return shown
}

// shownLogger returns the level of the node's log, as Kafka's tools expect it of a logger. It is a setting of the node.
func (h *configRequests) shownLogger() shownConfig {
	level := strings.ToUpper(h.config.LogLevel)
	v := configValue{level, kmsg.ConfigSourceDynamicBrokerLoggerConfig}
	return shownConfig{name: "root", typ: kmsg.ConfigTypeString, readOnly: true}.with(v)
}

// typeOf guesses the type of a node's setting from its value.
func typeOf(value string) kmsg.ConfigType {
	if value == "true" || value == "false" {
		return kmsg.ConfigTypeBoolean
	}
	if _, err := strconv.ParseInt(value, 10, 32); err == nil {
		return kmsg.ConfigTypeInt
	}
	if _, err := strconv.ParseInt(value, 10, 64); err == nil {
		return kmsg.ConfigTypeLong
	}
	return kmsg.ConfigTypeString
}
