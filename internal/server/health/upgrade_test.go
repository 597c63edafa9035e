package health

import (
	"fmt"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestAnOldHoldIsAReminder(t *testing.T) {
	for _, days := range []int64{6, 7} {
		p := upgradeNote(&api.UpgradeHold{Release: "0.6.1", Seconds: days * 86400})[0]
		testkit.Golden(t, fmt.Sprint(days, " days"), p.Text)
		if p.Level != api.LevelNote {
			t.Errorf("after %d days: %+v", days, p)
		}
	}
}
