package mirror

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/mirror/source"
)

// This file names the settings in which the mirrored topics differ from the source's topics.

// changedSettings compares the planned topics with the mirrored topics in after.
func (s *survey) changedSettings(layout source.Layout, after *metadata.Image) (all []api.ChangedSetting) {
	topics := map[[3]string][]string{}
	for i := range s.create {
		t := after.Topic(s.create[i].Name)
		note := func(name, there, here string) {
			if there != here {
				key := [3]string{name, there, here}
				topics[key] = append(topics[key], t.Name)
			}
		}
		values := s.opt.settings(t.Configs)
		for name, v := range s.settings[t.Name].Values {
			note(name, v.Value, valueHere(name, v, t, &values))
		}
		note(api.ReplicationFactor, strconv.Itoa(layout.Topics[t.Name].Replicas),
			strconv.Itoa(len(t.Partitions[0].Replicas)))
	}
	for key, names := range topics {
		all = append(all, api.ChangedSetting{Name: key[0], Source: key[1], Here: key[2], Topics: names})
	}
	slices.SortFunc(all, func(a, b api.ChangedSetting) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Topics[0], b.Topics[0]))
	})
	return all
}

// valueHere returns the value that a setting of the source has in the mirrored topic t, whose values are given. It is
// empty if the setting is dropped. It is the source's value for a default of its brokers that means nothing here.
func valueHere(name string, there source.Setting, t *metadata.Topic, values *topicconfig.Values) string {
	switch name {
	case "min.insync.replicas":
		return strconv.Itoa(min(values.MinInsyncReplicas, len(t.Partitions[0].Replicas)))
	case "segment.bytes":
		return strconv.FormatInt(values.SegmentBytes, 10)
	case sizeSetting:
		return strconv.Itoa(values.MaxMessageBytes)
	case codecSetting:
		return values.Compression
	}
	stored, isStored := t.Configs[name]
	switch s := topicconfig.Find(name); {
	case s == nil && there.Own:
		return ""
	case s == nil:
		return there.Value
	case s.Unstored || slices.Contains(metadata.OwnSettings, name):
		return cmp.Or(stored, s.Default)
	default:
		if _, err := s.Normalize(there.Value); err != nil && !isStored {
			return ""
		}
		return there.Value
	}
}
