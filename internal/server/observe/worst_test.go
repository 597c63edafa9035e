package observe

import (
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

// TestWorstInputs: a peer's answer cannot take much memory.
func TestWorstInputs(t *testing.T) {
	inputs := map[string][]byte{}
	for _, element := range []string{`{},`, `{         },`, `{                             },`} {
		inputs["replicas of "+element] = testkit.Fill(`{"replicas":{"replicas":[`, element, `{}]}}`)
		inputs["transfers of "+element] = testkit.Fill(`{"transfers":[`, element, `{}]}`)
	}
	testkit.Worst(t, inputs, func(b []byte) { _ = codec.UnmarshalJSON(b, &state{}) })
}
