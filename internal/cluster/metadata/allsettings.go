package metadata

import (
	"maps"
	"slices"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/topicconfig"
)

// StoresAllSettings reports whether each accepted setting of a topic is stored. Otherwise topicconfig.Setting.Stores
// leaves out some values that have no effect.
func (i *Image) StoresAllSettings() bool {
	return i.ClusterVersion.Version.Supports(feature.AllSettings)
}

// findTopicSetting returns a setting that a topic of this Image can have, or nil. Earlier releases have refused the
// droppable ones, and their entries must keep that result.
func (i *Image) findTopicSetting(name string) *topicconfig.Setting {
	if s := topicconfig.Find(name); s != nil && (!s.Droppable || i.StoresAllSettings()) {
		return s
	}
	return nil
}

// StorableSettings returns a copy of a topic's settings, without the droppable ones if this Image cannot have them.
func (i *Image) StorableSettings(settings map[string]string) map[string]string {
	kept := maps.Clone(settings)
	if !i.StoresAllSettings() {
		maps.DeleteFunc(kept, func(name, _ string) bool { return topicconfig.IsDroppable(name) })
	}
	return kept
}

// dropSettings removes the settings that the cluster version does not have. They have no effect, and an operator could
// not delete those of a mirror before a downgrade. Those in a Hold stay, because no release checks their names.
func (w *work) dropSettings() {
	for _, t := range slices.Collect(w.img.Topics()) {
		if !hasSetting(t.Configs, topicconfig.IsDroppable) {
			continue
		}
		kept := w.img.StorableSettings(t.Configs)
		if len(kept) == 0 {
			kept = nil // as after ReadImage
		}
		w.ownTopic(t).Configs = kept
	}
}
