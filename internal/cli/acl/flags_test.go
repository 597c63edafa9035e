package acl

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/internal/security/acl"
)

// accessOf parses the flags of 'chronik acl create'.
func accessOf(t *testing.T, args ...string) *accessFlags {
	t.Helper()
	f := &accessFlags{}
	c := &cobra.Command{}
	f.register(c)
	if err := c.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestAccessFlags(t *testing.T) {
	for line, want := range map[string][]string{
		"--principal Group:g --produce orders": {"Allow Group:g Write Topic orders"},
		"--user Group:g --produce orders":      {"Allow User:Group:g Write Topic orders"},
		"--user a --produce orders":            {"Allow User:a Write Topic orders"},
		"--user a --consume orders --group g": {
			"Allow User:a Read Topic orders", "Allow User:a Read Group g",
		},
		"--user a --user User:b --consume *": {
			"Allow User:a Read Topic *", "Allow User:b Read Topic *",
		},
		"--user * --produce t --transactional-id x": {
			"Allow User:* Write Topic t", "Allow User:* Write TransactionalId x",
		},
		"--user a --produce t- --prefix --deny":              {"Deny User:a Write Topic t- (prefix)"},
		"--user a --operation alter --cluster --prefix":      {"Allow User:a Alter Cluster kafka-cluster"},
		"--user a --operation Read --group x* --literal":     {"Allow User:a Read Group x*"},
		"--user a --operation all --topic t --host 10.0.0.1": {"Allow User:a All Topic t from 10.0.0.1"},
	} {
		acls, err := accessOf(t, strings.Fields(line)...).acls()
		var got []string
		for i := range acls {
			got = append(got, acls[i].String())
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", line, got, err)
		}
	}
}

func TestWrongAccessFlags(t *testing.T) {
	for _, line := range []string{
		"--produce t",
		"--user a",
		"--user a --topic t",
		"--user a --operation read",
		"--user a --operation fly --topic t",
		"--user a --operation write --group g",
		"--user a --produce t --group g",
		"--user a --consume t --transactional-id x",
		"--user a --produce t --topic x",
		"--user a --produce t --host db",
		"--user a --operation read --group team-*", // rule A16
		"--user a --consume * --prefix",
	} {
		_, err := accessOf(t, strings.Fields(line)...).acls()
		testkit.GoldenErr(t, line, err)
	}
	_, err := accessOf(t, "--user", "a", "--produce", "team-*").acls()
	testkit.Golden(t, "the hint for a star", connect.HintOf(err))
}

// The same flags select the ACLs that 'acl create' has created.
func TestAccessFilters(t *testing.T) {
	all := []acl.ACL{}
	for _, line := range []string{
		"--user a --consume orders --group g", "--user a --produce o --prefix", "--user b --deny --produce orders",
	} {
		acls, err := accessOf(t, strings.Fields(line)...).acls()
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, acls...)
	}
	for line, want := range map[string]int{
		"": 4, "--user a": 3, "--user a --user b": 4, "--deny": 1, "--topic orders": 2, "--consume orders --group g": 2,
		"--prefix":             1,
		"--produce o --prefix": 1, "--produce o": 0, "--host 10.0.0.1": 0, "--operation read --group g": 1,
	} {
		filters, err := accessOf(t, strings.Fields(line)...).filters()
		n := 0
		for i := range all {
			if slices.ContainsFunc(filters, func(f acl.Filter) bool { return f.Selects(&all[i]) }) {
				n++
			}
		}
		if err != nil || n != want {
			t.Errorf("%q selects %d, want %d; %v", line, n, want, err)
		}
	}
}
