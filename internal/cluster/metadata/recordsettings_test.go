package metadata

import (
	"slices"
	"testing"

	"chronik/internal/cluster/topicconfig"
)

func TestAMirrorCopiesNoValidationSettings(t *testing.T) {
	m := cluster(t, 1)
	m.topic("t", 1, 1)
	for _, name := range slices.Concat(topicconfig.ValidationSettings, []string{topicconfig.DeliverAt}) {
		value := topicconfig.Find(name).Default
		settings := map[string]string{name: value}
		if copied := !m.img().Topic("t").SameSettings(settings); copied != (name == topicconfig.DeliverAt) {
			t.Errorf("a mirror copies %s: %v", name, copied)
		}
	}
}
