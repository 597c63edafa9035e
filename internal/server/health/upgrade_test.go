package health

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
)

func TestAnOldHoldIsAReminder(t *testing.T) {
	for days, reminds := range map[int64]bool{6: false, 7: true} {
		p := upgradeNote(&api.UpgradeHold{Release: "0.6.1", Seconds: days * 86400})[0]
		if p.Level != api.LevelNote || strings.Contains(p.Text, "not been finalized for 7 days") != reminds {
			t.Errorf("after %d days: %+v", days, p)
		}
	}
}
