//go:build long

package defaults

import (
	"crypto/tls"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// securedCluster founds a cluster with the three security settings of the production guide, and with its first user.
func securedCluster(t *testing.T, lines ...string) *cluster {
	c := newCluster(t, 3, lines...)
	c.secure()
	c.found()
	c.client = c.createUser("admin", "--superuser", "--local", c.nodes[0].dir)
	return c
}

// secure adds the three security settings to the nodes' files, with their certificates.
func (c *cluster) secure() {
	ca := filepath.Join(c.t.TempDir(), "ca")
	c.must("", "cert", "ca", "--out", ca)
	for _, n := range c.nodes {
		dir := n.dir + ".tls"
		c.must("", "cert", "node", "--ca", ca, "--node-id", fmt.Sprint(n.id), "--name", "127.0.0.1", "--out", dir)
		n.lines = append(n.lines, fmt.Sprintf("tls.cert = %q", dir+"/node.crt"),
			fmt.Sprintf("tls.key = %q", dir+"/node.key"), fmt.Sprintf("tls.ca = %q", dir+"/ca.crt"),
			`kafka.security = "sasl_ssl"`, `raft.tls = "required"`, `admin.security = "users"`)
	}
}

// createUser returns the properties file of a new user.
func (c *cluster) createUser(name string, flags ...string) string {
	client := filepath.Join(c.t.TempDir(), name+".properties")
	c.must("", append([]string{"user", "create", name, "--out", client}, flags...)...)
	return client
}

// TestUserWithoutACLs: the operator requires authentication, and does not think of the ACL mode.
func TestUserWithoutACLs(t *testing.T) {
	t.Parallel()
	securedLater := func(t *testing.T, commands ...[]string) *cluster {
		c := newCluster(t, 3)
		c.found()
		for _, args := range commands {
			c.must("", append(args, "--local", c.nodes[0].dir)...)
		}
		c.stop()
		c.secure()
		c.start()
		c.awaitReady()
		c.client = c.createUser("admin", "--superuser", "--local", c.nodes[0].dir)
		return c
	}
	for name, start := range map[string]func(*testing.T) *cluster{
		"new":           func(t *testing.T) *cluster { return securedCluster(t) },
		"secured later": func(t *testing.T) *cluster { return securedLater(t) },
		"turned off":    func(t *testing.T) *cluster { return securedLater(t, []string{"acl", "mode", "off"}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t)
			acknowledged := records("secret", 10)
			c.must(acknowledged, "produce", "orders")
			user := &cluster{t: t, nodes: c.nodes, client: c.createUser("billing")}

			if name != "turned off" {
				if out := user.mustFail("", "consume", "orders", "--from-beginning", "--exit-at-end"); out != "" {
					t.Errorf("a user without an ACL reads %.100q", out)
				}
				user.mustFail("", "topic", "delete", "orders", "--yes")
				c.must("", "security", "check")
				c.must("", "acl", "create", "--user", "billing", "--consume", "orders")
			}
			user.mustHave("orders", acknowledged)
		})
	}
}

// TestHalfOfTheSecuritySettings: a node of a secured cluster restarts without some of its lines.
func TestHalfOfTheSecuritySettings(t *testing.T) {
	t.Parallel()
	c := securedCluster(t)
	acknowledged := records("secret", 100)
	c.must(acknowledged, "produce", "orders")

	n := c.nodes[2]
	n.stop()
	for _, missing := range [][]string{
		{"kafka.security"},
		{"raft.tls"},
		{"admin.security"},
		{"raft.tls", "admin.security"},
		{"kafka.security", "raft.tls"},
		{"kafka.security", "admin.security"},
	} {
		remember := n.forget(missing...)
		n.start()
		n.mustRefuse(missing[0])
		remember()
	}

	remember := n.forget("kafka.security")
	n.start("CHRONIK_KAFKA_SECURTY=sasl_ssl")
	n.mustRefuse("CHRONIK_KAFKA_SECURTY")
	remember()

	n.start()
	c.awaitHealth()
	c.mustHave("orders", acknowledged)
}

// TestStrangers: a client, a browser, a node and another user of the host have no credentials.
func TestStrangers(t *testing.T) {
	t.Parallel()
	store := filepath.Join(t.TempDir(), "store")
	c := securedCluster(t, fmt.Sprintf("object_store.url = %q", "file://"+store))
	acknowledged := records("secret", 100)
	c.must(acknowledged, "produce", "orders")
	c.must("", "backup", "now")

	joiner := newNode(t, 4)
	joiner.lines = slices.DeleteFunc(slices.Clone(c.nodes[0].lines), func(line string) bool {
		return !strings.HasPrefix(line, "cluster.peers")
	})
	joiner.start()

	stranger := &cluster{t: t, nodes: append([]*node{joiner}, c.nodes...)}
	if out := stranger.mustFail("", "consume", "orders", "--from-beginning", "--exit-at-end"); out != "" {
		t.Errorf("a client without credentials reads %.100q", out)
	}
	stranger.mustFail("", "user", "create", "intruder", "--superuser", "--local", joiner.dir)
	if users := c.must("", "user", "list"); strings.Contains(users, "intruder") {
		t.Errorf("a node without credentials has made a user:\n%s", users)
	}

	for _, n := range stranger.nodes {
		for _, scheme := range []string{"http", "https"} {
			if body := get(t, scheme+"://"+n.admin+"/v1/replicas"); strings.Contains(body, "orders") {
				t.Errorf("node %d tells everybody of its topics over %s", n.id, scheme)
			}
		}
		mustBePrivate(t, n.dir)
	}
	mustBePrivate(t, store)
	c.mustHave("orders", acknowledged)
}

// get returns the body of any response, or "" if there is none.
func get(t *testing.T, url string) string {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	resp, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Get(url)
	if err != nil {
		t.Logf("%s: %v", url, err)
		return ""
	}
	defer func() { _ = resp.Body.Close() }()
	return string(testkit.Must(io.ReadAll(resp.Body)))
}

// mustBePrivate checks that only the owner can use the directory and its files.
func mustBePrivate(t *testing.T, dir string) {
	t.Helper()
	files := 0
	testkit.NoErr(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return nil //nolint:nilerr // the node has just removed the file
		}
		files++
		// A socket is as private as its directory.
		if info.Mode().Type() != fs.ModeSocket && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return nil
	}))
	if files < 2 {
		t.Errorf("%s has no files", dir)
	}
}
