package mirror

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
)

// This file ends a way back without a revert.

// endWayBack ends the way back of a topic whose time is over. It returns false if that must wait.
//
// The time may have passed while this cluster was lost, and all clients may work in the source. So the leaders look at
// the source's logs first. A source with late records is closed only after an operator's new request.
func endWayBack(t *metadata.Topic, c *metadata.Mirroring, leaders *reports, now int64) bool {
	parts := leaders.partitions(t)
	notes := only([]string{lackingInSource(c, parts)}, isText)
	if now > c.Promotion.Until { // no operator has just asked for it
		late := false
		for _, mp := range t.Partitions {
			p := leaders.byGroup[mp.RaftGroup]
			if p == nil || p.WayBack == nil || p.Checked == 0 && p.WayBack.Problem == "" {
				return false
			}
			late = late || p.WayBack.Reason == lateWrite
		}
		if late && c.Promotion.CloseSource {
			c.Promotion.CloseSource = false
			notes = append(notes, "the source stays open, because somebody else has written there")
		}
	}
	c.Back = metadata.WayBack{Step: metadata.Ended, Until: now}
	if len(notes) > 0 {
		c.Back.Failure = strings.Join(slices.Insert(notes, 0, endedText(now)), "; ")
	}
	return true
}

func endedText(ms int64) string {
	return "it has ended on " + time.UnixMilli(ms).UTC().Format("2006-01-02 15:04 MST")
}

// lackingInSource names the records that a way back has not copied; "" if these are only those of the last moment.
func lackingInSource(c *metadata.Mirroring, parts []api.MirrorPartition) string {
	back := wayBackOf(c, parts)
	if back == nil {
		return ""
	}
	var places []string
	for i := range parts {
		if p := parts[i].WayBack; p != nil && p.CopiedTo < p.End {
			places = append(places, fmt.Sprintf("partition %d from %d", parts[i].Partition, p.CopiedTo))
		}
	}
	if len(places) == 0 || back.Problem == "" && back.LagSeconds <= nearEnd.Seconds() {
		return ""
	}
	return fmt.Sprintf("the source lacks the last %d offsets (%s) of the way back", back.LagRecords, list(places))
}
