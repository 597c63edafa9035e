package certs

import "testing"

// TestNodeNames checks which names belong to nodes according to raft.names.
func TestNodeNames(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"*.chronik.internal", "a.chronik.internal", true},
		{"*.chronik.internal", "A.Chronik.Internal", true},
		{"*.chronik.internal", "*.chronik.internal", true},
		{"*.chronik.internal", "a.b.chronik.internal", false},
		{"*.chronik.internal", "chronik.internal", false},
		{"node-1", "node-1", true},
		{"node-1", "node-10", false},
		{"*", "anything", false},
	} {
		if got := matchName(c.pattern, c.name); got != c.want {
			t.Errorf("%q matches %q: %v", c.pattern, c.name, got)
		}
	}
}
