package usage

import (
	"maps"
	"net/netip"
	"time"
)

const (
	// few is the number of requests up to which a program or a host counts as new.
	few = 10
	// maxHosts bounds the hosts that are known of a program.
	maxHosts = 32
	// A flood is reported after floodWindows busy windows in a row.
	window       = 10 * time.Second
	floodWindows = 4
	// growthRate is the number of requests a second from which a program gets a note, if it keeps it as long.
	growthRate = 1
	// One part in freeShare of a burst is not slowed at all. Each further request waits for burstPause, so that a
	// burst does not take the whole node.
	freeShare  = 20
	burstPause = 100 * time.Millisecond
	// WarnFor is how long a warning outlasts its cause.
	WarnFor = 30 * time.Second
	// MaxPause is the longest pause of a client. It is below the shortest session timeout of a group.
	MaxPause = 5 * time.Second
)

// program has the counts of one key.
type program struct {
	key
	lastID, lastName string
	hosts            map[netip.Addr]*host
	moreHosts        bool
	requests         int64
	// held estimates its part of the use.
	held float64
	// level rises by one with each request, and falls at Kind.Rate.
	level   float64
	levelAt time.Time

	// The present window began at since, and has recent requests.
	since  time.Time
	recent int
	slowed bool
	// busy is the number of busy windows in a row, and growing that of those with growthRate. rate is the requests a
	// second in the last such window.
	busy, growing int
	rate          float64

	grewAt, floodedAt, refusedAt time.Time
}

type host struct {
	requests int64
	// active: it has a request in the present window. windows is the number of such windows in a row before that.
	active  bool
	windows int
}

// count counts a request, and returns the pause that it earns.
func (p *program) count(k *Kind, from netip.Addr, now time.Time) time.Duration {
	p.advance(k, now)
	p.requests++
	p.recent++
	isNew := p.countHost(from)
	if k.Rate == 0 {
		return 0
	}
	p.level = max(p.level-k.Rate*now.Sub(p.levelAt).Seconds(), 0)
	p.level = min(p.level+1, k.Burst+k.Rate*MaxPause.Seconds())
	p.levelAt = now
	switch {
	case isNew || p.level <= k.Burst/freeShare:
		return 0
	case p.level <= k.Burst:
		return burstPause
	}
	p.slowed = true
	return time.Duration((p.level - k.Burst) / k.Rate * float64(time.Second))
}

// countHost reports whether the host is known to have made only a few requests.
func (p *program) countHost(addr netip.Addr) bool {
	h := p.hosts[addr]
	if h == nil {
		if len(p.hosts) == maxHosts {
			p.moreHosts = true
			return false
		}
		h = &host{}
		p.hosts[addr] = h
	}
	h.requests++
	h.active = true
	return h.requests <= few
}

// spares reports whether a host has had almost no part in the program. That means nothing if the hosts keep changing.
func (p *program) spares(addr netip.Addr) bool { return !p.moreHosts && p.hosts[addr].requests <= few }

// advance ends the windows that are over.
func (p *program) advance(k *Kind, now time.Time) {
	if now.Sub(p.since) >= window {
		p.endWindow(k)
	}
	if now.Sub(p.since) >= window { // one empty window stands for all
		p.endWindow(k)
		p.since = now
	}
}

func (p *program) endWindow(k *Kind) {
	p.since = p.since.Add(window)
	steady := false
	for _, h := range p.hosts {
		h.windows++
		if !h.active {
			h.windows = 0
		}
		h.active = false
		steady = steady || h.windows >= floodWindows
	}
	if len(p.hosts) == maxHosts && p.recent > 0 {
		maps.DeleteFunc(p.hosts, func(_ netip.Addr, h *host) bool { return h.windows == 0 })
	}
	rate := float64(p.recent) / window.Seconds()
	if p.slowed || (k.Rate > 0 && rate >= k.Rate) {
		p.busy++
		p.rate = rate
	} else {
		p.busy = 0
	}
	if p.busy >= floodWindows && steady {
		p.floodedAt = p.since
	}
	p.noteGrowth(rate, steady)
	p.recent, p.slowed = 0, false
}

// noteGrowth finds a program that keeps creating things below the rate of a flood.
func (p *program) noteGrowth(rate float64, steady bool) {
	if rate < growthRate {
		p.growing = 0
		return
	}
	p.growing++
	p.rate = rate
	if p.growing >= floodWindows && steady {
		p.grewAt = p.since
	}
}
