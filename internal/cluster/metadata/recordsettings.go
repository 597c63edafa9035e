package metadata

import (
	"slices"
)

// namesTopicSetting reports whether a command gives or removes a setting of topics for which is returns true.
func namesTopicSetting(c Command, is func(name string) bool) bool {
	switch c := c.(type) {
	case *CreateTopics:
		return slices.ContainsFunc(c.Topics, func(t NewTopic) bool { return hasSetting(t.Configs, is) })
	case *MirrorTopics:
		return slices.ContainsFunc(c.Topics, func(t MirroringChange) bool { return hasSetting(t.Configs, is) })
	case *AlterConfigs:
		for _, r := range c.Resources {
			if slices.ContainsFunc(r.Ops, func(op ConfigAlterOp) bool { return is(op.Name) }) {
				return true
			}
		}
	}
	return false
}

func hasSetting(settings map[string]string, is func(name string) bool) bool {
	for name := range settings {
		if is(name) {
			return true
		}
	}
	return false
}
