package metadata

import (
	"slices"
	"testing"

	"chronik/internal/cluster/feature"
)

func TestOnlyTheFirstProposerAdvancesTheFence(t *testing.T) {
	m := cluster(t, 1)
	m.must(m.raise(true))
	m.must(&AdvanceFence{Token: Token{1, "A", "A"}})
	m.must(&AdvanceFence{Token: Token{1, "B", "B"}})
	if got := m.img().Fence.Token.ID; got != "A" {
		t.Errorf("the token is %s", got)
	}

	m.must(m.holdAt(feature.V09))
	if r := m.do(&AdvanceFence{Token: Token{1, "C", "C"}}); r.Err == nil || m.img().Fence != (Fence{}) {
		t.Errorf("release 0.9 cannot read the fence %+v", m.img().Fence)
	}
}

func TestAMoveKeepsTheOldFolderAsAncestor(t *testing.T) {
	m := cluster(t, 1)
	m.must(m.raise(true))
	m.must(&SetObjectStore{ID: "store-1"})
	first := m.img().Folder()
	m.must(&AdvanceFence{Token: Token{1, "A", "A"}, Folder: first + ".b", Branch: &Branch{From: first}})
	m.must(&AdvanceFence{After: m.img().Fence.Index, Token: Token{2, "B", "A"}})
	m.must(&ClearAncestors{}) // it was proposed before the move
	if img := m.img(); img.Folder() != first+".b" || !slices.Equal(img.Tiers.Ancestors, []string{first}) {
		t.Errorf("the folder is %s, and the ancestors are %v", img.Folder(), img.Tiers.Ancestors)
	}
	if r := m.do(m.holdAt(feature.V09)); r.Err == nil {
		t.Error("release 0.9 would write to the first folder")
	}
	if got := m.img().Recovered(Recovery{ClusterID: "new", Node: 1}); got.Folder() != "new" {
		t.Errorf("a recovered cluster has the folder %s", got.Folder())
	}
}
