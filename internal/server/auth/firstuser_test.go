package auth

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestFirstUserFile(t *testing.T) {
	for text, want := range map[string]string{
		"admin:secret": "admin/secret", "admin:secret\n": "admin/secret", " admin :a:b \r\n": "admin/a:b ",
		"": "", "admin": "", "admin:": "", ":secret": "", "admin:secret\nother:x\n": "",
	} {
		name, password, err := parseFirstUser("file", text)
		got := name + "/" + password
		if err != nil {
			got = ""
			if strings.Contains(err.Error(), "secret") {
				t.Errorf("the error contains the password: %v", err)
			}
		}
		if got != want {
			t.Errorf("%q: %q", text, got)
		}
	}
}

// FuzzFirstUser reads the text of the file of auth.first_user.
func FuzzFirstUser(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("admin:secret")
	f.Fuzz(func(t *testing.T, text string) {
		defer testkit.Bound(t, len(text))()
		if name, password, err := parseFirstUser("file", text); err == nil && (name == "" || password == "") {
			t.Fatalf("%q: %q, %q", text, name, password)
		}
	})
}
