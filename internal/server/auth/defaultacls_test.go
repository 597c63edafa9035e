package auth

import (
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

func TestModeWarning(t *testing.T) {
	pending := metadata.ACLDefault{Pending: true, OpenNodes: []ident.NodeID{2}}
	admin := map[string]*metadata.User{"admin": {Superuser: true}}
	both := map[string]*metadata.User{"admin": {Superuser: true}, "shop": {}}
	for name, tc := range map[string]struct {
		security       *metadata.Security
		secured, quiet bool
	}{
		"an open cluster":       {&metadata.Security{Default: pending}, false, true},
		"off by choice":         {&metadata.Security{Users: both}, true, true},
		"only superusers":       {&metadata.Security{Mode: metadata.ACLOn, Users: admin}, true, true},
		"with ACLs":             {(&metadata.Image{}).ReadOnly().Security(), false, true},
		"others are still open": {&metadata.Security{Default: pending}, true, false},
		"secured later":         {&metadata.Security{Default: metadata.ACLDefault{Pending: true}}, true, false},
		"no superuser":          {&metadata.Security{Mode: metadata.ACLOn}, true, false},
		"a user without ACLs":   {&metadata.Security{Mode: metadata.ACLOn, Users: both}, true, false},
		"opened again":          {&metadata.Security{Mode: metadata.ACLOn, Users: admin}, false, false},
	} {
		text, advice := modeWarning(tc.security, tc.secured)
		if (text == "") != tc.quiet {
			t.Errorf("%s: %q", name, text)
		}
		if !tc.quiet {
			testkit.Golden(t, name, text+"\n"+advice)
		}
	}
}
