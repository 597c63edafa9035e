package health

import (
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestSaturatedNodesAreOneNote(t *testing.T) {
	cl, answers := healthy()
	answers[0].State.Replicas.Saturation = &api.Saturation{
		Node: 1, Resource: api.ResourceDisk, Seconds: 8, Background: []string{"snapshots"},
		Applications: []api.ApplicationShare{
			{User: api.AnonymousUser, ClientID: "backfill-*", Share: 0.9}, {User: "anna", ClientID: "shop", Share: 0.1},
		},
	}
	answers[2].State.Replicas.Saturation = &api.Saturation{
		Node: 3, Resource: api.ResourceDisk, Seconds: 40, Limited: true, Background: []string{"scrub", "snapshots"},
		Applications: []api.ApplicationShare{
			{User: "anna", ClientID: "shop", Share: 0.4},
			{User: api.AnonymousUser, ClientID: "backfill-*", Share: 0.3},
			{User: "ben", ClientID: "shop", Share: 0.2},
			{User: "ben", ClientID: "fourth", Share: 0.1},
		},
	}

	h := Look(cl, answers).Health
	if !h.Healthy || !slices.Equal(kinds(h), []string{"saturated"}) || !slices.Equal(h.Problems[0].Nodes, []int32{1, 3}) {
		t.Fatalf("%+v", h)
	}
	golden(t, "note", h.Problems)
}

func TestBottleneckText(t *testing.T) {
	for _, resources := range []string{
		"cpu",
		"unknown",
		"of_a_later_release",
		"disk cpu disk",
		"replication unknown",
	} {
		var all []api.Saturation
		for i, resource := range strings.Fields(resources) {
			all = append(all, api.Saturation{Node: int32(i + 1), Resource: resource})
		}
		testkit.Golden(t, resources, SaturationText(all...))
	}
}

func TestSaturationTextQuotesClients(t *testing.T) {
	got := SaturationText(api.Saturation{
		Node: 1, Applications: []api.ApplicationShare{{User: "a\nb", ClientID: "\x1b[2J\u202e", Share: 1}},
	})
	if !strings.Contains(got, `"\x1b[2J\u202e"`) || !strings.Contains(got, `"a\nb"`) {
		t.Errorf("%q", got)
	}
}
