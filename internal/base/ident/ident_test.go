package ident

import (
	"testing"

	"chronik/internal/base/testkit"
)

func FuzzParseDirectoryID(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(NewDirectoryID().String())
	f.Add("01")
	f.Fuzz(func(t *testing.T, s string) {
		defer testkit.Bound(t, len(s))()
		id, err := ParseDirectoryID(s)
		if err != nil {
			return
		}
		if again, err := ParseDirectoryID(id.String()); err != nil || again != id {
			t.Fatalf("%q: %s, then %s, %v", s, id, again, err)
		}
	})
}
