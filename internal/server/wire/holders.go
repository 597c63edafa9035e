package wire

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/server/usage"
)

const leakAdvice = "stop the application, or make it close its clients; kafka.max_connections_per_ip limits each " +
	"address; if the connections are needed, raise the limit; see docs/reference/admission-control.md#connections"

func newAdmission() admission {
	return admission{
		byAddress: map[netip.Addr]int{}, byHolder: map[holder]holding{},
		growth: usage.NewTracker(usage.Kind{
			Name: "connections", Noun: "open connections", Rate: leakRate, Burst: math.Inf(1),
			Advice: func(usage.Holder) string { return leakAdvice },
		}),
	}
}

// ConnectionUsage reports the connections, and names their largest holders if there are too many.
func (s *Server) ConnectionUsage() usage.Report {
	r := s.admission.growth.Report()
	s.mu.Lock()
	a, nearlyFull := s.admission, s.nearlyFull()
	addressIsFull := time.Since(a.addressFullAt) < usage.WarnFor
	s.mu.Unlock()
	r.Used, r.Limit, r.Refused = int64(a.total), int64(s.opt.MaxConns), a.refusals
	problem := func(kind finding.Kind, warns bool, text string, only netip.Addr) api.ClientProblem {
		p := kind.RaiseIf(warns).Advise(leakAdvice).Text(text + s.largestHolders(only))
		return api.ClientProblem{Subject: "connections " + only.String(), Problem: p}
	}
	var everyone netip.Addr
	open := fmt.Sprintf("%d of %d connections are open (kafka.max_connections)", r.Used, r.Limit)
	switch {
	case nearlyFull && time.Since(a.fullAt) < usage.WarnFor:
		text := open + ", and new ones are refused"
		r.Problems = []api.ClientProblem{problem(finding.ClientFlood, true, text, everyone)}
	case nearlyFull:
		r.Problems = []api.ClientProblem{problem(finding.ClientLimit, true, open, everyone)}
	case len(r.Problems) == 0 && r.Limit > 0 && 2*r.Used >= r.Limit:
		r.Problems = []api.ClientProblem{problem(finding.ClientLimit, false, open, everyone)}
	}
	if addressIsFull {
		limit, hasOwn := s.opt.MaxConnsOf[a.fullAddress]
		isLockedOut := hasOwn && limit == 0 // by the operator
		text := fmt.Sprintf("connections from %s are refused (kafka.max_connections_per_ip)", a.fullAddress)
		r.Problems = append(r.Problems, problem(finding.ClientFlood, !isLockedOut, text, a.fullAddress))
	}
	return r
}

// largestHolders returns the end of a sentence about the connections of an address, or of all if it is not valid.
func (s *Server) largestHolders(only netip.Addr) string {
	type open struct {
		number uint64
		client usage.Client
	}
	var all []open
	s.mu.Lock()
	for c := range s.conns {
		if c.seat.admitted && (!only.IsValid() || c.seat.addr == only) {
			all = append(all, open{c.number, c.sender()})
		}
	}
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b open) int { return cmp.Compare(a.number, b.number) })
	counter := usage.NewTracker(usage.Kind{})
	for some := range slices.Chunk(all, len(all)/maxSampled+1) {
		counter.Add(some[0].client, "", int64(len(some)))
	}
	var text strings.Builder
	for i, h := range counter.Largest(3) {
		isLarge := h.Held >= int64(len(all)/10)
		if i == 0 || (isLarge && !h.Mixed) {
			fmt.Fprintf(&text, "; %s has %d", h, h.Held)
		}
	}
	return text.String()
}
