package rollback

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
)

// This file has the changes of a topic's rollback in the metadata, and their conditions.

const (
	// keepByDefault is the duration of a rollback that a revert has begun. It counts if the revert gives up.
	keepByDefault = 7 * 24 * time.Hour
	// nearEnd is the lag below which a revert stops the writes.
	nearEnd = 3 * time.Second
)

// KeepUntil begins the rollback of a topic that has cut over, or gives it a new end.
func KeepUntil(c *metadata.Mirroring, until time.Time) {
	if c.Step() == "" {
		c.Back.Step, c.Back.Open = metadata.Copying, true
	}
	c.Back.Until = until.UnixMilli()
}

// BeginRevert begins the revert of a topic, or gives it a new timeout.
func BeginRevert(c *metadata.Mirroring, now time.Time, timeout time.Duration) {
	if c.Step() == "" {
		KeepUntil(c, now.Add(keepByDefault))
	}
	if c.Step() == metadata.Copying {
		c.Back.Step, c.Back.Failure = metadata.CatchingUp, ""
	}
	c.Back.RevertUntil = now.Add(timeout).UnixMilli()
}

// cancelRevert lets the topic take writes again.
func cancelRevert(c *metadata.Mirroring, why string) {
	c.Back.Step, c.Back.RevertUntil, c.Back.Failure = metadata.Copying, 0, why
}

// TxnAdvice follows a sentence about an open transaction.
const TxnAdvice = " ('chronik txn list' names it, and 'chronik txn abort' ends it)"

// Resume cancels a revert. With accept, it also accepts the late records that have stopped its rollback.
func Resume(topic string, accept bool, c *metadata.Mirroring, parts []api.MirrorPartition) (warnings []string) {
	accepted := make([]int64, len(parts))
	copy(accepted, c.Back.Accepted)
	for i := range parts {
		if back := parts[i].RollbackCopy; back != nil && accept {
			accepted[i] = max(accepted[i], back.LateRecords)
		}
	}
	c.Back.Accepted = accepted
	if c.Reverting() {
		cancelRevert(c, "it was cancelled")
		warnings = append(warnings, topic+": its revert is cancelled")
	}
	back := Summary(c, parts)
	if back.LateRecords > 0 {
		warnings = append(warnings, fmt.Sprintf("%s: late records that only the source has: %d", topic,
			back.LateRecords))
	}
	if back.Reason != "" {
		warnings = append(warnings, fmt.Sprintf("%s: the rollback copy stays stopped: %s", topic, back.Problem))
	}
	return warnings
}

// Summary sums up the partitions of a topic. It returns nil if the topic has never had a rollback.
func Summary(c *metadata.Mirroring, parts []api.MirrorPartition) *api.RollbackCopy {
	if c.Step() == "" {
		return nil
	}
	all := &api.RollbackCopy{Step: string(c.Step()), Until: time.UnixMilli(c.Back.Until).UTC(), Failure: c.Back.Failure}
	for i := range parts {
		p := parts[i].RollbackCopy
		if p == nil {
			continue
		}
		all.LagRecords += p.End - p.CopiedTo
		all.LagSeconds = max(all.LagSeconds, p.LagSeconds)
		all.LateRecords += p.LateRecords
		if p.Reason == link.StopLateWrite && i < len(c.Back.Accepted) && p.LateRecords <= c.Back.Accepted[i] {
			continue // it goes on in a moment
		}
		if p.Problem != "" && (all.Problem == "" || (all.Reason == "" && p.Reason != "")) {
			all.Reason, all.Problem = p.Reason, fmt.Sprintf("partition %d: %s", parts[i].Partition, p.Problem)
		}
	}
	return all
}

// RevertObstacles returns the events of the partitions for which the present step of a revert waits.
func RevertObstacles(t *metadata.Topic, leaders *link.Reports) (all []string) {
	var behind, open []string
	for _, mp := range t.Partitions {
		p, number := leaders.ByGroup[mp.RaftGroup], fmt.Sprint(mp.Partition)
		switch {
		case t.Mirroring.Step() == metadata.MovingGroups:
		case p == nil || p.RollbackCopy == nil || p.RollbackCopy.Problem != "" ||
			p.RollbackCopy.LagSeconds > nearEnd.Seconds():
			behind = append(behind, number)
		case t.Mirroring.Step() == metadata.CatchingUp && p.Checked == t.Revision(), p.Drained == t.Revision():
		case p.OpenTransaction && t.Mirroring.Step() == metadata.Draining:
			open = append(open, number)
		default:
			behind = append(behind, number)
		}
	}
	if t.Mirroring.Back.Open {
		all = append(all, "the source has not confirmed that the topic is open")
	}
	if len(behind) > 0 {
		all = append(all, "the source has not confirmed the records of these partitions: "+link.List(behind))
	}
	if len(open) > 0 {
		all = append(all, "these partitions have an open transaction: "+link.List(open)+TxnAdvice)
	}
	return all
}

// WhyImpossible returns why the records of a topic cannot be copied to the source, whatever that does; "" if they can.
func WhyImpossible(t *metadata.Topic, leaders *link.Reports) string {
	c := t.Mirroring
	gone := func(mp *metadata.Partition) bool {
		p := leaders.ByGroup[mp.RaftGroup]
		return p != nil && p.Removed
	}
	switch {
	case c.Step() == metadata.Ended:
		return cmp.Or(c.Back.Failure, endedText(c.Back.Until))
	case t.Hold != nil:
		return "it was restored, and nothing goes to the source before 'chronik cluster resume-retention'"
	case c.Step() != "" || c.Live():
		return ""
	case len(t.Partitions) > len(c.Ends):
		return "it has got partitions after its cutover"
	case slices.ContainsFunc(t.Partitions, gone):
		return "retention or compaction has removed records that were written after its cutover"
	}
	return ""
}

// expire ends the rollback of a topic whose time is over. It returns false if that must wait.
//
// The time may have passed while this cluster was lost, and all clients may work in the source. So the leaders look at
// the source's logs first. A source with late records is closed only after an operator's new request.
func expire(t *metadata.Topic, c *metadata.Mirroring, leaders *link.Reports, now int64) bool {
	parts := leaders.Partitions(t)
	notes := link.Filter([]string{LackingInSource(c, parts)}, link.NotEmpty)
	if now > c.Promotion.Until { // no operator has just asked for it
		late := false
		for _, mp := range t.Partitions {
			p := leaders.ByGroup[mp.RaftGroup]
			if p == nil || p.RollbackCopy == nil || (p.Checked == 0 && p.RollbackCopy.Problem == "") {
				return false
			}
			late = late || p.RollbackCopy.Reason == link.StopLateWrite
		}
		if late && c.Promotion.CloseSource {
			c.Promotion.CloseSource = false
			notes = append(notes, "the source stays open, because somebody else has written there")
		}
	}
	c.Back = metadata.RollbackCopy{Step: metadata.Ended, Until: now}
	if len(notes) > 0 {
		c.Back.Failure = strings.Join(slices.Insert(notes, 0, endedText(now)), "; ")
	}
	return true
}

func endedText(ms int64) string {
	return "it has ended on " + time.UnixMilli(ms).UTC().Format("2006-01-02 15:04 MST")
}

// LackingInSource names the records that a rollback has not copied; "" if these are only those of the last moment.
func LackingInSource(c *metadata.Mirroring, parts []api.MirrorPartition) string {
	back := Summary(c, parts)
	if back == nil {
		return ""
	}
	var places []string
	for i := range parts {
		if p := parts[i].RollbackCopy; p != nil && p.CopiedTo < p.End {
			places = append(places, fmt.Sprintf("partition %d from %d", parts[i].Partition, p.CopiedTo))
		}
	}
	if len(places) == 0 || (back.Problem == "" && back.LagSeconds <= nearEnd.Seconds()) {
		return ""
	}
	return fmt.Sprintf("the source lacks the last %d offsets (%s) of the rollback copy", back.LagRecords,
		link.List(places))
}
