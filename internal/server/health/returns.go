package health

import (
	"fmt"
	"slices"
	"strconv"

	"chronik/internal/base/api"
)

// Kinds of notes that explain why a cluster is not complete yet, or slow.
const (
	Returning  = "returning"  // a node that catches up after an absence
	Overloaded = "overloaded" // a node that does its work late
	WorkWaits  = "work_waits" // a node on which elections, wake-ups or hand-overs wait for their turn
	SpeedUp    = "speed_up"   // nodes that do not slow down the recovery of replicas for producers
)

// A node is reported as overloaded from a lateness of veryLateSeconds, and in an unhealthy cluster from lateSeconds.
const (
	lateSeconds     = 0.1
	veryLateSeconds = 1
)

// returnNotes reports the progress of the nodes that return, and adds it to their state. A node's figures may be some
// seconds old. So they count only while the node starts, has a problem with its replicas, or is missing for a majority.
func returnNotes(h *api.Health, answers []Answer) (notes []api.Problem) {
	for i, a := range answers {
		n := &h.Nodes[i]
		if a.State == nil || a.State.Replicas.Return == nil {
			continue
		}
		if votesEverywhere(h.Problems, n) {
			continue // if it backfills, that problem has the progress
		}
		n.Return = a.State.Replicas.Return
		p := api.Problem{
			Kind: Returning, Level: api.LevelNote, Nodes: []int32{n.Node},
			Text: fmt.Sprintf("node %d is catching up: %s", n.Node, ReturnText(n.Return)),
		}
		if n.Return.StalledSeconds > 0 {
			p.Advice = stalledAdvice
		} else if slices.ContainsFunc(answers, yieldsToProducers) {
			p.Advice = throttledAdvice
		}
		notes = append(notes, p)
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
	missing := func(p api.Problem) bool { return p.Kind == NoMajority && slices.Contains(p.Nodes, n.Node) }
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
	for _, a := range answers {
		if a.State != nil && a.State.Replicas.SpeedUpSeconds > 0 {
			nodes, left = append(nodes, a.State.Replicas.Node), max(left, a.State.Replicas.SpeedUpSeconds)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return []api.Problem{{
		Kind: SpeedUp, Level: api.LevelNote, Nodes: nodes,
		Text: fmt.Sprintf("on %s, the recovery of replicas is not throttled for producers for another %s",
			nodesText(nodes), Roughly(max(left, 1))),
		Advice: "'chronik cluster speed-up --cancel' ends that",
	}}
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
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		node, b := a.State.Replicas.Node, a.State.Replicas.Backlog
		if b.LateSeconds >= veryLateSeconds || (b.LateSeconds >= lateSeconds && unhealthy) {
			notes = append(notes, api.Problem{
				Kind: Overloaded, Level: api.LevelNote, Nodes: []int32{node},
				Text:   fmt.Sprintf("node %d is short of CPU: its work is %.1f s late", node, b.LateSeconds),
				Advice: "do not restart it; if this lasts, see docs/operate/runbooks.md#the-cluster-is-overloaded",
			})
		}
		if b.Waiting > 0 && unhealthy {
			notes = append(notes, api.Problem{
				Kind: WorkWaits, Level: api.LevelNote, Nodes: []int32{node},
				Text: fmt.Sprintf("on node %d, elections and wake-ups are queued: %s waiting, %s under way", node,
					thousands(b.Waiting), thousands(b.Running)),
			})
		}
	}
	return notes
}
