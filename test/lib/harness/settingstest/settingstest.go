// Package settingstest has a value for each setting that clients can alter. The values follow from the tables of
// settings, so a new setting needs no change here.
package settingstest

import (
	"slices"
	"strings"

	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
)

// candidates are tried in order. The first one is above the limits that hold for batches and for replicas.
var candidates = strings.Fields("104857600 50000 15000 3000 7 1 * true false earliest key read_committed fixed")

// fixed has the values of the settings that accept any text, or that need racks or an object store.
var fixed = map[string]string{
	topicconfig.LeaderRacks: "", topicconfig.RemoteStorage: "false", groupconfig.DeadLetterTopic: "dlq.jobs",
	"message.format.version": "2.8-IV1", "message.downconversion.enable": "false",
}

// other returns a valid value of a setting. It is not the default, if that is possible.
func other(name, byDefault string, choices []string, normalize func(string) (string, error)) string {
	if value, ok := fixed[name]; ok {
		return value
	}
	for _, value := range slices.Concat(choices, candidates) {
		if _, err := normalize(value); err == nil && value != byDefault {
			return value
		}
	}
	return byDefault
}

func valuesOf(table []topicconfig.Setting) map[string]string {
	all := map[string]string{}
	for _, s := range table {
		all[s.Name] = other(s.Name, s.Default, s.Choices(), s.Normalize)
	}
	return all
}

// Topic returns all settings of a topic.
func Topic() map[string]string {
	return valuesOf(slices.Concat(topicconfig.Table, topicconfig.Retired))
}

// TopicDefaults is Topic with the default of each setting.
func TopicDefaults() map[string]string {
	all := Topic()
	for name := range all {
		all[name] = topicconfig.Find(name).Default
	}
	return all
}

// Cluster returns all settings of the whole cluster, except those of security.
func Cluster() map[string]string {
	all := valuesOf(topicconfig.ClusterTable)
	for name, value := range Topic() {
		if broker := topicconfig.Find(name).Broker; broker != "" {
			all[broker] = value
		}
	}
	return all
}

// Node returns all settings of a single node.
func Node() map[string]string { return valuesOf(topicconfig.NodeTable) }

// Group returns all settings of a group.
func Group() map[string]string {
	all := map[string]string{}
	for _, s := range groupconfig.Table {
		normalize := func(value string) (string, error) { return groupconfig.DefaultNode.Normalize(&s, value) }
		all[s.Name] = other(s.Name, s.Default, nil, normalize)
	}
	return all
}

// GroupDefaults is Group with the default of each setting.
func GroupDefaults() map[string]string {
	all := map[string]string{}
	for _, s := range groupconfig.Table {
		all[s.Name] = s.Default
	}
	return all
}
