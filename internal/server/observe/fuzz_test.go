package observe

import (
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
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

// FuzzBrief decodes a peer's short report of its state.
func FuzzBrief(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"state":{"replicas":{"replicas":[{"group":"orders-0"}]}},"ordinary":[7,2,30,1],"lag":[{"group":"g","lag":3}]}`))
	f.Add([]byte(`{"ordinary":[7]}`))
	partitions := map[uint64]*metadata.Partition{7: {Topic: "orders"}}
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		var got brief
		if codec.UnmarshalJSON(b, &got) == nil {
			_, _ = got.complete(partitions)
		}
	})
}
