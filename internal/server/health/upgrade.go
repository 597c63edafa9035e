package health

import (
	"fmt"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// remindAfterDays is the age from which the note asks for the end of a hold.
const remindAfterDays = 7

// upgradeNote never gives a warning, because an operator who goes back must be able to wait for a healthy cluster.
func upgradeNote(h *api.UpgradeHold) []api.Problem {
	if h == nil {
		return nil
	}
	p := finding.UpgradeHeld.Text("the upgrade is held at the formats of " + h.Release)
	if days := h.Seconds / (24 * 60 * 60); days >= remindAfterDays {
		p.Text += fmt.Sprintf(", and has not been finalized for %d days", days)
		p.Advice = "features with newer formats stay off until 'chronik cluster upgrade finalize'"
	}
	return []api.Problem{p}
}
