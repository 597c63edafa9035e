package awsprofile

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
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
		p, _ := parse(b, []string{"default"})
		longer, err := parse([]byte(string(b)+later), []string{"default"})
		if err == nil && p["role_arn"] != longer["role_arn"] {
			t.Fatalf("%q, and with a later section %q", p, longer)
		}
	})
}

func TestSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config")
	t.Setenv("AWS_CONFIG_FILE", path)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", path+".missing")
	settings := func(text string) (Profile, error) {
		testkit.NoErr(t, os.WriteFile(path, []byte(text), 0o600))
		return Settings("a.b")
	}

	p, err := settings("\ufeff[profile a]\r\nx=1\r\n[ profile  a.b ] ; usual\r\nRole_ARN = arn:1 # old\r\nstray\r\nregion: b")
	if want := (Profile{"role_arn": "arn:1", "region": "b"}); err != nil || !maps.Equal(p, want) {
		t.Errorf("%q, %v", p, err)
	}
	_, err = settings("[profile a.b]\nrole_arn = arn:1\n[hunter2\n")
	if !errors.Is(err, errMalformed) || strings.Contains(err.Error(), "hunter2") {
		t.Error(err)
	}
}
