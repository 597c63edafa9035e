package group

import (
	"fmt"
	"io"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/quota"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// describeHoldups names the clients that hold a group up.
func describeHoldups(w io.Writer, g *adminapi.GroupDetail) {
	for _, m := range g.Awaited {
		ui.Printf(w, "held up: %s\n", m.String())
	}
	for _, c := range g.Throttled {
		text := c.String()
		for i, q := range c.Quotas {
			text += ui.Either(i == 0, ": ", "; ") + quota.Describe(&q)
		}
		ui.Printf(w, "held up: %s\n", text)
	}
}

// describeStuck prints a line for each stuck partition.
func describeStuck(w io.Writer, g *adminapi.GroupDetail) {
	for i := range g.Partitions {
		if p := &g.Partitions[i]; p.Stuck {
			ui.Printf(w, "stuck: %s has not moved for %v; %s\n", api.PartitionName(p.Topic, p.Partition),
				time.Duration(p.StillSeconds)*time.Second, causeText(p))
		}
	}
}

func causeText(p *adminapi.Committed) string {
	text := api.CauseText(p.StuckCause, api.TransactionText(p.TransactionalID, p.ProducerID))
	mayBeRecord := p.StuckCause == api.CauseRecord || p.StuckCause == api.CauseNoMembers
	if mayBeRecord && p.Waiting != nil && p.Waiting.Offset >= 0 {
		text += fmt.Sprintf("; the next record is at offset %d", p.Waiting.Offset)
	}
	return text
}
