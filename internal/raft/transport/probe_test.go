package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/security/certs/certstest"
)

// A probe has the result that a restart would have, and the open connections notice nothing.
func TestProbe(t *testing.T) {
	t.Parallel()
	ca, foreign := certstest.New(t), certstest.New(t)
	with := func(required bool) func(cert, key string) *TLS {
		return func(cert, key string) *TLS { return &newGuard(t, ca, required, cert, key).TLS }
	}
	next := []*TLS{
		nil, with(true)(ca.Node(1)), with(false)(ca.Node(1)), with(true)(foreign.Node(1)), with(false)(foreign.Node(1)),
		with(true)(ca.Node(3)),
	}

	for mode, want := range map[string]string{"off": "+-+-+-", "optional": "+++-+-", "required": "-++---"} {
		a, b := newHost(1), newHost(2)
		if mode != "off" {
			a.tls, b.tls = next[1], with(mode == "required")(ca.Node(2))
		}
		pairOf(t, a, b)
		got := ""
		for _, s := range next {
			_, err := a.t.Probe(t.Context(), 2, s)
			got += map[bool]string{true: "+", false: "-"}[err == nil]
		}
		if got != want {
			t.Errorf("beside a node with %s: %s, want %s", mode, got, want)
		}
		a.awaitEvents(t, "up 2")
		b.awaitEvents(t, "up 1")
	}
}

func TestProbeOfAnOutdatedName(t *testing.T) {
	for _, variant := range []string{"nobody answers", "another node answers"} {
		synctest.Test(t, func(t *testing.T) {
			a, b, toB := newHost(1), newHost(2), newPipePort()
			ports := map[string]*pipePort{sourceOfB: toB}
			if variant == "another node answers" {
				ports[nameOfB] = other(t, newHost(3))
			}
			startAfterA(t, a, b, toB, ports)
			time.Sleep(time.Minute)

			if path, err := a.t.Probe(t.Context(), 2, nil); path != AtSource {
				t.Errorf("%s: %q, %v", variant, path, err)
			}
			if path, err := a.t.Reach(t.Context(), 2, "localhost:1"); err == nil {
				t.Errorf("%s: a closed port is reached: %q", variant, path)
			}
		})
	}
}
