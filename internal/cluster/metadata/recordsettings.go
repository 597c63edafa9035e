package metadata

import (
	"slices"

	"chronik/internal/cluster/topicconfig"
)

// namesRecordSetting reports whether a command has a setting of feature.RecordSettings.
func namesRecordSetting(c Command) bool {
	has := topicconfig.HasRecordSetting
	switch c := c.(type) {
	case *CreateTopics:
		return slices.ContainsFunc(c.Topics, func(t NewTopic) bool { return has(t.Configs) })
	case *MirrorTopics:
		return slices.ContainsFunc(c.Topics, func(t MirroringChange) bool { return has(t.Configs) })
	case *AlterConfigs:
		for _, r := range c.Resources {
			if slices.ContainsFunc(r.Ops, func(op ConfigAlterOp) bool { return topicconfig.IsRecordSetting(op.Name) }) {
				return true
			}
		}
	}
	return false
}

func (i *Image) usesRecordSettings() bool {
	for t := range i.Topics() {
		if topicconfig.HasRecordSetting(t.Configs) {
			return true
		}
	}
	return false
}
