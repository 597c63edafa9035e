package health

import (
	"fmt"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// tells lets a node report the founders of node 1.
func (b *backfilling) tells(node int, connected bool, founders ...int32) {
	r := b.node(node)
	r.Foundings = []api.Founding{{Node: 1, Founders: founders}, {Node: 2}}
	if node != 1 {
		r.Peers = []api.Peer{{Node: 1, Connected: connected}}
	}
}

func TestWouldFound(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*backfilling)
		// alone and with2 are what the check finds for node 1, and for nodes 1 and 2.
		alone, with2 string
	}{
		"all are peers":        {func(b *backfilling) { b.tells(1, true, 1, 2, 3) }, "", ""},
		"it never founds":      {func(b *backfilling) { b.tells(1, true) }, "", ""},
		"it has grown":         {func(b *backfilling) { b.tells(1, true, 1) }, api.WouldFound, api.WouldFound},
		"two have grown":       {func(b *backfilling) { b.tells(1, true, 1, 2) }, "", api.WouldFound},
		"its peer was removed": {func(b *backfilling) { b.tells(1, true, 1, 9) }, api.WouldFound, api.WouldFound},
		"an older release":     {func(b *backfilling) { b.tells(2, true, 1) }, api.WouldFound, api.WouldFound},
		"it was corrected":     {func(b *backfilling) { b.tells(1, true); b.tells(2, true, 1) }, "", ""},
		"a peer is outdated":   {func(b *backfilling) { b.tells(2, true); b.tells(3, false, 1) }, "", ""},
		"it is down": {
			func(b *backfilling) { b.kill(1); b.tells(2, false, 1, 2, 3); b.tells(3, false, 1) },
			api.WouldFound, api.WouldFound,
		},
		"nobody knows": {func(*backfilling) {}, api.RiskUnknownPeers, api.RiskUnknownPeers},
	} {
		b := newComplete()
		c.change(b)
		finds := func(destroy bool, nodes ...int32) string {
			check := b.ask(api.StopQuestion{Nodes: nodes, Destroy: destroy})
			switch {
			case slices.ContainsFunc(check.Risks, func(r api.StopRisk) bool { return r.Kind == api.WouldFound }):
				return api.WouldFound
			case len(check.Warnings) > 0:
				return check.Warnings[0].Kind
			}
			return ""
		}
		got := []string{finds(true, 1), finds(true, 1, 2), finds(false, 1)}
		if !slices.Equal(got, []string{c.alone, c.with2, ""}) || finds(true, 1, 2, 3) == api.WouldFound {
			t.Errorf("%s: %q", name, got)
		}
		if h := b.look().Health; slices.Contains(kinds(h), api.WouldFound) != (c.alone == api.WouldFound) {
			t.Errorf("%s: %v", name, kinds(h))
		}
	}
}

func TestOtherCluster(t *testing.T) {
	atAdmin := func(b *backfilling, admin, raft string) {
		b.cl.Nodes[0].Admin, b.cl.Nodes[0].Raft = admin, raft
		b.answers[0].Err = fmt.Errorf("%w", adminapi.ErrOtherCluster)
	}
	for name, c := range map[string]struct {
		change func(*backfilling)
		want   bool
	}{
		"nobody answers":      {func(*backfilling) {}, false},
		"at its Raft address": {func(b *backfilling) { b.node(2).Peers = []api.Peer{{Node: 1, OtherCluster: true}} }, true},
		"at its admin address": {
			func(b *backfilling) { atAdmin(b, "127.0.0.1:9292", "127.0.0.1:9192") }, true,
		},
		"on the operator's machine": {func(b *backfilling) { atAdmin(b, "127.0.0.1:9292", ":9192") }, false},
	} {
		b := newComplete()
		b.kill(1)
		c.change(b)
		h := b.look().Health
		if slices.Contains(kinds(h), "other_cluster") != c.want {
			t.Errorf("%s: %v", name, kinds(h))
		}
		if c.want {
			triage := Triage(&h)
			testkit.Golden(t, name, triage.Clients.Reason+"\n"+h.Problems[triage.Causes[0].Problems[0]].Text)
		}
	}
}
