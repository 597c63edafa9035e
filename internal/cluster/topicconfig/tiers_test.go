package topicconfig

import (
	"strings"
	"testing"
)

func TestLocalRetention(t *testing.T) {
	const tiered = "remote.storage.enable=true "
	for settings, want := range map[string][2]int64{
		"local.retention.ms=5": {-1, -1},

		tiered + "local.retention.ms=5 local.retention.bytes=0":     {5, 0},
		tiered + "local.retention.ms=5 cleanup.policy=compact":      {-1, -1},
		tiered + "retention.ms=-1 local.retention.ms=5":             {5, -1},
		tiered + "retention.ms=7 retention.bytes=9":                 {-1, -1}, // the retention removes the segments
		tiered + "retention.bytes=9 local.retention.bytes=9":        {-1, -1},
		tiered + "retention.ms=7 retention.bytes=9 cleanup.policy=": {7, 9},
	} {
		own := map[string]string{}
		for s := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(s, "=")
			own[name] = value
		}
		v := Effective(nil, nil, own)
		if ms, bytes := v.LocalRetention(); [2]int64{ms, bytes} != want {
			t.Errorf("%s: %d ms and %d bytes, want %v", settings, ms, bytes, want)
		}
	}
}
