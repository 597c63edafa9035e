package broker

import (
	"testing"

	"chronik/internal/base/testkit"
)

// FuzzAsked decodes the head of a Kafka request that a peer relays.
func FuzzAsked(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("\x00\x02{}\x00\x00\x00\x01x"))
	f.Add([]byte("\x00\x09{}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if _, frame, err := decodeAsked(b); err == nil && len(frame) > len(b)-2 {
			t.Fatal("the frame is longer than the request")
		}
	})
}
