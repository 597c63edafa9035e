package health

import (
	"fmt"
	"slices"
	"strconv"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// A node is reported as overloaded from a lateness of veryLateSeconds, and in an unhealthy cluster from lateSeconds.
const (
	lateSeconds     = 0.1
	veryLateSeconds = 1
)

// returnNotes reports the progress of the nodes that return, and adds it to their state. A node's figures may be some
// seconds old. So they count only while the node starts, has a problem with its replicas, or is missing for a majority.
func returnNotes(h *api.Health, answers []Answer) (notes []api.Problem) {
	for i, r := range reports(answers) {
		n := &h.Nodes[i]
		if r.Return == nil || votesEverywhere(h.Problems, n) {
			continue // if it backfills, that problem has the progress
		}
		n.Return = r.Return
		notes = append(notes, finding.Returning.On(n.Node).
			AdviseIf(slices.ContainsFunc(answers, yieldsToProducers), throttledAdvice).
			AdviseIf(n.Return.StalledSeconds > 0, stalledAdvice).
			Textf("node %d is catching up: %s", n.Node, ReturnText(n.Return)))
	}
	return notes
}

const (
	stalledAdvice   = "see the log of that node, and docs/operate/runbooks.md#watch-a-node-rejoin"
	throttledAdvice = "the leaders throttle it so that producers wait little; 'chronik cluster speed-up' lifts the " +
		"throttle for a while"
)

// votesEverywhere reports whether a node serves, and all its replicas vote and keep up. They may be incomplete.
func votesEverywhere(problems []api.Problem, n *api.NodeHealth) bool {
	missing := func(p api.Problem) bool { return finding.NoMajority.Is(p) && slices.Contains(p.Nodes, n.Node) }
	return n.State == api.NodeUp && caughtUp(problems, n.Node) == nil && !slices.ContainsFunc(problems, missing)
}

// yieldsToProducers is false as soon as a node was told to speed up, although it needs a moment for that.
func yieldsToProducers(a Answer) bool {
	return a.State != nil && a.State.Replicas.YieldsToProducers && a.State.Replicas.SpeedUpSeconds == 0
}

// speedUpNote reminds the operator of 'chronik cluster speed-up', which outlasts the return that it was meant for.
func speedUpNote(answers []Answer) []api.Problem {
	var nodes []int32
	var left float64
	for _, r := range reports(answers) {
		if r.SpeedUpSeconds > 0 {
			nodes, left = append(nodes, r.Node), max(left, r.SpeedUpSeconds)
		}
	}
	return ifAny(finding.SpeedUp.On(nodes...).Textf(
		"on %s, the recovery of replicas is not throttled for producers for another %s",
		nodesText(nodes), Roughly(max(left, 1))))
}

// ReturnText describes a return: "12,400 of 20,000 replicas, 3.1 of 10.0 GB, about 40 s left".
func ReturnText(r *api.Return) string {
	text := fmt.Sprintf("%s of %s replicas", thousands(r.ReplicasDone), thousands(r.ReplicasTotal))
	switch done, total := float64(r.BytesDone), float64(r.BytesTotal); {
	case total >= 1e9:
		text += fmt.Sprintf(", %.1f of %.1f GB", done/1e9, total/1e9)
	case total >= 1e6:
		text += fmt.Sprintf(", %.0f of %.0f MB", done/1e6, total/1e6)
	}
	return text + ", " + timeLeftText(r)
}

// timeLeftText describes the estimate of a return. r may be nil.
func timeLeftText(r *api.Return) string {
	switch {
	case r == nil:
	case r.StalledSeconds > 0:
		return "no progress for " + Roughly(r.StalledSeconds)
	case r.SecondsLeft > 0:
		return "about " + Roughly(max(r.SecondsLeft, 1)) + " left"
	}
	return "the time left is not known yet"
}

// thousands writes a number that is not negative with commas.
func thousands(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}

// backlogNotes reports the nodes that are late, or on which work waits. These are notes, because a busy cluster may
// serve all its clients. Waiting work is usual for a moment, so it appears only to explain a problem.
func backlogNotes(problems []api.Problem, answers []Answer) (notes []api.Problem) {
	unhealthy := slices.ContainsFunc(problems, func(p api.Problem) bool { return p.Level != api.LevelNote })
	for _, r := range reports(answers) {
		b := r.Backlog
		if b.LateSeconds >= veryLateSeconds || (b.LateSeconds >= lateSeconds && unhealthy) {
			notes = append(notes, finding.Overloaded.On(r.Node).
				Textf("node %d is short of CPU: its work is %.1f s late", r.Node, b.LateSeconds))
		}
		if b.Waiting > 0 && unhealthy {
			notes = append(notes, finding.WorkWaits.On(r.Node).Textf(
				"on node %d, elections and wake-ups are queued: %s waiting, %s under way",
				r.Node, thousands(b.Waiting), thousands(b.Running)))
		}
	}
	return notes
}
