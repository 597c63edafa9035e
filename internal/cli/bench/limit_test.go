//go:build integration

package bench

import (
	"bytes"
	"encoding/json"
	"testing"
)

// TestParts runs each part for a short time and reads its JSON the way newLimit does.
func TestParts(t *testing.T) {
	var r limitResult
	for _, p := range partNames() {
		var out bytes.Buffer
		c := newLimitProcess()
		c.SetOut(&out)
		c.SetArgs([]string{"--part", p, "--dir", t.TempDir(), "--milliseconds", "10", "--bytes", "4096"})
		if err := c.ExecuteContext(t.Context()); err != nil {
			t.Fatalf("%s: %v", p, err)
		}
		if err := json.Unmarshal(out.Bytes(), &r); err != nil {
			t.Fatalf("%s: %v: %s", p, err, out.String())
		}
	}
	if r.Single == nil || r.Single.BytesPerSecond <= 0 {
		t.Errorf("the single write: %+v", r.Single)
	}
	if min(r.BytesPerSecond, r.LoopbackTCP, r.CRC32C, r.MemoryCopy) <= 0 {
		t.Errorf("%+v", r)
	}
}
