package codec

import (
	"regexp/syntax"
	"testing"
)

func TestRegexpSize(t *testing.T) {
	for text, want := range map[string]int{"abc": 3, "[a-z0-9]": 1, "a*": 2, "(?:ab){5}": 15, "(?:a{3,}){2,10}": 70} {
		tree, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		if got := RegexpSize(tree); got != want {
			t.Errorf("%s: %d, want %d", text, got, want)
		}
	}
}
