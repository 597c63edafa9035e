package group

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/raft/raftgroup"
)

// nextGenGroup is a next-generation group in the memory of its coordinator. It exists while the group has members, or
// requests wait. Its state is always the applied one, so nothing is rolled back.
//
//	request ──▶ nextgen.Quick ──▶ answer
//	   └──▶ queue ──nextgen.Next──▶ entry on its way ──applied──▶ answers, and the next entry
type nextGenGroup struct {
	c    *liveGroups
	id   string
	kind nextgen.Kind
	// converted is the classic group in its next-generation form, until that is stored.
	converted *nextgen.Group

	onItsWay *nextgen.Change // rule C1
	before   *nextgen.Group  // the group from which that Change was computed
	// sent are the requests of that Change, and queue has those for the next one.
	sent, queue []*waiting
	busy        map[string]int // the number of a member's requests in both
	held        []heldJoin

	sessions map[string]*session // by member id
	planner
	lastLayout lastLayout // of a Streams group
}

// waiting is a request of a member.
type waiting struct {
	*nextgen.Request
	// reply is called once, with the lock held. g is nil with an error.
	reply func(g *nextgen.Group, a nextgen.Answer)
	// connection is closed when the request's connection ends. It may be nil.
	connection <-chan struct{}
	answer     nextgen.Answer // valid once its entry is applied
	// removal is the reason why the coordinator removes the member, and clientReason that of a classic client.
	removal, clientReason string
}

// repeatAfter is the time until an entry is proposed again whose fate is unknown.
const repeatAfter = 200 * time.Millisecond

// openNextGen brings a next-generation group into memory.
func (c *liveGroups) openNextGen(id string, kind nextgen.Kind) *nextGenGroup {
	g := &nextGenGroup{c: c, id: id, kind: kind, busy: map[string]int{}, sessions: map[string]*session{}}
	c.nextGen[id] = g
	c.startTicks()
	return g
}

// lives reports whether the group is still in memory. Callbacks ask this first.
func (g *nextGenGroup) lives() bool { return g.c.nextGen[g.id] == g }

// stored returns the applied group, or nil.
func (g *nextGenGroup) stored() *nextgen.Group {
	if s := g.c.sm.group(g.id); s != nil && g.converted == nil && s.admits(g.kind) {
		return s.nextGen
	}
	return nil
}

// base returns the group from which the next Change is computed; nil if a group of another kind has the id.
func (g *nextGenGroup) base() *nextgen.Group {
	switch s := g.c.sm.group(g.id); {
	case !s.admits(g.kind):
		return nil
	case g.converted != nil:
		return g.converted
	case s != nil && s.nextGen != nil:
		return s.nextGen
	default:
		return nextgen.New(g.id, g.kind, s.generation())
	}
}

// submit answers a request at once, or puts it into the next entry. The requests of a member keep their order.
func (g *nextGenGroup) submit(w *waiting) {
	g.resumeJoins(func(j heldJoin) bool { return j.heartbeat.Member == w.Member })

	if stored := g.stored(); stored != nil && g.busy[w.Member] == 0 && g.c.leadsSurely() {
		if a, ok := nextgen.Quick(stored, g.onItsWay, w.Request); ok {
			g.answer(w, stored, a)
			return
		}
	}
	g.enqueue(w)
	g.advance()
}

func (g *nextGenGroup) enqueue(w *waiting) {
	g.queue = append(g.queue, w)
	g.busy[w.Member]++
}

// answer replies to a request. The session of its member begins again.
func (g *nextGenGroup) answer(w *waiting, now *nextgen.Group, a nextgen.Answer) {
	if s := g.sessions[w.Member]; s != nil && a.Err == nil {
		s.since, s.heard, s.connection = time.Now(), true, w.connection
	}
	w.reply(now, a)
}

// finish answers requests that have waited. With an error, that is the answer to all of them.
func (g *nextGenGroup) finish(all []*waiting, now *nextgen.Group, err *kerr.Error) {
	for _, w := range all {
		g.busy[w.Member]--
		if g.busy[w.Member] == 0 {
			delete(g.busy, w.Member)
		}
		if err != nil {
			w.answer = nextgen.Answer{Err: err}
		}
		g.answer(w, now, w.answer)
	}
}

// fail answers all requests that wait.
func (g *nextGenGroup) fail(code int16) {
	g.resumeJoins(func(heldJoin) bool { return true })
	all := slices.Concat(g.sent, g.queue)
	g.sent, g.queue = nil, nil
	g.finish(all, nil, kerr.TypedErrorForCode(code))
}

// advance proposes the next entry unless one is on its way. A group with nothing left to do leaves the memory.
func (g *nextGenGroup) advance() {
	for g.onItsWay == nil && g.lives() {
		base := g.base()
		g.resumeReadyJoins(base)

		switch {
		case base == nil:
			g.fail(errGroupNotFound)
			delete(g.c.nextGen, g.id)
		case len(g.queue) == 0 && (base.Version == 0 || len(base.Members) == 0):
			g.release()
		case len(g.queue) == 0 && base.BecomesClassic():
			g.becomeClassic(base)
		case g.plan != nil:
			g.install(base)
		default:
			g.startPlan(base)
			if len(g.queue) == 0 {
				return
			}
			g.proposeQueue(base)
		}
	}
}

// release drops the group from memory. A classic group that could not be converted goes on as it is stored.
func (g *nextGenGroup) release() {
	delete(g.c.nextGen, g.id)
	if s := g.c.sm.group(g.id); g.converted != nil && s.hasMembers() && s.meta != nil {
		g.c.groups[g.id] = restore(s.meta, &g.c.rebalancing, time.Now())
	}
}

func (g *nextGenGroup) proposeQueue(base *nextgen.Group) {
	g.sent, g.queue = g.queue, nil
	requests := make([]*nextgen.Request, len(g.sent))
	for i, w := range g.sent {
		requests[i] = w.Request
		if w.Op == nextgen.Join {
			w.Replaces, w.MaxSize = g.replaced(base, w), g.settings().maxSize
			g.noteJoin(base)
		}
	}
	c, answers := nextgen.Next(base, requests, g.c.nowMs())
	for i, w := range g.sent {
		w.answer = answers[i]
	}
	if base.Version == 0 && len(c.Put) == 0 && g.converted == nil { // all were refused, so there is no such group
		g.finishSent(nil)
		return
	}
	g.propose(base, c)
}

func (g *nextGenGroup) finishSent(now *nextgen.Group) {
	sent := g.sent
	g.sent = nil
	g.finish(sent, now, nil)
}

func (g *nextGenGroup) propose(base *nextgen.Group, c *nextgen.Change) {
	g.before = base
	g.c.version++
	c.Version, g.onItsWay = g.c.version, c
	g.send(encodeChange(g.c.nowMs(), c))
}

func (g *nextGenGroup) send(entry []byte) {
	began := time.Now()
	g.c.propose(entry, func(err error) {
		g.c.shard.Do(func() {
			if g.lives() {
				g.applied(entry, began, err)
			}
		})
	})
}

// applied takes the result of the entry on its way. If that is unknown, the entry stays on its way: it may still be
// applied. It is then proposed again, and takes effect only once.
func (g *nextGenGroup) applied(entry []byte, began time.Time, err error) {
	c, now := g.onItsWay, g.c.sm.group(g.id)
	switch conflict := errors.Is(err, nextgen.ErrConflict); {
	case err == nil || (conflict && now.version() == c.Version):
		g.c.noteConfirmed(began)
		g.converted = nil
		g.updateSessions(c)
		g.noteChange(c)
		g.finishSent(cmp.Or(g.base(), c.Group())) // rule C2. Without a base, the Change has left no member
	case conflict: // the group was deleted meanwhile, or another kind has taken its id
		g.queue, g.sent = slices.Concat(g.sent, g.queue), nil
	case errors.Is(err, raftgroup.ErrTooLarge):
		g.c.log.Warn("a change of a group is too large for an entry", "group", g.id, "bytes", len(entry))
		g.fail(errMaxSize)
	default:
		g.fail(codeOf(err))
		g.c.shard.At(time.Now().Add(repeatAfter), func(time.Time) { g.send(entry) })
		return
	}
	g.onItsWay = nil
	g.before = nil
	g.advance()
}

// Times for the target assignments of a group.
const (
	// The first target assignment waits until no member has joined for firstQuiet, and for firstWait at most. Otherwise
	// the first member would get all partitions, and give them back in waves.
	firstQuiet = 200 * time.Millisecond
	firstWait  = time.Second
)

// planner computes the target assignments of a group in the background.
type planner struct {
	planning bool
	plan     *nextgen.Plan   // waits for the entry on its way
	seen     *metadata.Image // had the topics of the last plan
	// firstJoin and lastJoin are zero unless the group waits for its first target assignment.
	firstJoin, lastJoin time.Time
	lastTarget          time.Time
	wakeAt              time.Time // of the timer for the next plan
}

func (g *nextGenGroup) noteJoin(base *nextgen.Group) {
	now := time.Now()
	if len(base.Members) == 0 {
		g.firstJoin = now
	}
	g.lastJoin = now
}

// planAt returns the earliest time for the next target assignment.
func (g *nextGenGroup) planAt() time.Time {
	if g.firstJoin.IsZero() {
		return g.lastTarget.Add(g.settings().assignment)
	}
	if g.kind == nextgen.Streams {
		if delay := g.c.cluster.Image().GroupSettings(g.id).StreamsInitialDelay; delay >= 0 {
			return g.firstJoin.Add(delay)
		}
	}
	return g.firstJoin.Add(min(g.lastJoin.Sub(g.firstJoin)+firstQuiet, firstWait))
}

// startPlan computes a target assignment if the members or the metadata have changed. The assignor runs without the
// lock.
func (g *nextGenGroup) startPlan(base *nextgen.Group) {
	if g.planning || base.Version == 0 || len(base.Members) == 0 {
		return
	}
	img := g.c.cluster.Image()
	if (base.Epoch == base.AssignmentEpoch && img == g.seen) || !g.c.cluster.Current() {
		return
	}
	if at := g.planAt(); time.Now().Before(at) {
		if !at.Equal(g.wakeAt) {
			g.wakeAt = at
			g.c.shard.At(at, func(time.Time) { g.advance() })
		}
		return
	}
	g.planning, g.seen = true, img
	g.c.shard.Go(func() {
		g.c.planTurn <- struct{}{}
		plan := nextgen.NewPlan(base, catalog{img})
		<-g.c.planTurn
		failed := g.kind == nextgen.Share && !g.c.storeBeginnings(base, img)
		g.c.shard.Do(func() {
			if failed {
				g.planning, g.seen = false, nil // the next tick tries again
				return
			}
			g.planning, g.plan = false, plan
			if plan != nil {
				g.advance()
			}
		})
	})
}

func (g *nextGenGroup) install(base *nextgen.Group) {
	plan := g.plan
	g.plan = nil
	if len(base.Members) == 0 {
		return
	}
	if c := nextgen.Install(base, plan); c != nil {
		if !c.Unready { // else the tasks follow as soon as their topics exist
			g.firstJoin, g.lastTarget = time.Time{}, time.Now()
		}
		g.c.log.Info("group has a new target assignment", "group", g.id, "epoch", c.AssignmentEpoch, "members",
			len(base.Members),
			"changed", len(c.Put))
		g.propose(base, c)
	}
}
