package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func minute(n int, orEarlier bool) api.Onset {
	return api.Onset{Time: time.Date(2027, 1, 1, 14, n, 0, 0, time.UTC), OrEarlier: orEarlier}
}

// lose lets a node report that it has no connection with another.
func (b *backfilling) lose(node, peer int32, since api.Onset) {
	own := &b.answers[node-1].State.Replicas
	own.Peers = append(own.Peers, api.Peer{Node: peer, LostSince: since})
}

func (b *backfilling) loseMajority() {
	b.kill(2)
	b.kill(3)
	b.node(1).WithoutQuorum = []api.MissingQuorum{
		{RaftGroup: "__meta", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 2}, {Node: 3}}},
		{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 2}, {Node: 3}}},
	}
}

func TestIncident(t *testing.T) {
	for _, c := range []struct {
		name   string
		since  api.Onset
		first  string
		change func(*backfilling)
	}{
		{"the last contact counts", minute(3, false), "node_down", func(b *backfilling) {
			b.kill(3)
			b.answers[2].Err = ErrNotReached
			b.lose(1, 3, minute(3, false))
			b.lose(2, 3, minute(2, false))
		}},
		{"one node has restarted since", minute(2, false), "node_down", func(b *backfilling) {
			b.kill(3)
			b.lose(1, 3, minute(9, true))
			b.lose(2, 3, minute(2, false))
		}},
		{"all nodes have restarted since", minute(7, true), "node_down", func(b *backfilling) {
			b.kill(3)
			b.lose(1, 3, minute(9, true))
			b.lose(2, 3, minute(7, true))
		}},
		{"no node knows since when", api.Onset{}, "node_down", func(b *backfilling) { b.kill(3) }},
		{"a dead leader", api.Onset{}, "no_leader", func(b *backfilling) { b.kill(1) }},
		{"a lost majority", minute(5, false), "no_majority", func(b *backfilling) {
			b.loseMajority()
			b.lose(1, 2, minute(1, false))
			b.lose(1, 3, minute(5, false))
		}},
		{"the time of only one node", api.Onset{}, "no_majority", func(b *backfilling) {
			b.loseMajority()
			b.lose(1, 2, minute(1, false))
		}},
		{"a broken link", minute(4, false), "broken_link", func(b *backfilling) {
			b.lose(1, 2, minute(4, false))
			b.lose(2, 1, minute(3, false))
		}},
		{"a full disk", minute(6, false), "disk_full", func(b *backfilling) {
			b.node(2).Disk = &api.Disk{State: api.DiskFull, Problem: "the disk is full", FullSince: minute(6, false)}
		}},
		{"a degraded node", minute(8, false), "node_sick", func(b *backfilling) {
			b.cl.Nodes[1].Degradation = &api.Degradation{
				Cause: api.DiskSlow, Text: "its disk is slow", Demoted: true, Since: minute(8, false),
			}
		}},
		{"no fault of a node", api.Onset{}, "receiving", func(b *backfilling) { b.node(3).Replicas[0].State = stateReceiving }},
	} {
		b := newIncident()
		c.change(b)
		h := &b.look().Health

		triage := Triage(h)
		got, cause := triage.Incident, triage.Causes[0]
		if first := h.Problems[cause.First].Kind; got.Since != c.since || first != c.first {
			t.Errorf("%s: %s leads, since %v; want %s, since %v", c.name, first, got.Since, c.first, c.since)
		}
		if (got.Lasting == "") != c.since.IsZero() {
			t.Errorf("%s: %+v", c.name, got)
		}

		text := fmt.Sprintf("%q, %q, %s\n", got.Text, got.Lasting, cause.Runbook)
		for _, p := range h.Problems {
			text += fmt.Sprintf("%s\n  %s\n", p.Text, strings.Join(p.AllSteps(), "\n  "))
		}
		testkit.Golden(t, c.name, text)
	}
}
