package kafkamodel

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// defaults has Kafka's settings of topics, by flavour.
var defaults = [2]map[string]string{
	Kafka4: withCommonDefaults(map[string]string{
		"max.message.bytes": "1048588", "max.compaction.lag.ms": never, "remote.storage.enable": "false",
		"local.retention.ms": "-2", "local.retention.bytes": "-2", "compression.zstd.level": "3",
		"message.timestamp.before.max.ms": never, "message.timestamp.after.max.ms": "3600000",
	}),
	Kafka22: withCommonDefaults(map[string]string{
		"max.message.bytes": "1000012", "message.format.version": "2.2-IV1",
		"message.timestamp.difference.max.ms": never, "message.downconversion.enable": "true",
	}),
}

const never = "9223372036854775807"

func withCommonDefaults(own map[string]string) map[string]string {
	maps.Copy(own, map[string]string{
		"cleanup.policy": "delete", "compression.type": "producer", "delete.retention.ms": "86400000",
		"file.delete.delay.ms": "60000", "flush.messages": never, "flush.ms": never, "index.interval.bytes": "4096",
		"follower.replication.throttled.replicas": "", "leader.replication.throttled.replicas": "",
		"message.timestamp.type": "CreateTime", "min.cleanable.dirty.ratio": "0.5", "min.compaction.lag.ms": "0",
		"min.insync.replicas": "1", "preallocate": "false", "retention.bytes": "-1", "retention.ms": "604800000",
		"segment.bytes": "1073741824", "segment.index.bytes": "10485760", "segment.jitter.ms": "0",
		"segment.ms": "604800000", "unclean.leader.election.enable": "false",
	})
	return own
}

// setting returns the value that holds for the topic, and its source.
func (t *Topic) setting(name string) (string, kmsg.ConfigSource) {
	if value, ok := t.settings[name]; ok {
		return value, kmsg.ConfigSourceDynamicTopicConfig
	}
	if value, ok := t.c.opt.Settings[name]; ok {
		return value, kmsg.ConfigSourceStaticBrokerConfig
	}
	return defaults[t.c.opt.Flavour][name], kmsg.ConfigSourceDefaultConfig
}

func (t *Topic) number(name string) int64 {
	value, _ := t.setting(name)
	n, _ := strconv.ParseInt(value, 10, 64)
	return n
}

// resource returns a topic. The model has no settings of other resources.
func (c *conn) resource(kind kmsg.ConfigResourceType, name string) (*Topic, int16) {
	if kind != kmsg.ConfigResourceTypeTopic {
		return nil, kerr.ClusterAuthorizationFailed.Code
	}
	return c.topicOrCode(name)
}

func (c *conn) describeConfigs(req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	for _, r := range req.Resources {
		t, code := c.resource(r.ResourceType, r.ResourceName)
		a := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		a.ErrorCode = code
		if code == 0 {
			names := maps.Clone(defaults[c.opt.Flavour])
			maps.Copy(names, t.settings)
			for _, name := range sortedKeys(names) {
				value, source := t.setting(name)
				if len(r.ConfigNames) == 0 || slices.Contains(r.ConfigNames, name) {
					a.Configs = append(a.Configs,
						kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value, Source: source})
				}
			}
		}
		resp.Resources = append(resp.Resources, a)
	}
}

// alterable is resource for a change.
func (c *conn) alterable(kind kmsg.ConfigResourceType, name string) (*Topic, int16) {
	if !c.allows(OnTopic(kmsg.ACLOperationAlterConfigs, name)) {
		return nil, kerr.TopicAuthorizationFailed.Code
	}
	return c.resource(kind, name)
}

// alterConfigs replaces all settings of the topic: those that the request omits return to their defaults.
func (c *conn) alterConfigs(req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse) {
	for _, r := range req.Resources {
		t, code := c.alterable(r.ResourceType, r.ResourceName)
		settings := map[string]string{}
		for _, s := range r.Configs {
			if s.Value != nil {
				settings[s.Name] = *s.Value
			}
		}
		if code == 0 {
			code = t.replaceSettings(settings, req.ValidateOnly)
		}
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
			ErrorCode: code, ResourceType: r.ResourceType, ResourceName: r.ResourceName,
		})
	}
}

func (c *conn) incrementalAlterConfigs(
	req *kmsg.IncrementalAlterConfigsRequest, resp *kmsg.IncrementalAlterConfigsResponse,
) {
	for _, r := range req.Resources {
		t, code := c.alterable(r.ResourceType, r.ResourceName)
		if code == 0 {
			code = t.alter(r.Configs, req.ValidateOnly)
		}
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ErrorCode: code, ResourceType: r.ResourceType, ResourceName: r.ResourceName,
		})
	}
}

func (t *Topic) alter(changes []kmsg.IncrementalAlterConfigsRequestResourceConfig, dryRun bool) int16 {
	settings := maps.Clone(t.settings)
	for _, s := range changes {
		switch old, _ := t.setting(s.Name); {
		case s.Op == kmsg.IncrementalAlterConfigOpDelete:
			delete(settings, s.Name)
		case s.Value == nil:
			return kerr.InvalidRequest.Code
		case s.Op == kmsg.IncrementalAlterConfigOpSet:
			settings[s.Name] = *s.Value
		default:
			list := slices.DeleteFunc(strings.Split(old, ","), func(v string) bool { return v == "" || v == *s.Value })
			if s.Op == kmsg.IncrementalAlterConfigOpAppend {
				list = append(list, *s.Value)
			}
			settings[s.Name] = strings.Join(list, ",")
		}
	}
	return t.replaceSettings(settings, dryRun)
}

// replaceSettings refuses unknown names, and other values where the default is a whole number.
func (t *Topic) replaceSettings(settings map[string]string, dryRun bool) int16 {
	isNumber := func(s string) bool {
		_, err := strconv.ParseInt(s, 10, 64)
		return err == nil
	}
	for name, value := range settings {
		usual, known := defaults[t.c.opt.Flavour][name]
		if value != t.settings[name] && (!known || (isNumber(usual) && !isNumber(value))) {
			return kerr.InvalidConfig.Code
		}
	}
	if !dryRun {
		t.settings = settings
	}
	return 0
}
