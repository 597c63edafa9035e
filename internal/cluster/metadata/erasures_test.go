package metadata

import (
	"bytes"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
)

func (m *meta) erase(t *Topic) *Erasure {
	key := Fingerprint([]byte("secret"), []byte("c-7"))
	e := (&Erasure{Secret: []byte("secret"), Keys: key[:], Topics: []ErasedTopic{
		{ID: t.ID, Name: t.Name, Partitions: []ErasedPartition{{End: 5, Epoch: 2}}},
	}}).Renewed()
	m.must(&StartErasure{Erasure: e})
	return e
}

// Rule I2.
func TestErasuresAfterAToken(t *testing.T) {
	m := cluster(t, 1)
	m.must(m.holdAt(feature.Latest))
	orders, other := m.topic("orders", 1, 1), m.topic("other", 1, 1)
	first, between, last := m.erase(orders), m.erase(other), m.erase(orders)
	stored := testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img()))))
	for token, want := range map[uint64]int{0: 2, 2: 2, first.Token: 1, between.Token: 1, last.Token: 0} {
		if got := len(stored.Erasures.After(orders.ID, 0, token)); got != want {
			t.Errorf("%d erasures follow the token %d, want %d", got, token, want)
		}
	}

	m.must(&ExpireErasures{IDs: []string{first.ID, between.ID, last.ID}})
	stored = testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img()))))
	if feature.V010.CheckDowngrade(downgraded{newWork(stored)}) == nil {
		t.Error("release 0.10 may open the rewritten partitions")
	}
}

// Rule I5.
func TestOnlyALaterCheckConfirmsAnErasure(t *testing.T) {
	m := cluster(t, 1)
	m.must(m.holdAt(feature.Latest))
	orders := m.topic("orders", 1, 1)
	id := m.erase(orders).ID
	note := func(done bool) {
		m.must(&NoteErased{At: 7, Notes: map[string][]ErasedNote{id: {{Topic: orders.ID, Done: done}}}})
	}
	confirm := func(index ident.Index, dir int, want bool) {
		t.Helper()
		m.must(&ConfirmErasures{IDs: []string{id}, Index: index, Place: PurgedNode{1, dirID(dir), 9}})
		if got := m.img().Erasures.Get(id).IsPurged(m.img()); got != want {
			t.Errorf("after a check at index %d, the erasure is purged: %t", index, got)
		}
	}

	confirm(m.index, 1, false)
	note(true)
	confirm(m.index, 2, false)
	before := m.index
	confirm(before, 1, true)

	note(false) // old records have come back
	note(true)
	confirm(before, 1, false)
	confirm(m.index, 1, true)

	e := m.img().Recovered(Recovery{Node: 1, DirectoryID: dirID(3), Index: 2}).Erasures.Get(id)
	if e.Revision > 2 || len(e.Nodes) > 0 {
		t.Errorf("a cluster that was restored to index 2 has %+v", e)
	}
}
