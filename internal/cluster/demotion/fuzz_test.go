package demotion

import (
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup"
)

// FuzzReport decodes a peer's report.
func FuzzReport(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"started":1,"data":{"stall":{"low":2}},"links":{"3":{"slow":{"high":4}}},"claim":9,"sickness":{}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if r, err := decodeReport(b); err == nil && r.Claim > raftgroup.Stalled {
			t.Fatalf("the claim is %d", r.Claim)
		}
	})
}
