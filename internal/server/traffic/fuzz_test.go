package traffic

import (
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

// FuzzPast decodes a peer's history.
func FuzzPast(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"first":7,"series":[[1],[1],[1],[1],[1],[1],[1],[1],[-1]]}`))
	f.Add([]byte(`{"series":[[],[1,2]]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		var p nodePast
		if codec.UnmarshalJSON(b, &p) == nil && p.check(1) == nil && len(p.Series) < len(seriesNames) {
			t.Fatal("a series is missing")
		}
	})
}
