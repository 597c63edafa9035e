//go:build long

package secure

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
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

// refused checks that a command fails with a message that contains code, which is the name of an error of Kafka.
func refused(t *testing.T, c *harness.Cluster, code, file, stdin string, args ...string) {
	t.Helper()
	if out, err := as(t, c, file, stdin, args...); err == nil || !strings.Contains(out, code) {
		t.Errorf("chronik %s: %v, want %q\n%s", strings.Join(args, " "), err, code, out)
	}
}

// closedBy removes the cause that the system or a library gives for the end of a connection, which can be a reset.
var closedBy = testkit.MaskPattern(`(without a response|ApiVersions): [^;\n]*`, "${1}: <cause>")

// failure returns the exit status and the output of a command that must fail, without its ports.
func failure(t *testing.T, c *harness.Cluster, file string, args ...string) string {
	t.Helper()
	out, err := as(t, c, file, "", args...)
	if err == nil {
		t.Fatalf("chronik %s has not failed:\n%s", strings.Join(args, " "), out)
	}
	return testkit.MaskPorts(err.Error() + "\n" + out)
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
	must(t, c, admin, "", "acl", "create", "--user", "billing", "--consume", "orders", "--group", "billing")
	if out := must(t, c, billing, "", read...); !strings.Contains(out, "42") {
		t.Errorf("after 'acl create': %s", out)
	}
	refused(t, c, "AUTHORIZATION_FAILED", billing, "43\n", "produce", "orders")
	refused(t, c, "AUTHORIZATION_FAILED", billing, "", "user", "create", "mallory")
	must(t, c, admin, "", "acl", "create", "--user", "billing", "--produce", "orders")
	must(t, c, billing, "43\n", "produce", "orders")

	c.Kill(1)
	c.Restart(1)
	c.Eventually(60*time.Second, "node 1 is back", func() error { return c.Ready(1) })
	testkit.Golden(t, "users", must(t, c, admin, "", "user", "list"))

	old, err := os.ReadFile(billing)
	if err != nil {
		t.Fatal(err)
	}
	must(t, c, admin, "correct horse\n", "user", "password", "billing", "--password-file", "-")
	testkit.Golden(t, "an old password", failure(t, c, billing, "topic", "list"))
	at := strings.Index(string(old), `password="`) + len(`password="`)
	end := at + strings.IndexByte(string(old)[at:], '"')
	must(t, c, save(t, "new.properties", string(old)[:at]+"correct horse"+string(old)[end:]), "", "topic", "list")

	must(t, c, admin, "", "user", "delete", "billing")
	testkit.Golden(t, "a deleted user", failure(t, c, billing, "topic", "list"))
}

// TestWrongClients checks that each usual misuse gives a message with its cause.
func TestWrongClients(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Secure: true, Nodes: 1})
	good, err := os.ReadFile(c.ClientFile())
	if err != nil {
		t.Fatal(err)
	}
	foreign := save(t, "ca.crt", foreignCA)
	changed := func(old, with string) string {
		return save(t, "client.properties", strings.ReplaceAll(string(good), old, with))
	}
	for _, problem := range []struct{ name, file string }{
		{"no TLS", ""},
		{"another CA", changed(filepath.Join(c.Dir, "secure", "ca.crt"), foreign)},
		{"a wrong password", changed(`password="`, `password="x`)},
		{"an unknown user", changed(`username="admin"`, `username="root"`)},
		{"another mechanism", changed("SCRAM-SHA-512", "PLAIN")},
	} {
		testkit.Golden(t, problem.name, failure(t, c, problem.file, "topic", "list"), closedBy)
	}

	must(t, c, c.ClientFile(), "", "status")
	if r, code := checkSecurity(c); code != 0 || len(r.Unprotected) > 0 || len(r.Nodes) != 1 {
		t.Errorf("exit code %d: %+v", code, r)
	}
	shown := strings.Fields(must(t, c, c.ClientFile(), "", "cert", "show"))
	out, err := command(t, c, c.ClientFile(), "cert", "revoke", shown[len(shown)-1]).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	testkit.Golden(t, "the certificate in use is revoked", string(out),
		testkit.MaskValue(shown[len(shown)-1], "<serial>"))
}

// securityReport is the output of 'security check --json'.
type securityReport struct {
	Unprotected, Warnings []struct{ Nodes []int32 }
	Nodes                 []api.Security
}

func checkSecurity(c *harness.Cluster) (r securityReport, exitCode int) {
	c.TB.Helper()
	exitCode = c.CLIJSON(&r, "security", "check")
	return r, exitCode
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
