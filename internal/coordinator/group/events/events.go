// Package events remembers why the groups of a node have rebalanced or shut down. It is only in memory, so a new
// coordinator knows nothing of the time before it.
//
// The number of groups has a bound. Empty groups are forgotten first, so that short-lived groups do not displace those
// that run.
package events

import (
	"cmp"
	"container/list"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/metric"
)

// With these limits, a History has about 6 MB, and 25 MB if all texts are long.
const (
	maxGroups     = 2000
	maxRebalances = 10
	maxText       = 255 // as in Kafka's clients
)

// History has the events of the groups of all coordinators of a node. Its zero value is empty.
type History struct {
	mu     sync.Mutex
	groups map[string]*group // by label
	// Each group is in one of these lists. The first one has had no event for the longest time.
	running, empty list.List
	total          uint64
}

type group struct {
	label string
	// events has immutable values.
	events     api.GroupEvents
	rebalances uint64
	in         *list.List
	element    *list.Element
}

func (g *group) moveTo(l *list.List) {
	if g.in != nil {
		g.in.Remove(g.element)
	}
	g.in = l
	g.element = l.PushBack(g)
}

// Text returns a client's text as a short line without control characters.
func Text(text string) string {
	if len(text) > maxText {
		text = text[:maxText] + "…"
	}
	return strings.Map(func(r rune) rune {
		if !strconv.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
}

// Printable applies Text to all texts of an event.
func Printable(e api.GroupEvent) api.GroupEvent {
	for _, text := range []*string{&e.Reason, &e.Member, &e.ClientID, &e.Host, &e.ClientReason} {
		*text = Text(*text)
	}
	return e
}

// touch returns a group that has an event, and makes room for a new one.
func (h *History) touch(id string) *group {
	label := metric.Name(id)
	if h.groups == nil {
		h.groups = map[string]*group{}
	}
	if h.groups[label] == nil {
		if len(h.groups) == maxGroups {
			oldest := cmp.Or(h.empty.Front(), h.running.Front())
			h.remove(oldest.Value.(*group))
		}
		h.groups[label] = &group{label: label}
	}
	g := h.groups[label]
	g.moveTo(&h.running)
	return g
}

func (h *History) remove(g *group) {
	g.in.Remove(g.element)
	delete(h.groups, g.label)
}

// AddRebalance counts a rebalance, and keeps its reason.
func (h *History) AddRebalance(id string, e api.GroupEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.touch(id)
	h.total++
	g.rebalances++
	kept := g.events.Rebalances[:min(len(g.events.Rebalances), maxRebalances-1)]
	g.events.Rebalances = slices.Concat([]api.GroupEvent{Printable(e)}, kept)
}

// SetShutdown keeps a request to stop a Streams application.
func (h *History) SetShutdown(id string, e api.GroupEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.touch(id).events.Shutdown = new(Printable(e))
}

// SetEmpty notes that a group has no members any more.
func (h *History) SetEmpty(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if g := h.groups[metric.Name(id)]; g != nil {
		g.moveTo(&h.empty)
	}
}

// Forget removes a group that was deleted or has expired.
func (h *History) Forget(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if g := h.groups[metric.Name(id)]; g != nil {
		h.remove(g)
	}
}

// Of returns the events of a group. The caller must not change them.
func (h *History) Of(id string) api.GroupEvents {
	h.mu.Lock()
	defer h.mu.Unlock()
	if g := h.groups[metric.Name(id)]; g != nil {
		return g.events
	}
	return api.GroupEvents{}
}

// Collect writes the numbers of rebalances.
func (h *History) Collect(ch chan<- prometheus.Metric) {
	h.mu.Lock()
	total, counts := h.total, make(map[string]uint64, len(h.groups))
	for label, g := range h.groups {
		counts[label] = g.rebalances
	}
	h.mu.Unlock()
	metric.Counter(ch, "chronik_group_all_rebalances_total", "Rebalances of all groups that this node has coordinated.",
		total)
	for label, n := range counts {
		metric.Counter(ch, "chronik_group_rebalances_total{group}",
			"Rebalances of a group while this node coordinated it. Each new generation or group epoch counts. "+
				"A node keeps the 2000 groups with the latest rebalances, and prefers those with members.", n, label)
	}
}
