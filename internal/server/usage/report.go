package usage

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/metric"
)

// shown bounds the hosts in a sentence, and the programs that are reported for one Kind.
const shown = 3

// Holder describes a program. Its texts come from clients, so print them with %q.
type Holder struct {
	User string
	// ID and Name are patterns. LastID and LastName are examples.
	ID, Name, LastID, LastName string
	// Hosts has the busiest first. MoreHosts is set if some are missing.
	Hosts     []netip.Addr
	MoreHosts bool
	// Held estimates its part of Kind.Use.
	Held int64
	// Mixed is set if the ids or the names have no pattern. It may then stand for several programs.
	Mixed bool
}

func (p *program) holder() Holder {
	hosts := slices.SortedFunc(maps.Keys(p.hosts), func(a, b netip.Addr) int {
		return cmp.Or(cmp.Compare(p.hosts[b].requests, p.hosts[a].requests), a.Compare(b))
	})
	hosts = slices.DeleteFunc(hosts, func(a netip.Addr) bool { return !a.IsValid() })
	starred := func(s string) string { return strings.ReplaceAll(s, anything, "*") }
	return Holder{
		User: p.user, ID: starred(p.id), Name: starred(p.name), LastID: p.lastID, LastName: p.lastName,
		Hosts: hosts, MoreHosts: p.moreHosts, Held: int64(p.held), Mixed: p.width() > 0,
	}
}

// String names the program for an operator.
func (h Holder) String() string {
	text := "client " + withExample(h.ID, h.LastID)
	if h.LastID == "" {
		text = "a client without an id"
	}
	if h.User != "" {
		text += fmt.Sprintf(" of user %q", h.User)
	}
	var hosts []string
	for _, addr := range h.Hosts[:min(len(h.Hosts), shown)] {
		hosts = append(hosts, addr.String())
	}
	if len(hosts) > 0 {
		text += " at " + strings.Join(hosts, ", ")
	}
	if h.MoreHosts || len(h.Hosts) > shown {
		text += " and other hosts"
	}
	return text
}

// Glob returns a pattern with * and ? for the names of the program. It is safe between single quotes in a shell.
func (h Holder) Glob() (pattern string, ok bool) {
	pattern = h.Name
	if pattern == "*" { // that would match the names of all others
		pattern = strings.Map(func(c rune) rune {
			if isSeparator(c) {
				return c
			}
			return '?'
		}, h.LastName)
		if strings.Trim(pattern, "?") == "" {
			return "", false
		}
	}
	unsafe := func(c rune) bool { return c < ' ' || c > '~' || c == '\'' || c == '\\' }
	return pattern, pattern != "" && !h.Mixed && !strings.ContainsFunc(pattern, unsafe)
}

func withExample(pattern, example string) string {
	if pattern == example {
		return fmt.Sprintf("%q", pattern)
	}
	return fmt.Sprintf("%q (such as %q)", pattern, example)
}

// Report is the state of one Kind.
type Report struct {
	Name            string
	Used, Limit     int64
	Slowed, Refused uint64
	Problems        []api.ClientProblem
}

// Report returns the present state.
func (c *Tracker) Report() Report {
	used, limit := c.kind.Use()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fit(used)
	r := Report{Name: c.kind.Name, Used: used, Limit: limit, Slowed: c.slowed, Refused: c.refusals}
	programs := c.sorted()
	for _, p := range programs {
		p.advance(&c.kind, time.Now())
		if problem, ok := c.flood(p, r); ok && len(r.Problems) < shown {
			r.Problems = append(r.Problems, problem)
		}
	}
	if len(r.Problems) == 0 && limit > 0 && 2*used >= limit {
		r.Problems = append(r.Problems, c.nearLimit(programs, r))
	}
	for _, p := range programs {
		if problem, ok := c.growth(p, r); ok && len(r.Problems) < shown {
			r.Problems = append(r.Problems, problem)
		}
	}
	return r
}

// growth notes a program that creates things all the time, but does not flood.
func (c *Tracker) growth(p *program, r Report) (api.ClientProblem, bool) {
	if _, floods := c.flood(p, r); floods || time.Since(p.grewAt) >= WarnFor {
		return api.ClientProblem{}, false
	}
	return c.problem(finding.ClientGrowth.Draft, p, r, c.rateText(p)), true
}

func (c *Tracker) rateText(p *program) string {
	if p.rate < 10 {
		return fmt.Sprintf("causes %.0f new %s a minute", 60*p.rate, c.kind.Noun)
	}
	return fmt.Sprintf("causes %.0f new %s a second", p.rate, c.kind.Noun)
}

// flood reports a program that floods or is refused.
func (c *Tracker) flood(p *program, r Report) (out api.ClientProblem, ok bool) {
	flood := finding.ClientFlood.RaiseIf(!c.kind.Harmless)
	switch {
	case time.Since(p.refusedAt) < WarnFor:
		return c.problem(flood, p, r, "is refused, because it has created too many "+c.kind.Noun), true
	case time.Since(p.floodedAt) < WarnFor:
		return c.problem(flood, p, r, c.rateText(p)), true
	}
	return out, false
}

// problem says what a program does.
func (c *Tracker) problem(kind finding.Draft, p *program, r Report, does string) (out api.ClientProblem) {
	h := p.holder()
	out.Subject = fmt.Sprintf("%s %q %q %q", r.Name, p.user, p.id, p.name)
	out.Problem = kind.Advise(c.kind.Advice(h)).By(&api.ProblemClient{ClientID: h.LastID, User: h.User}).
		Textf("%s %s%s", h, does, c.named(h))
	if r.Limit > 0 {
		out.Text += fmt.Sprintf("; %d%% of %s is used", 100*r.Used/r.Limit, c.kind.Setting)
	}
	return out
}

func (c *Tracker) nearLimit(programs []*program, r Report) (out api.ClientProblem) {
	percent := 100 * r.Used / r.Limit
	out.Subject = r.Name
	out.Problem = finding.ClientLimit.RaiseIf(percent >= 90 && !c.kind.Evicts).
		Textf("%s use %d%% of %s", c.kind.Noun, percent, c.kind.Setting)
	var h Holder
	// After a restart, the largest known program may have nothing to do with it.
	if len(programs) > 0 && programs[0].held > float64(r.Used)/50 {
		h = programs[0].holder()
		out.Text += fmt.Sprintf("; %s has created the most%s", h, c.named(h))
	}
	out.Advice = c.kind.Advice(h)
	return out
}

func (c *Tracker) named(h Holder) string {
	if h.LastName == "" {
		return ""
	}
	return fmt.Sprintf(", %s %s", c.kind.Named, withExample(h.Name, h.LastName))
}

// Node reports all kinds of a node. The zero value is ready.
type Node struct {
	mu      sync.Mutex
	sources []func() Report
}

// Tracker returns a new Tracker that is part of the node's health and metrics. A nil Node returns nil.
func (n *Node) Tracker(k Kind) *Tracker {
	if n == nil {
		return nil
	}
	c := NewTracker(k)
	n.Include(c.Report)
	return c
}

// Include adds a kind that is counted elsewhere.
func (n *Node) Include(source func() Report) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sources = append(n.sources, source)
}

func (n *Node) reports() (all []Report) {
	if n == nil {
		return nil
	}
	n.mu.Lock()
	sources := n.sources
	n.mu.Unlock()
	for _, source := range sources {
		all = append(all, source())
	}
	return all
}

// Problems returns the problems for 'chronik health'.
func (n *Node) Problems() (all []api.ClientProblem) {
	for _, r := range n.reports() {
		all = append(all, r.Problems...)
	}
	return all
}

// Collect writes the metrics.
func (n *Node) Collect(ch chan<- prometheus.Metric) {
	for _, r := range n.reports() {
		if r.Limit > 0 {
			metric.Gauge(ch, "chronik_broker_client_state_used{kind}", "How much this node has of something that "+
				"clients create, in the unit of its [limit](admission-control.md).", r.Used, r.Name)
			metric.Gauge(ch, "chronik_broker_client_state_limit{kind}", "The limit for something that clients create.",
				r.Limit, r.Name)
		}
		isFlood := func(p api.ClientProblem) bool { return finding.ClientFlood.Is(p.Problem) }
		floods := slices.ContainsFunc(r.Problems, isFlood)
		metric.Gauge(ch, "chronik_broker_client_flood{kind}", "1 while `chronik health` names a client that creates "+
			"too much.", metric.Bool(floods), r.Name)
		metric.Counter(ch, "chronik_broker_client_slowed_total{kind}", "Requests of clients that create too fast.",
			r.Slowed, r.Name)
		metric.Counter(ch, "chronik_broker_client_refused_total{kind}", "Requests, connections or log lines that a "+
			"limit for clients has refused.", r.Refused, r.Name)
	}
}
