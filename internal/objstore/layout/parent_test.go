package layout

import (
	"testing"

	"chronik/internal/base/testkit"
)

func FuzzDecodeParent(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"cluster":"old","at":"2026-12-22T14:30:00Z","backup_at":"2026-12-22T14:29:00Z"}`))
	f.Add([]byte(`{"cluster":"../other"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if p, err := decodeParent(b); err == nil && !validCluster(p.Cluster) {
			t.Errorf("%+v", p)
		}
	})
}
