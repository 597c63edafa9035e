package metadata

import (
	"testing"

	"chronik/internal/base/ident"
)

// Rule P4: no id is given twice, and access does not go back.
func TestWithNewest(t *testing.T) {
	past := &Image{Index: 5, NextRaftGroup: 10, NextReplica: 20, NextProducerID: 1000, security: &Security{}}
	newest := &Image{Index: 9, NextRaftGroup: 12, NextReplica: 26, NextProducerID: 3000, Tiers: Tiers{StoreID: "s"}}
	for inStore, want := range map[ident.RaftGroupID]ident.RaftGroupID{11: 12, 14: 14} {
		got := past.WithNewest(newest, inStore)
		if got.NextRaftGroup != want || got.NextReplica != 26 || got.NextProducerID != 3000 {
			t.Errorf("counters: %+v", got)
		}
		if got.Index != 5 || got.Security() != newest.Security() || got.Tiers.StoreID != "s" {
			t.Errorf("%+v", got)
		}
	}
}

func TestGroupsOfTokensDoNotGoBack(t *testing.T) {
	past := &Image{stored: storing(3, map[string]string{"oauth.missing_groups": "none", "cluster.name": "then"})}
	newest := &Image{stored: storing(7, map[string]string{"oauth.groups": "roles", "cluster.name": "now"})}
	got := past.WithNewest(newest, 0).ClusterSettings()
	if got.GroupsClaim != "roles" || got.MissingGroups != "unknown" || got.Name != "then" {
		t.Errorf("%v", got.Named())
	}
}
