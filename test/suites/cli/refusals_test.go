//go:build long

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestRefusals checks that a command which the cluster refuses names the cause and the remedy: not a node that does not
// run, and not more permissions than are missing.
func TestRefusals(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Secure: true, Nodes: 1})
	admin := []string{"--client", c.ClientFile()}
	as := func(file, in string, args ...string) result {
		return runCLI(t, c, strings.NewReader(in), append(args, "--client", file)...)
	}
	save := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	must(t, c, "", append(admin, "topic", "create", "orders")...)
	bob := must(t, c, "", append(admin, "user", "create", "bob", "--print", "java")...)
	must(t, c, "", append(admin, "acl", "create", "--user", "bob", "--consume", "orders")...)
	file := save("bob.properties", bob)
	for _, r := range []struct {
		name, file, command string
	}{
		{"no Write", file, "produce orders"},
		{"no group", file, "consume orders --group g --max 1"},
		{"no Describe", file, "status"},
		{"a wrong password", save("password.properties", strings.Replace(bob, `password="`, `password="x`, 1)), "status"},
		{"no TLS", save("tls.properties", strings.Replace(bob, "SASL_SSL", "SASL_PLAINTEXT", 1)), "health"},
	} {
		got := as(r.file, "x\n", strings.Fields(r.command)...)
		if got.code != 1 || !strings.Contains(got.errs, "chronik: hint: ") {
			t.Errorf("%s: exit code %d: %s", r.command, got.code, got.errs)
		}
		golden(t, r.name, got.errs, testkit.MaskPattern(`(response): .*`, "$1: <the guess of the library>"))
	}
	must(t, c, "", append(admin, "acl", "create", "--user", "bob", "--cluster", "--operation", "Describe", "--operation",
		"DescribeConfigs")...)
	if got := as(file, "", "status"); got.code != 0 {
		t.Errorf("with the permissions that the hint names: %s", got.errs)
	}
}
