package base_test

import (
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

func FuzzParseDirectoryID(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(ident.NewDirectoryID().String())
	f.Add("01")
	f.Fuzz(func(t *testing.T, s string) {
		defer testkit.Bound(t, len(s))()
		id, err := ident.ParseDirectoryID(s)
		if err != nil {
			return
		}
		if again, err := ident.ParseDirectoryID(id.String()); err != nil || again != id {
			t.Fatalf("%q: %s, then %s, %v", s, id, again, err)
		}
	})
}
