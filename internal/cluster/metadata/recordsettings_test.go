package metadata

import (
	"slices"
	"testing"

	"chronik/internal/cluster/topicconfig"
)

// TestRecordSettingsAreNew: older nodes refuse these settings, also with their defaults.
func TestRecordSettingsAreNew(t *testing.T) {
	m := cluster(t, 1)
	m.topic("t", 1, 1)
	for _, name := range slices.Concat(topicconfig.ValidationSettings, []string{topicconfig.DeliverAt}) {
		value := topicconfig.Find(name).Default
		for i, change := range []ConfigOp{OpSet, OpDelete} {
			ops := []ConfigAlterOp{{Name: name, Op: change, Value: &value}}
			c := &AlterConfigs{Resources: []AlterResource{{Type: ResourceTopic, Name: "t", Ops: ops}}}
			m.must(c)
			if v := m.img().version(); FeatureOf(c).Since() != 14 || v != []int{11, plainVersion}[i] {
				t.Errorf("%+v: feature %s, version %d", ops, FeatureOf(c), v)
			}
		}
		settings := map[string]string{name: value}
		for _, c := range []Command{
			&CreateTopics{Topics: []NewTopic{{Configs: settings}}},
			&MirrorTopics{Topics: []MirroringChange{{Configs: settings}}},
		} {
			if got := FeatureOf(c); got.Since() != 14 {
				t.Errorf("%T with %s needs %s", c, name, got)
			}
		}
		if copied := !m.img().Topic("t").SameSettings(settings); copied != (name == topicconfig.DeliverAt) {
			t.Errorf("a mirror copies %s: %v", name, copied)
		}
	}
}
