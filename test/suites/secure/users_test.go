//go:build long

package secure

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// as runs chronik with a client file, and returns its output. If it fails, the output ends with the errors.
func as(t *testing.T, c *harness.Cluster, file, stdin string, args ...string) (out string, err error) {
	t.Helper()
	cmd := command(t, c, file, args...)
	cmd.Stdin = strings.NewReader(stdin)
	var errs strings.Builder
	cmd.Stderr = &errs
	b, err := cmd.Output()
	if err != nil {
		return string(b) + errs.String(), err
	}
	return string(b), nil
}

func command(t *testing.T, c *harness.Cluster, file string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), c.Exe, args...)
	cmd.Env = append(os.Environ(), "CHRONIK_CLIENT="+file, "CHRONIK_BOOTSTRAP="+strings.Join(c.Bootstrap(), ","))
	return cmd
}

// must is as for a command that succeeds.
func must(t *testing.T, c *harness.Cluster, file, stdin string, args ...string) string {
	t.Helper()
	out, err := as(t, c, file, stdin, args...)
	if err != nil {
		t.Fatalf("chronik %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// refused checks that a command fails with a message that contains want.
func refused(t *testing.T, c *harness.Cluster, want, file, stdin string, args ...string) {
	t.Helper()
	if out, err := as(t, c, file, stdin, args...); err == nil || !strings.Contains(out, want) {
		t.Errorf("chronik %s: %v, want %q\n%s", strings.Join(args, " "), err, want, out)
	}
}

// newUser creates a user and returns its client file.
func newUser(t *testing.T, c *harness.Cluster, name string) string {
	t.Helper()
	out, err := c.CLI("user", "create", name, "--print", "java")
	if err != nil {
		t.Fatal(err)
	}
	return save(t, name+".properties", out)
}

func save(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestUser follows a new user: refused, allowed by an ACL, and refused again after its deletion. A node is killed in
// between.
func TestUser(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Secure: true})
	admin := c.ClientFile()
	must(t, c, admin, "", "topic", "create", "orders", "--partitions", "3")
	must(t, c, admin, "42\n", "produce", "orders")

	billing := newUser(t, c, "billing")
	read := []string{"consume", "orders", "--group", "billing", "--from-beginning", "--max", "1"}
	refused(t, c, "AUTHORIZATION_FAILED", billing, "", read...)
	must(t, c, admin, "", "acl", "add", "--user", "billing", "--consume", "orders", "--group", "billing")
	if out := must(t, c, billing, "", read...); !strings.Contains(out, "42") {
		t.Errorf("after 'acl add': %s", out)
	}
	refused(t, c, "AUTHORIZATION_FAILED", billing, "43\n", "produce", "orders")
	refused(t, c, "AUTHORIZATION_FAILED", billing, "", "user", "create", "mallory")
	must(t, c, admin, "", "acl", "add", "--user", "billing", "--produce", "orders")
	must(t, c, billing, "43\n", "produce", "orders")

	c.Kill(1)
	c.Restart(1)
	c.Eventually(60*time.Second, "node 1 is back", func() error { return c.Ready(1) })
	if out := must(t, c, admin, "", "user", "list"); !strings.Contains(out, "admin    yes") ||
		!strings.Contains(out, "billing  no") {
		t.Errorf("users: %s", out)
	}

	old, err := os.ReadFile(billing)
	if err != nil {
		t.Fatal(err)
	}
	must(t, c, admin, "correct horse\n", "user", "password", "billing", "--password-file", "-")
	refused(t, c, `authentication failed for the user "billing"`, billing, "", "topic", "list")
	at := strings.Index(string(old), `password="`) + len(`password="`)
	end := at + strings.IndexByte(string(old)[at:], '"')
	must(t, c, save(t, "new.properties", string(old)[:at]+"correct horse"+string(old)[end:]), "", "topic", "list")

	must(t, c, admin, "", "user", "delete", "billing")
	refused(t, c, "authentication failed", billing, "", "topic", "list")
}

// TestWrongClients checks that each usual mistake gives a message with its cause.
func TestWrongClients(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Secure: true, Nodes: 1})
	good, err := os.ReadFile(c.ClientFile())
	if err != nil {
		t.Fatal(err)
	}
	foreign := save(t, "ca.crt", foreignCA)
	for want, file := range map[string]string{
		"does it require TLS?": "",
		"the client does not know the CA of the node's certificate": save(t, "foreign.properties",
			strings.ReplaceAll(string(good), filepath.Join(c.Dir, "secure", "ca.crt"), foreign)),
		"authentication failed for the user": save(t, "password.properties",
			strings.Replace(string(good), `password="`, `password="x`, 1)),
		"authentication failed": save(t, "user.properties",
			strings.Replace(string(good), `username="admin"`, `username="root"`, 1)),
		"does not accept this mechanism": save(t, "plain.properties",
			strings.Replace(string(good), "SCRAM-SHA-512", "PLAIN", 1)),
	} {
		refused(t, c, want, file, "", "topic", "list")
	}
	must(t, c, c.ClientFile(), "", "status")
	if out := must(t, c, c.ClientFile(), "", "security", "check"); !strings.Contains(out,
		"Every endpoint needs TLS and authentication.") {
		t.Errorf("%s", out)
	}
	shown := strings.Fields(must(t, c, c.ClientFile(), "", "cert", "show"))
	out, err := command(t, c, c.ClientFile(), "cert", "revoke", shown[len(shown)-1]).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "warning: node 1 still uses the certificate") {
		t.Errorf("the certificate in use was revoked: %v\n%s", err, out)
	}
}

// foreignCA is a CA that has signed nothing.
const foreignCA = `-----BEGIN CERTIFICATE-----
MIIBgDCCASegAwIBAgIUfxCfzpCFgc8/0AxkDXNTh0XhoMMwCgYIKoZIzj0EAwIw
FTETMBEGA1UEAwwKYW5vdGhlciBDQTAgFw0yNjEyMjEwMzQ3MjFaGA8yMTI2MTEy
NzAzNDcyMVowFTETMBEGA1UEAwwKYW5vdGhlciBDQTBZMBMGByqGSM49AgEGCCqG
SM49AwEHA0IABPWVx/IsOo9KlLK+xFdGC6/R47vcwOedgluCDcn1YTy8t5+sun8u
9MtvkKo/V+oWWpr/IXrnAKJg3+FJaT8uo0qjUzBRMB0GA1UdDgQWBBSr57gtwjDZ
yU9BNh7h//sTdQ0E6DAfBgNVHSMEGDAWgBSr57gtwjDZyU9BNh7h//sTdQ0E6DAP
BgNVHRMBAf8EBTADAQH/MAoGCCqGSM49BAMCA0cAMEQCIENezao4bPuojdqqUV3Q
jrCir6l3aSLWk//pw6HPCG+KAiBP38ZpNK5Yi4KU1q3NH0y6FXmJ0lIdwYZN2R9B
CbZsMg==
-----END CERTIFICATE-----
`
