package metadata

import (
	"bytes"
	"strings"
	"testing"
)

func TestRollbackCopyIsStoredAndEndsAtARestore(t *testing.T) {
	m := cluster(t, 3)
	m.must(&PutMirror{Mirror{Name: "old", From: []string{"kafka1:9092"}, Cluster: "source", Topics: []string{"*"}}})
	if err := m.mirrored("orders", 0); err != nil {
		t.Fatal(err)
	}
	change := m.change("orders", Promoted)
	c := &change.Topics[0].Mirroring
	c.Promotion.KeepMs, c.Back = 1, RollbackCopy{Draining, 2, true, []int64{3}, 4, "a failure", []int64{5}}
	m.must(change)
	var encoded bytes.Buffer
	if _, err := m.img().WriteTo(&encoded); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"keep_ms":1}`,
		`"way_back":{"step":"draining","until":2,"open":true,"accepted":[3],"revert_until":4,"failure":"a failure",` +
			`"source_ends":[5]}`,
	} {
		if !strings.Contains(encoded.String(), want) {
			t.Fatalf("the Image must have %s:\n%s", want, &encoded)
		}
	}
	if got := m.img().WithHolds(RestoreInfo{From: "first"}).Topic("orders").Mirroring; got.Step() != Ended {
		t.Fatalf("a restored cluster has %+v", got.Back)
	}
}
