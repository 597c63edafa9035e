package fence

import (
	"testing"

	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// The tests with two clusters are in package integration.

func TestWhichTokenIsForeign(t *testing.T) {
	own := metadata.Fence{Token: metadata.Token{Number: 5, ID: "A"}}
	for _, c := range []struct {
		name string
		last metadata.Token
		want bool
	}{
		{"an empty store", metadata.Token{}, false},
		{"the own one is not stored yet", metadata.Token{Number: 4, ID: "B"}, false},
		{"the own one", own.Token, false},
		{"a corrupt one of the same number", metadata.Token{Number: 5}, false},
		{"another history was first, or has overwritten it", metadata.Token{Number: 5, ID: "B"}, true},
		{"a corrupt later one", metadata.Token{Number: 6}, true},
	} {
		if got := (&comparison{own: own, Tokens: layout.Tokens{Last: c.last}}).isForeign(); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
