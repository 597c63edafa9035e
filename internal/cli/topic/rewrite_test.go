package topic

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// The copy ends with the settings of the old topic. But the old retention would delete the restored records at once.
func TestFinalSettingsKeepAllRecords(t *testing.T) {
	old := map[string]string{"cleanup.policy": "compact", "segment.ms": "60000", "retention.ms": "1000"}

	got := maps.Clone(copySettings)
	for _, change := range finalSettings(old) {
		delete(got, change.Name)
		if change.Op == kadm.SetConfig {
			got[change.Name] = *change.Value
		}
	}

	want := map[string]string{
		"cleanup.policy": "compact", "segment.ms": "60000", "retention.ms": "-1", "retention.bytes": "-1",
	}
	if !maps.Equal(got, want) {
		t.Errorf("the copy ends with %v, want %v", got, want)
	}
}
