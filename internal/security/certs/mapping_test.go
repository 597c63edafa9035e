package certs

import (
	"fmt"
	"testing"

	"chronik/internal/base/testkit"
)

// The expected names are those of Kafka 4.4.
func TestMapping(t *testing.T) {
	const documented = `RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,DEFAULT`
	for _, tc := range []struct{ rules, name, want string }{
		{"DEFAULT", "CN=a,OU=b", "CN=a,OU=b"},
		{documented, "CN=Duke,OU=ServiceUsers,O=Org,C=US", "Duke"},
		{documented, "CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"},
		{documented, "CN=Duke,O=Org", "duke"},
		{documented, "O=Org", "O=Org"},
		{"RULE:^CN=([^,]+).*$/$1/U", "CN=duke,O=x", "DUKE"},
		{"RULE:CN=(.*?)/$1/", "CN=duke", "duke"}, // replaces "CN=" only
		{"RULE:CN=(.*)/$1@$4/", "CN=duke", "duke@$4"},
		{"RULE:CN=(.*)/$12/", "CN=duke", "duke2"},
		{"RULE:CN=(.*)/$0-$1/", "CN=duke", "CN=duke-duke"},
		{`RULE:CN=(.*)/\$1\/x/`, "CN=duke", "$1/x"},
		{"RULE:CN=(a)|CN=(b)/$1$2x/", "CN=b", "bx"},
		{`RULE:^CN=(.*),O=x\/y$/$1/`, "CN=duke,O=x/y", "duke"},
		{" RULE:CN=x/y/ , DEFAULT ", "CN=duke", "CN=duke"},
		{"RULE:CN=x/y/,,DEFAULT", "CN=duke", "CN=duke"},
		{"RULE:CN=([a-z]*), ?O=(.*)/$2 $1/", "CN=duke,O=x", "x duke"},
	} {
		m, err := ParseMapping(tc.rules)
		if err != nil {
			t.Errorf("%s: %v", tc.rules, err)
			continue
		}
		if got, err := m.User(tc.name); err != nil || got != tc.want {
			t.Errorf("%s: %s becomes %q, %v; want %q", tc.rules, tc.name, got, err, tc.want)
		}
	}
}

func TestWrongMapping(t *testing.T) {
	for _, rules := range []string{
		"",
		"default",
		"DEFAULT/L",
		"RULE:CN=duke",
		"RULE:CN=duke/a/X",
		"RULE:CN=(.*)/$1$/",
		"RULE:(?=CN)(.*)/$1/",
		"RULE:[a-z&&[^b]]*/$1/",
		"RULE:CN=a/b/ RULE:c/d/",
	} {
		_, err := ParseMapping(rules)
		testkit.GoldenErr(t, fmt.Sprintf("%q", rules), err)
	}
	for rules, name := range map[string]string{"DEFAULT": "", "RULE:CN=x/y/": "CN=duke", "RULE:CN=(.*)/$1/": "CN="} {
		m, err := ParseMapping(rules)
		if err != nil {
			t.Fatal(err)
		}
		if user, err := m.User(name); err == nil {
			t.Errorf("%s: %q becomes %q, want an error", rules, name, user)
		}
	}
}

func FuzzMapping(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(`RULE:^CN=(.*?),O=x\/y$/$1\$2$0/L,DEFAULT`, "CN=duke,O=x/y")
	f.Fuzz(func(_ *testing.T, rules, name string) {
		if m, err := ParseMapping(rules); err == nil {
			_, _ = m.User(name)
		}
	})
}
