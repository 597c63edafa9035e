package kafka

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
)

// The limit in the table must be that of package partition. If they differ, one of these constants
// is negative and does not compile.
const (
	_ = uint(partition.MaxBatch - topicconfig.MaxMessageBytes)
	_ = uint(topicconfig.MaxMessageBytes - partition.MaxBatch)
)

// unknownSetting has Kafka's words, because programs look for them.
func unknownSetting(name string) error {
	return failf(kerr.InvalidConfig, "Unknown topic config name: %s", name)
}

// normalized returns a client's value in the form in which it is stored, or why it is refused.
func normalized(s *topicconfig.Setting, value string) (string, error) {
	value, err := s.Normalize(value)
	if err != nil {
		return "", failf(kerr.InvalidConfig, "%v", err)
	}
	return value, nil
}

// configValue is a value of a setting and where it comes from.
type configValue struct {
	value  string
	source kmsg.ConfigSource
}

// topicSettings has the settings of topics: their own, those that clients gave the cluster, and the cluster settings.
type topicSettings struct {
	cluster Metadata
	config  *Config
}

// valuesOf lists all values of a topic's setting. The first one holds. defaults are the settings for
// the whole cluster, topic has the topic's own.
func (ts *topicSettings) valuesOf(s *topicconfig.Setting, defaults, topic map[string]string) []configValue {
	values := make([]configValue, 0, 4)
	if v, ok := topic[s.Name]; ok {
		values = append(values, configValue{v, kmsg.ConfigSourceDynamicTopicConfig})
	}
	if v, ok := defaults[s.Broker]; ok {
		values = append(values, configValue{v, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
	}
	if v, ok := ts.cluster.Image().ClusterSettings().Topics[s.Name]; ok {
		values = append(values, configValue{v, kmsg.ConfigSourceStaticBrokerConfig})
	}
	return append(values, configValue{s.Default, kmsg.ConfigSourceDefaultConfig})
}

// shownSettings returns the settings that are described for a topic with these settings of its own.
func shownSettings(own map[string]string) []*topicconfig.Setting {
	all := make([]*topicconfig.Setting, 0, len(topicconfig.Table))
	for i := range topicconfig.Table {
		all = append(all, &topicconfig.Table[i])
	}
	for i := range topicconfig.Retired {
		if _, set := own[topicconfig.Retired[i].Name]; set {
			all = append(all, &topicconfig.Retired[i])
		}
	}
	return all
}

// shownValue returns the value that is described for a topic with so many replicas. Two limits can be set higher than
// they can be. An inherited one is described as it holds. The topic's own value is described as it was given, because
// tools such as Terraform would otherwise set it again and again.
func shownValue(s *topicconfig.Setting, v configValue, replicas int) string {
	highest := 0
	switch {
	case v.source == kmsg.ConfigSourceDynamicTopicConfig:
		return v.value
	case s.Name == "max.message.bytes":
		highest = topicconfig.MaxMessageBytes
	case s.Name == "min.insync.replicas":
		highest = max(1, replicas)
	default:
		return v.value
	}
	if n, err := strconv.Atoi(v.value); err != nil || n <= highest {
		return v.value
	}
	return strconv.Itoa(highest)
}

// settingsOf returns a topic's settings as requests use them.
func (ts *topicSettings) settingsOf(t *metadata.Topic) topicconfig.Values {
	return ts.cluster.Image().TopicSettings(t.Configs)
}
