package group

import (
	"fmt"
	"io"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/ui"
	"chronik/internal/coordinator/group/events"
)

// describeEvents prints the recent past of a group, which may be nil.
func describeEvents(w io.Writer, l *ui.Listing, past *api.GroupEvents) error {
	if past == nil || l.AsJSON() {
		return nil
	}
	for _, r := range past.Removed {
		ui.Printf(w, "removed: %s of %s before the group read them, noticed at %s\n", ui.Counted(r.Records, "record"),
			r.Topic, r.Time.Format(time.RFC3339))
	}
	if e := past.Shutdown; e != nil {
		ui.Printf(w, "last shutdown: at %s, after a fatal error of the client %q at %s\n",
			e.Time.Format(time.RFC3339), e.ClientID, e.Host)
	}
	if len(past.Rebalances) == 0 {
		return nil
	}
	var rows [][]string
	for _, e := range past.Rebalances {
		e = events.Printable(e)
		if e.ClientReason != "" {
			e.Reason += ": " + e.ClientReason
		}
		rows = append(rows, []string{
			e.Time.Format(time.RFC3339), fmt.Sprint(e.Generation), ui.OrDash(e.ClientID), ui.OrDash(e.Host), e.Reason,
			ui.OrDash(e.Member),
		})
	}
	fmt.Fprintln(w)
	return l.Table(w, []string{"REBALANCE", "GENERATION", "CLIENT", "HOST", "REASON"}, []string{"MEMBER"}, rows)
}
