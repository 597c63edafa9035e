package health

import (
	"fmt"

	"chronik/internal/base/api"
)

// UpgradeHeld is the kind of the note about the hold of an upgrade.
const UpgradeHeld = "upgrade_held"

// remindAfterDays is the age from which the note asks for the end of a hold.
const remindAfterDays = 7

// upgradeNote never gives a warning, because an operator who goes back must be able to wait for a healthy cluster.
func upgradeNote(h *api.UpgradeHold) []api.Problem {
	if h == nil {
		return nil
	}
	p := api.Problem{
		Kind: UpgradeHeld, Level: api.LevelNote, Text: "the upgrade is held at the formats of " + h.Release,
		Advice: "'chronik cluster upgrade status' says whether the nodes can be downgraded",
	}
	if days := h.Seconds / (24 * 60 * 60); days >= remindAfterDays {
		p.Text += fmt.Sprintf(", and has not been finalized for %d days", days)
		p.Advice = "features with newer formats stay off until 'chronik cluster upgrade finalize'"
	}
	return []api.Problem{p}
}
