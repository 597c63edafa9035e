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

// topicSettings has the settings of topics: their own, those of the cluster and those of this node.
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
	if v, ok := ts.config.TopicSettings[s.Name]; ok {
		values = append(values, configValue{v, kmsg.ConfigSourceStaticBrokerConfig})
	}
	return append(values, configValue{s.Default, kmsg.ConfigSourceDefaultConfig})
}

// effective returns the value that holds in a topic with so many replicas. Two limits can be set
// higher than they can be.
func effective(s *topicconfig.Setting, value string, replicas int) string {
	highest := 0
	switch s.Name {
	case "max.message.bytes":
		highest = topicconfig.MaxMessageBytes
	case "min.insync.replicas":
		highest = max(1, replicas)
	default:
		return value
	}
	if n, err := strconv.Atoi(value); err != nil || n <= highest {
		return value
	}
	return strconv.Itoa(highest)
}

// settingsOf returns a topic's settings as requests use them.
func (ts *topicSettings) settingsOf(t *metadata.Topic) topicconfig.Values {
	return topicconfig.Effective(ts.config.TopicSettings, ts.cluster.Image().TopicDefaults(), t.Configs)
}
