package awsprofile

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// FuzzParse checks that a later section, which may be that of another identity, adds nothing to a profile.
func FuzzParse(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("[ default ] ; usual\r\nAWS_ACCESS_KEY_ID = a # old\nregion: b\n[other]\nsso_session=c"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		const later = "\n[later]\nrole_arn = writer\n"
		p, found := parse(string(b), []string{"default"})
		longer, _ := parse(string(b)+later, []string{"default"})
		if p["role_arn"] != longer["role_arn"] || (!found && len(p) > 0) {
			t.Fatalf("%q, and with a later section %q", p, longer)
		}
		for name, value := range p {
			if len(strings.Fields(value)) != 1 {
				t.Fatalf("%q has the value %q", name, value)
			}
		}
	})
}
