package operate

import (
	"errors"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

func readAccess(principal, topic string) *Access {
	return &Access{Principals: []string{principal}, Permissions: []Permission{{acl.Read, acl.Topic, topic}}}
}

func TestAccessWithoutAnEffectIsRefused(t *testing.T) {
	for name, change := range map[string]func(*Access){
		"a star at the end":    func(a *Access) { a.Permissions[0].Name = "pay*" },
		"a star in a prefix":   func(a *Access) { a.Permissions[0].Name, a.Prefix = "pay*", true },
		"a star in the middle": func(a *Access) { a.Permissions[0].Name = "pay*eu" },
		"the prefix *":         func(a *Access) { a.Permissions[0].Name, a.Prefix = "*", true },
		"no name":              func(a *Access) { a.Permissions[0].Name = "" },
		"a foreign operation":  func(a *Access) { a.Permissions[0].Resource = acl.TransactionalID },
		"no type of principal": func(a *Access) { a.Principals[0] = "anna" },
		"the name of a host":   func(a *Access) { a.Host = "localhost" },
	} {
		a := readAccess("User:anna", "payroll")
		testkit.NoErr(t, a.Check())

		change(a)
		_, err := a.ACLs()
		testkit.WantErr(t, err, api.ErrInput)
		testkit.GoldenErr(t, name, err)
	}
}

func TestLiteralStarIsKept(t *testing.T) {
	a := readAccess("User:anna", "pay*")
	a.LiteralStar, a.Deny = true, true
	if got := testkit.Must(a.ACLs()); len(got) != 1 || got[0].String() != "Deny User:anna Read Topic pay*" {
		t.Errorf("got %v", got)
	}
}

func TestDeniedSuperusers(t *testing.T) {
	a := readAccess("User:root", "t")
	if got := deniedSuperusers(testkit.Must(a.ACLs()), "User:admin;User:root", nil); len(got) > 0 {
		t.Errorf("an ACL that allows: %q", got)
	}

	a.Deny = true
	denies := testkit.Must(a.ACLs())
	if got := deniedSuperusers(denies, "User:admin", nil); len(got) > 0 {
		t.Errorf("an ordinary user: %q", got)
	}
	testkit.Golden(t, "a superuser", strings.Join(deniedSuperusers(denies, "User:admin;User:root", nil), "\n"))
	testkit.Golden(t, "unknown", strings.Join(deniedSuperusers(denies, "", errors.New("no permission")), "\n"))
}

func TestUnknownUsers(t *testing.T) {
	users, acls := []adminapi.User{{User: "shop"}}, testkit.Must(readAccess("User:CN=till", "t").ACLs())
	if got := unknownUsers([]string{"User:shop", "User:CN=till"}, users, acls); len(got) > 0 {
		t.Errorf("known names: %q", got)
	}
	for _, principal := range []string{"User:shopp", "User:Group:ops", "User:billing"} {
		testkit.Golden(t, principal, strings.Join(unknownUsers([]string{principal}, users, acls), "\n"))
	}
}

// These refusals need no cluster.
func TestGroupIsNoUser(t *testing.T) {
	var c Cluster
	_, err := c.CheckNewUser(t.Context(), "Group:ops", false)
	testkit.WantErr(t, err, api.ErrInput)
	testkit.GoldenErr(t, "a new user", err)
	testkit.WantErr(t, c.SetSuperuser(t.Context(), "Group:ops", true), api.ErrInput)
}

func TestNewUserWarnings(t *testing.T) {
	acls := testkit.Must(readAccess("User:anna", "payroll").ACLs())
	if got := newUserWarnings("ann", acls); len(got) > 0 {
		t.Errorf("another name: %q", got)
	}
	for _, name := range []string{"anna", "app:shop"} {
		testkit.Golden(t, name, strings.Join(newUserWarnings(name, acls), "\n"))
	}
}
