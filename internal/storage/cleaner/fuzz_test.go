package cleaner

import (
	"testing"

	"chronik/internal/base/testkit"
)

// FuzzReplicaDir reads names of directories.
func FuzzReplicaDir(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("orders-0.17")
	f.Add("a.b.1")
	f.Fuzz(func(t *testing.T, name string) {
		defer testkit.Bound(t, len(name))()
		if key, id, ok := splitReplicaDir(name); ok && (id == 0 || len(key) >= len(name)) {
			t.Fatalf("%q: %q, %d", name, key, id)
		}
	})
}
