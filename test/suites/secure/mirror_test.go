//go:build long

package secure

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestMirrorOfASecuredCluster copies a cluster that needs TLS and a password (rules M18 and M19).
func TestMirrorOfASecuredCluster(t *testing.T) {
	t.Parallel()
	logins := t.TempDir()
	source := harness.Start(t, harness.Options{Nodes: 1, Secure: true})
	c := harness.Start(t, harness.Options{Nodes: 1, Secure: true, Set: []string{"mirror.clients=" + logins}})
	there, here, from := source.ClientFile(), c.ClientFile(), source.Bootstrap()[0]
	must(t, source, there, "", "topic", "create", "salaries")
	must(t, source, there, "1000\n", "produce", "salaries")
	must(t, source, there, "", "acl", "create", "--user", "it's me", "--operation", "Read", "--topic", "sal", "--prefix")
	must(t, source, there, "", "acl", "create", "--user", "operator", "--produce", "bonuses") // this user will exist here
	for _, command := range groupACLs {
		must(t, source, there, "", strings.Fields(command)[1:]...)
	}
	create := []string{"mirror", "create", "old", "--from", from}
	testkit.Golden(t, "no TLS", failure(t, c, here, create...), closedBy)

	login, err := os.ReadFile(there)
	if err != nil {
		t.Fatal(err)
	}
	save := func(text string) {
		if err := os.WriteFile(filepath.Join(logins, "old.properties"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(strings.Replace(string(login), `password="`, `password="wrong`, 1))
	testkit.Golden(t, "a wrong password", failure(t, c, here, create...), testkit.MaskValue(logins, "<logins>"))
	save(string(login))

	operator := filepath.Join(t.TempDir(), "operator.properties")
	file := must(t, c, here, "", "user", "create", "operator", "--print", "java")
	if err := os.WriteFile(operator, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, c, here, "", "acl", "create", "--user", "operator", "--operation", "All", "--cluster")
	testkit.Golden(t, "no superuser", failure(t, c, operator, create...))

	const command = `chronik acl create --user 'it'\''s me' --operation Read --topic sal --prefix`
	plan := must(t, c, here, "", append(create, "--dry-run")...)
	for _, want := range append([]string{command}, groupACLs...) {
		if !strings.Contains(plan, want) {
			t.Errorf("the dry run lacks %q:\n%s", want, plan)
		}
	}
	comments := regexp.MustCompile(`(?m)^# .*`).FindAllString(plan, -1)
	testkit.Golden(t, "comments of the plan", strings.Join(comments, "\n"))

	must(t, c, here, "", create...)
	c.Eventually(time.Minute, "the copy", func() error {
		out, err := as(t, c, here, "", "consume", "salaries", "--from-beginning", "--exit-at-end")
		if out != "1000\n" {
			return fmt.Errorf("%q, %w", out, err)
		}
		return nil
	})
	if out := must(t, c, here, "", "acl", "list"); strings.Contains(out, "it's me") {
		t.Errorf("the source's ACL holds here:\n%s", out)
	}
	checkGroupACLs(t, c)
	must(t, c, operator, "", "mirror", "status", "old")
	if log := c.Logs(); !strings.Contains(log, `principal=User:admin`) || !strings.Contains(log, "POST /v1/mirrors/old?") {
		t.Errorf("the audit log lacks the new mirror:\n%s", log)
	}
}

// groupACLs are the commands for the source's ACLs of groups.
var groupACLs = []string{
	"chronik acl create --principal Group:staff --operation Read --topic salaries",
	"chronik acl create --principal Group:guests --operation Read --topic salaries --deny",
}

// checkGroupACLs expects that 'mirror check' names each ACL of a group until it exists here.
func checkGroupACLs(t *testing.T, c *harness.Cluster) {
	t.Helper()
	check := func() string {
		out, _ := as(t, c, c.ClientFile(), "", "mirror", "check", "old", "salaries") // a user is missing, too
		return strings.ReplaceAll(out, "'", "")
	}
	for _, command := range groupACLs {
		if out := check(); !strings.Contains(out, command) {
			t.Errorf("the check lacks %q:\n%s", command, out)
		}
		c.Must(strings.Fields(command)[1:]...)
	}
	if out := check(); strings.Contains(out, "Group:") || !strings.Contains(out, "User:its me") {
		t.Errorf("with the ACLs of all groups:\n%s", out)
	}
}

// Without logins at the admin address, a cluster with ACLs takes no mirror (rule M18).
func TestMirrorNeedsASuperuser(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1, Secure: true})
	for _, accepts := range []string{"sasl_ssl", "plaintext+sasl_ssl"} {
		c.Stop(1)
		c.Set(1, "admin.security=open", "kafka.security="+accepts)
		c.Restart(1)
		c.Eventually(time.Minute, "the node is ready", func() error { return c.Ready(1) })
		resp, err := http.Post("http://"+c.Node(1).Admin+"/v1/mirrors/old?from="+c.Node(1).Kafka, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden || err != nil {
			t.Errorf("with %s: %s: %s, %v", accepts, resp.Status, body, err)
		}
		testkit.Golden(t, accepts, string(body))
	}
}
