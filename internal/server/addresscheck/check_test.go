package addresscheck

import (
	"context"
	"testing"

	"chronik/internal/base/config"
)

func TestIsOwnName(t *testing.T) {
	c := &Checker{opt: Options{FullName: func(context.Context) string { return "pod-1.nodes.default.svc.cluster.local" }}}
	for advertised, want := range map[string]bool{
		"pod-1.nodes.default.svc:9092":               true,
		"pod-1.nodes.default.svc.cluster.local:9092": true,
		"pod-1.nodes.default.svc:9093":               false,
		"pod-1.nodes.default.sv:9092":                false,
		"pod-2.nodes.default.svc:9092":               false,
		"pod-1:9092":                                 false, // no other pod resolves it
	} {
		if got := c.isOwnName(t.Context(), config.Listener{Listen: "0.0.0.0:9092", Advertised: advertised}); got != want {
			t.Errorf("%s: %v", advertised, got)
		}
	}
}
