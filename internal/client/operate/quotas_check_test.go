package operate

import (
	"context"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/quota"
)

func TestReadLimits(t *testing.T) {
	read := func(q *api.Quota, produce, connections string) error {
		return ReadLimits(q, []LimitInput{
			{quota.ProducerBytes, "produce", produce}, {quota.Connections, "connections", connections},
		})
	}
	q := &api.Quota{User: "anna"}
	if err := read(q, "2MB", ""); err != nil || len(q.Limits) != 1 || q.Limits[quota.ProducerBytes] != 2e6 {
		t.Errorf("%v, %v", q.Limits, err)
	}

	for name, err := range map[string]error{
		"no client":             read(&api.Quota{}, "1MB", ""),
		"an address and a user": read(&api.Quota{User: "anna", IP: "127.0.0.1"}, "", "1"),
		"no limit":              read(&api.Quota{User: "anna"}, "", ""),
		"zero":                  read(&api.Quota{User: "anna"}, "0", ""),
		"connections of a user": read(&api.Quota{User: "anna"}, "", "1"),
		"bytes of an address":   read(&api.Quota{IP: "127.0.0.1"}, "1MB", ""),
	} {
		testkit.WantErr(t, err, api.ErrInput)
		testkit.GoldenErr(t, name, err)
	}
}

func TestUnseenClientNotes(t *testing.T) {
	found := adminapi.ClientList{Clients: []adminapi.KafkaClient{
		{ClientName: adminapi.ClientName{ClientID: "backfill"}},
		{ClientName: adminapi.ClientName{ClientID: "shop-*", Pattern: true}},
	}}
	list := func(context.Context, adminapi.ListClients) (adminapi.ClientList, error) { return found, nil }
	for id, want := range map[string]int{"backfill": 0, "backfil": 1, "shop-17": 0, "shop": 1, "*": 0} {
		if got := UnseenClientNotes(t.Context(), &api.Quota{ClientID: id}, list); len(got) != want {
			t.Errorf("%s: %q", id, got)
		}
	}

	found.Missing = []adminapi.MissingNode{{Node: 2}}
	if got := UnseenClientNotes(t.Context(), &api.Quota{ClientID: "backfil"}, list); len(got) > 0 {
		t.Errorf("an incomplete list: %q", got)
	}
}
