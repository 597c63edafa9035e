package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
)

// A node whose replicas are behind watches the bytes that they lack. How these bytes travel does not matter.
//
//   - A replica counts between two samples only if both know its lack, under the same leader. So a new move is no loss,
//     and neither is a leader that does not answer.
//   - The finding needs a whole window without a gain. A single setback does not cause it.
//   - It lasts until the node lacks less than at any time in the window, so a small gain does not end it.
//   - Rounds that lose what they have gained are a finding too, from the second setback since the lowest lack.
//   - A throttle is named only if it applies to one of these replicas, and its transfers have reached it.

const (
	gainWindow = time.Minute
	// leastLack is the size below which a lack is within the error of its estimate.
	leastLack = 1 << 20
	// reachedShare is the part of its limit from which a throttle counts as reached. Transfers have pauses.
	reachedShare = 0.75
)

// YieldSetting is the name of the throttle with which transfers give way to producers.
const YieldSetting = "snapshot.yield_bytes_per_second"

// Lack is what a replica lacks of its leader's data.
type Lack struct {
	RaftGroup string
	// Term is that of the leader against which Bytes are measured, or 0.
	Term uint64
	// Bytes is an estimate, and means nothing if Unknown is set.
	Bytes   int64
	Unknown bool
}

// Throttle is a limit of one node that applies to the transfers of replicas that are behind.
type Throttle struct {
	Setting string
	Node    int32
	// BytesPerSecond is 0 for YieldSetting, which has no fixed rate. It is listed only while transfers wait for it.
	BytesPerSecond int64
	// Transferred counts the node's bytes in the direction of the limit.
	Transferred int64
}

// LackSample is the state of a node's replicas that are behind.
type LackSample struct {
	At time.Time
	// Replicas are by the ids of their groups, so one that is replaced goes on as the same.
	Replicas  map[uint64]Lack
	Throttles []Throttle
}

// GainWatch decides whether a node gains on its leaders. The zero value is ready.
type GainWatch struct {
	replicas map[uint64]Lack
	// history reaches back a little more than gainWindow.
	history []gainPoint
	// since is the start of the time without a gain. It is zero unless that is a finding.
	since  time.Time
	rounds rounds
}

// rounds has the lowest point of a catch-up, and how often the lack has begun to grow since.
type rounds struct {
	lowest   gainPoint
	setbacks int
	growing  bool
}

func (r *rounds) add(now gainPoint, growth int64) {
	if now.lost < r.lowest.lost {
		*r = rounds{lowest: now}
		return
	}
	if growth > 0 && !r.growing {
		r.setbacks++
	}
	r.growing = growth > 0
}

func (r *rounds) gainNothing(now time.Time) bool {
	return r.setbacks >= 2 && now.Sub(r.lowest.at) >= gainWindow
}

type gainPoint struct {
	at time.Time
	// lost is the growth of the lack since the first point. It falls with each gain.
	lost      int64
	throttles []Throttle
}

// Add takes the next sample of a node, and returns the finding or nil.
func (w *GainWatch) Add(node int32, s LackSample) *api.Problem {
	growth, compared := w.growthUntil(s.Replicas)
	now := gainPoint{at: s.At, throttles: s.Throttles}
	w.replicas = s.Replicas
	if !compared || totalLack(s.Replicas) < leastLack {
		w.history, w.since, w.rounds = []gainPoint{now}, time.Time{}, rounds{lowest: now}
		return nil
	}

	now.lost = w.history[len(w.history)-1].lost + growth
	isLowest := !slices.ContainsFunc(w.history, func(p gainPoint) bool { return p.lost <= now.lost })
	w.history = append(w.history, now)
	for len(w.history) > 3 && now.at.Sub(w.history[1].at) >= gainWindow {
		w.history = w.history[1:]
	}

	w.rounds.add(now, growth)
	switch {
	case isLowest && !w.since.IsZero() && !w.rounds.gainNothing(now.at):
		w.since, w.rounds = time.Time{}, rounds{lowest: now}
	case w.rounds.gainNothing(now.at):
		w.since = w.rounds.lowest.at
	case w.since.IsZero() && w.keepsLosing():
		w.since = w.history[0].at
	}
	if w.since.IsZero() {
		return nil
	}
	return w.problem(node)
}

// growthUntil returns by how much the lack has grown since the last sample. compared is false if no replica has a known
// lack in both. A replica that is no longer behind has gained all that it lacked.
func (w *GainWatch) growthUntil(replicas map[uint64]Lack) (growth int64, compared bool) {
	for id, before := range w.replicas {
		switch now, isBehind := replicas[id]; {
		case before.Unknown:
		case !isBehind:
			growth -= before.Bytes
		case !now.Unknown && now.Term == before.Term:
			growth += now.Bytes - before.Bytes
			compared = true
		}
	}
	return growth, compared
}

func totalLack(replicas map[uint64]Lack) (bytes int64) {
	for _, l := range replicas {
		if !l.Unknown {
			bytes += max(l.Bytes, 0)
		}
	}
	return bytes
}

// keepsLosing reports whether there was no gain over the window, and none in either of its last two steps.
func (w *GainWatch) keepsLosing() bool {
	h, n := w.history, len(w.history)
	if n < 3 || h[n-1].at.Sub(h[0].at) < gainWindow {
		return false
	}
	return h[n-1].lost >= max(h[0].lost, h[n-2].lost) && h[n-2].lost >= h[n-3].lost
}

// isReached reports whether a throttle of the last sample has limited its transfers.
func (w *GainWatch) isReached(t Throttle) bool {
	now, listed := w.history[len(w.history)-1].at, 0
	for _, p := range w.history {
		i := slices.IndexFunc(p.throttles, func(o Throttle) bool { return o.Setting == t.Setting && o.Node == t.Node })
		if i < 0 {
			continue
		}
		if t.BytesPerSecond > 0 {
			allowed := float64(t.BytesPerSecond) * now.Sub(p.at).Seconds()
			return allowed > 0 && float64(t.Transferred-p.throttles[i].Transferred) >= reachedShare*allowed
		}
		listed++
	}
	return 2*listed > len(w.history)
}

// groups returns the sorted names of the groups with a known lack.
func (w *GainWatch) groups() (all []string) {
	for _, l := range w.replicas {
		if !l.Unknown {
			all = append(all, l.RaftGroup)
		}
	}
	slices.Sort(all)
	return all
}

// Throttled returns a note if the transfers of the last samples have reached a fixed limit, which the operator may have
// forgotten. Otherwise it returns nil. Add must have been called.
func (w *GainWatch) Throttled(node int32) *api.Problem {
	var causes []string
	for _, t := range w.history[len(w.history)-1].throttles {
		if t.BytesPerSecond > 0 && w.isReached(t) {
			causes = append(causes, t.text())
		}
	}
	if len(causes) == 0 {
		return nil
	}
	return new(finding.Throttled.On(node).In(w.groups()...).
		Textf("the transfers to node %d are throttled by %s", node, names(causes)))
}

func (w *GainWatch) problem(node int32) *api.Problem {
	last, groups := w.history[len(w.history)-1], w.groups()
	text := fmt.Sprintf("node %d has not gained on its leaders for %s, and is about %s behind in %s: %s", node,
		Roughly(last.at.Sub(w.since).Seconds()), sizeText(totalLack(w.replicas)), countPartitions(groups),
		partitionNames(groups))

	var causes []string
	for _, t := range last.throttles {
		if w.isReached(t) {
			causes = append(causes, t.text())
		}
	}
	advice := "no throttle is known to slow the node, so check the free space and the speed of its disk, and its network"
	if len(causes) > 0 {
		text += "; its transfers are throttled by " + names(causes)
		advice = "lift the throttle, or slow down the producers"
	}
	if slices.ContainsFunc(causes, func(c string) bool { return strings.HasPrefix(c, YieldSetting) }) {
		advice = throttledAdvice
	}
	return new(finding.NotGaining.On(node).In(groups...).Advise(advice + "; see " + finding.NotGaining.Runbook).Text(text))
}

func (t Throttle) text() string {
	if t.BytesPerSecond == 0 {
		return fmt.Sprintf("%s of node %d", t.Setting, t.Node)
	}
	return fmt.Sprintf("%s of node %d (%s/s)", t.Setting, t.Node, config.Size(t.BytesPerSecond))
}
