package group

import (
	"cmp"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/coordinator/group/events"
	"chronik/internal/coordinator/group/nextgen"
)

// This file finds the reasons of rebalances and of shutdowns, for the log and for package events.

func because(reason string) api.GroupEvent { return api.GroupEvent{Reason: reason} }

// because returns an event that the member has caused.
func (m *member) because(reason, clientReason string) api.GroupEvent {
	return api.GroupEvent{
		Reason: reason, Member: m.id, ClientID: m.clientID, Host: m.clientHost, ClientReason: clientReason,
	}
}

// reasonOf returns the reason in a request (KIP-800).
func reasonOf(text *string) string {
	if text == nil {
		return ""
	}
	return events.Text(*text)
}

// logAttrs returns the attributes for the log line of an event.
func logAttrs(group string, e api.GroupEvent) []any {
	e = events.Printable(e)
	attrs := []any{"group", events.Text(group)}
	if e.Member != "" {
		attrs = append(attrs, "member", e.Member, "client_id", e.ClientID, "host", e.Host)
	}
	if e.ClientReason != "" {
		attrs = append(attrs, "client_reason", e.ClientReason)
	}
	return attrs
}

// noteRebalance notes the beginning of the rebalance that ends a generation or a group epoch.
func (c *leadership) noteRebalance(group string, generation int32, e api.GroupEvent) {
	e.Time, e.Generation = c.wall().UTC(), generation+1
	c.events.AddRebalance(group, e)
	c.log.Info("preparing rebalance", append(logAttrs(group, e), "generation", generation, "reason", e.Reason)...)
}

// noteChange notes the events of a Change that was applied. Its requests are not answered yet.
func (g *nextGenGroup) noteChange(c *nextgen.Change) {
	if c.Epoch > g.before.Epoch {
		g.c.noteRebalance(g.id, g.before.Epoch, g.causeOfEpoch())
	}
	asks := func(w *waiting) bool { return w.answer.Err == nil && w.Streams != nil && w.Streams.Shutdown }
	if i := slices.IndexFunc(g.sent, asks); i >= 0 && g.before.Shutdown == "" {
		e := g.because(g.sent[i], "member had a fatal error and asked the application to stop")
		e.Time, e.Generation = g.c.wall().UTC(), c.Epoch
		g.c.events.SetShutdown(g.id, e)
		g.c.log.Warn("a member asks its Streams application to shut down",
			append(logAttrs(g.id, e), "advice", finding.StreamsShutdown.Advice[0])...)
	}
	if !g.c.sm.group(g.id).hasMembers() {
		g.c.events.SetEmpty(g.id)
	}
}

// causeOfEpoch returns the first request of the applied Change that has needed a new group epoch.
func (g *nextGenGroup) causeOfEpoch() api.GroupEvent {
	for _, w := range g.sent {
		switch {
		case !w.answer.NewEpoch:
		case w.Op == nextgen.Leave:
			return g.because(w, cmp.Or(w.removal, "member left"))
		case w.Op == nextgen.Join && g.before.Member(w.Member) == nil:
			return g.because(w, "member joined")
		default:
			return g.because(w, "member changed its subscription")
		}
	}
	return because("topics or settings changed")
}

// because returns an event that a request has caused.
func (g *nextGenGroup) because(w *waiting, reason string) api.GroupEvent {
	client := w.Client
	if m := g.before.Member(w.Member); m != nil {
		client = m.Client
	}
	return api.GroupEvent{
		Reason: reason, Member: cmp.Or(w.Member, w.Instance), ClientID: client.ID, Host: client.Host,
		ClientReason: w.clientReason,
	}
}
