package observe

import (
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

// FuzzState decodes a peer's report of its replicas and transfers.
func FuzzState(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"replicas":{"node":2,"version":"0.5.0","replicas":[{"group":"orders-0","followers":[{"replica_id":7}]}],"disk":{"state":"ok"}},"transfers":[{}]}`))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		var st state
		if err := codec.UnmarshalJSON(b, &st); err != nil && len(st.Transfers) > len(b) {
			t.Fatal("more transfers than bytes")
		}
	})
}
