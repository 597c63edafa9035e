package identity

import (
	"fmt"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
)

// TestWorstInputs: 1 MiB from an unknown peer or a disk takes no more than its share of memory.
func TestWorstInputs(t *testing.T) {
	hello := `{"version":1,"node":1,"store":"01000000000000000000000000000000","state":2,"seen":`
	testkit.Worst(t, map[string][]byte{
		"sightings": testkit.Fill(hello+"[", "{},", "{}]}"),
		"nulls":     testkit.Fill(hello+"[", "null,", "null]}"),
		"founders":  testkit.Fill(`{"version":1,"genesis":{"members":[`, "{},", "{}]}}"),
		"full":      testkit.Fill(hello+"[", `{"boot":1,"run":2,"lsn":3},`, "{}]}"),
		"genesis":   testkit.Fill(`{"members":[`, "{},", "{}]}"),
		"tracker":   testkit.Fill("[", "{},", "{}]"),
		"nested":    testkit.Fill(`{"x":`, "[", ""),
		"string":    testkit.Fill(`{"cluster":"`, `\u00e4`, `"}`),
	},
		func(b []byte) { _, _ = DecodeHello(b) },
		func(b []byte) { _ = codec.UnmarshalJSON(b, &Genesis{}) },
		func(b []byte) { _ = NewTracker().Decode(b) },
		func(b []byte) {
			_, _ = decode(fmt.Appendf(nil, "chronik-store 1 %08x\n%s", crc.Sum(b), b))
		},
	)
}
