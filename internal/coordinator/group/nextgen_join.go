package group

import (
	"slices"
	"time"

	"chronik/internal/coordinator/group/nextgen"
)

// Kafka answers a join with the member's partitions, and applications take their first assignment to mean that they
// are ready. Here the assignor runs after the join is stored. So the coordinator holds the answer, sends the member's
// next heartbeat itself, and answers the join with the result.
//
// An answer without an assignment is no alternative: Java's consumer would send heartbeats without a pause.

const (
	// maxPlanDelay is how far further joins may postpone the target assignment for which a join waits. It is below
	// heartbeatShort, because librdkafka waits only for its last interval of heartbeats when it joins again.
	maxPlanDelay = 2 * firstQuiet
	// maxJoinHold is the time after which the next tick answers a join whose target assignment is overdue.
	maxJoinHold = 2 * time.Second
)

// heldJoin is a stored join that is not answered yet.
type heldJoin struct {
	heartbeat *waiting // its reply answers the join
	epoch     int32    // of the group after the join
	since     time.Time
}

// holdForTarget makes the answer to a join wait for a target assignment that is about to come.
func (g *nextGenGroup) holdForTarget(join *waiting) {
	reply := join.reply
	join.reply = func(now *nextgen.Group, a nextgen.Answer) {
		// The heartbeat must not follow a later request of the member.
		if a.Member == nil || len(a.Member.Assigned) > 0 || g.busy[join.Member] > 0 || !g.targetIsDue(now, now.Epoch) {
			reply(now, a)
			return
		}

		heartbeat := &waiting{connection: join.connection, Request: &nextgen.Request{
			Op: nextgen.Heartbeat, Member: join.Member, Epoch: a.Member.Epoch, Instance: join.Instance,
			Client: join.Client, RebalanceMs: -1,
		}}
		heartbeat.reply = func(now *nextgen.Group, a nextgen.Answer) {
			a.Assign = a.Member != nil
			reply(now, a)
		}
		g.held = append(g.held, heldJoin{heartbeat, now.Epoch, time.Now()})
	}
}

// targetIsDue reports whether the target assignment of an epoch is missing, although Kafka would have it. Kafka delays
// it only for the assignment interval, and for the initial delay of a Streams group.
func (g *nextGenGroup) targetIsDue(now *nextgen.Group, epoch int32) bool {
	isFirst := !g.firstJoin.IsZero() && g.kind != nextgen.Streams
	return now.AssignmentEpoch < epoch && (isFirst || !time.Now().Before(g.planAt()))
}

// resumeReadyJoins resumes the joins that have nothing to wait for any more. base may be nil.
func (g *nextGenGroup) resumeReadyJoins(base *nextgen.Group) {
	g.resumeJoins(func(j heldJoin) bool {
		isGone := base == nil || base.Member(j.heartbeat.Member) == nil
		takesLong := g.planAt().Sub(j.since) > maxPlanDelay || time.Since(j.since) >= maxJoinHold
		return isGone || takesLong || !g.targetIsDue(base, j.epoch)
	})
}

// resumeJoins queues the heartbeats of the held joins that match.
func (g *nextGenGroup) resumeJoins(matches func(heldJoin) bool) {
	g.held = slices.DeleteFunc(g.held, func(j heldJoin) bool {
		if !matches(j) {
			return false
		}
		g.enqueue(j.heartbeat)
		return true
	})
}
