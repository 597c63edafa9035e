package group

import (
	"time"

	"chronik/internal/base/api"
)

// prepareRebalance starts a rebalance, or lets a new member take part in the current one.
func (g *liveGroup) prepareRebalance(why api.GroupEvent) {
	now := time.Now()
	switch g.state {
	case PreparingRebalance:
		g.maybeCompleteJoin()
		return
	case CompletingRebalance:
		for _, m := range g.members {
			g.answerSync(m, syncResult{code: errRebalance})
		}
	default:
		g.rebalanceBegan = now
	}
	g.noteRebalance(g.id, g.generation, why)
	g.initial = g.state == Empty && g.initialDelay > 0
	g.state, g.storing = PreparingRebalance, false
	g.phaseEnds = now.Add(g.rebalanceTimeout())
	at := g.phaseEnds
	if g.initial {
		at = now.Add(min(g.initialDelay, g.rebalanceTimeout()))
		g.grew = false
	}
	g.setJoinTimer(at)
	g.maybeCompleteJoin()
}

// maybeCompleteJoin ends the joining phase early if all members have joined. A consumer
// group that was empty waits for its whole delay, because more members may come.
func (g *liveGroup) maybeCompleteJoin() {
	if g.state == PreparingRebalance && g.allJoined() && (!g.initial || len(g.members) == 0) {
		g.completeJoin()
	}
}

// joinTimeout ends the joining phase, or prolongs the initial delay while members keep coming.
func (g *liveGroup) joinTimeout(now time.Time) {
	if g.initial && g.grew && now.Before(g.phaseEnds) {
		g.grew = false
		g.setJoinTimer(now.Add(min(g.initialDelay, g.phaseEnds.Sub(now))))
		return
	}
	g.completeJoin()
}

// minRejoin is the shortest time between two attempts to rebalance absent members. Without it a timeout of 0 would cost
// a core.
const minRejoin = time.Second

// completeJoin begins the next generation with the members that joined. Dynamic members
// that did not join are removed; static ones stay until their session ends.
func (g *liveGroup) completeJoin() {
	g.initial = false
	joined := 0
	for _, m := range g.inOrder() {
		switch {
		case m.join != nil:
			joined++
		case m.instance == nil:
			g.log.Info("member did not rejoin in time", "group", g.id, "member", m.id)
			g.remove(m)
		}
	}
	if joined == 0 && len(g.members) > 0 {
		g.phaseEnds = time.Now().Add(max(g.rebalanceTimeout(), minRejoin))
		g.setJoinTimer(g.phaseEnds) // only static members, all away
		return
	}
	g.generation++
	if len(g.members) == 0 {
		g.becomeEmpty()
		return
	}
	if l := g.members[g.leader]; l == nil || l.join == nil {
		for _, m := range g.inOrder() {
			if m.join != nil {
				g.leader = m.id
				break
			}
		}
	}
	g.protocol = g.chooseProtocol()
	g.state = CompletingRebalance
	now := time.Now()
	for _, m := range g.members {
		m.synced, m.isNew = false, false
		if m.join != nil {
			g.restartSession(m, now)
			g.answerJoin(m, g.joinAnswer(m, m.id == g.leader))
		}
	}
	g.phaseEnds = now.Add(g.rebalanceTimeout())
	g.setSyncTimer(g.phaseEnds)
	g.log.Info("members joined", "group", g.id, "generation", g.generation, "members", len(g.members), "protocol",
		g.protocol)
}

func (g *liveGroup) becomeEmpty() {
	g.state, g.protocol, g.leader = Empty, "", ""
	g.storeEmpty()
	g.events.SetEmpty(g.id)
	g.log.Info("group is empty", "group", g.id, "generation", g.generation)
}

// emptyRetry is the time until storeEmpty repeats a proposal that failed.
const emptyRetry = 5 * time.Second

// storeEmpty replicates that the consumer group has no members, so that its generation
// never goes back. It repeats this until it is stored or a member joins. Until then the
// stored members prevent the deletion of the consumer group and of its expired offsets.
func (g *liveGroup) storeEmpty() {
	meta := g.replicated(nil)
	meta.EmptySinceMs = g.nowMs()
	g.storingEmpty = true
	g.propose(encodePutGroup(g.nowMs(), meta), func(err error) {
		g.shard.Do(func() {
			if err == nil {
				g.storingEmpty = g.storingEmpty && g.generation != meta.Generation
				return
			}
			g.at(time.Now().Add(emptyRetry), func(time.Time) {
				if g.state == Empty && g.generation == meta.Generation {
					g.storeEmpty()
				}
			})
		})
	})
}
