//go:build integration

package cli

import (
	"net"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/profile"
)

// withoutProfiles gives the test an empty profiles file and environment, and an operator who adds no flags.
func withoutProfiles(t *testing.T) *operator {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("CHRONIK_TEST_PROFILES", filepath.Join(t.TempDir(), "chronik", "profiles.toml"))
	for _, name := range []string{"CHRONIK_BOOTSTRAP", "CHRONIK_CLIENT", "CHRONIK_REGISTRY"} {
		t.Setenv(name, "")
	}
	return &operator{t: t}
}

func unusedAddress(t *testing.T) string {
	t.Helper()
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	testkit.NoErr(t, l.Close())
	return l.Addr().String()
}

func TestProfileCommands(t *testing.T) {
	o := withoutProfiles(t)
	file := writeText(t, "a.properties", "bootstrap.servers=127.0.0.1:1\nsecurity.protocol=SASL_PLAINTEXT\n"+
		"sasl.username=anna\nsasl.password=secret")
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"profile list --json", 0, "[]"},
		{"profile describe", 1, "no profile is current"},
		{"profile create a --command-config a.properties", 0, "created profile a"},
		{"profile create a -b 127.0.0.1:2", 1, "already exists"},
		{"profile create b -b 127.0.0.1:2 --client a.properties", 0, "warning: --bootstrap (127.0.0.1:2) overrides"},
		{"profile create c", 2, "--bootstrap is missing"},
		{"profile create c/d -b 127.0.0.1:2", 2, "want up to 64 letters"},
		{"profile create c -b 127.0.0.1:x", 2, "--bootstrap 127.0.0.1:x"},
		{"profile create c -b 127.0.0.1:2 --client none", 1, "none"},
		{"profile create c -b 127.0.0.1:2 --registry ftp://127.0.0.1", 2, "--registry"},
		{"profile create c -b 127.0.0.1:2 --registry http://u:secret@127.0.0.1", 2, "has credentials"},
		{"profile use", 2, "want either"},
		{"profile use c", 1, `there is no profile "c"`},
		{"profile use a", 0, "the current profile is a"},
		{"profile list", 0, "* a 127.0.0.1:1 " + testkit.Must(filepath.Abs(file)) + " -\nb 127.0.0.1:2"},
		{"profile describe", 0, "sasl: SCRAM-SHA-512\nuser: anna"},
		{"profile describe b --json", 0, `"current": false`},
		{"__complete topic list --profile=", 0, "a\nb\n"},
		{"profile use --none", 0, "no profile is current"},
		{"profile use b --json", 0, `"current": "b"`},
		{"profile delete b", 0, "no profile is current now"},
		{"profile describe", 1, "no profile is current"},
		{"profile delete b", 1, "there is no profile"},
	} {
		if out := o.check(c.line, c.code, []string{c.want}); strings.Contains(out, "secret") {
			t.Errorf("%s prints a password: %s", c.line, out)
		}
	}
	use, _, err := profile.Command().Find([]string{"use"})
	testkit.NoErr(t, err)
	if names, _ := use.ValidArgsFunction(use, nil, ""); strings.Join(names, " ") != "a" {
		t.Errorf("the completion offers %v", names)
	}
}

// TestOneAddressIsEnough switches between two clusters, of which one has a registry.
func TestOneAddressIsEnough(t *testing.T) {
	o, registry := withoutProfiles(t), unusedAddress(t)
	east, admin := startNodeWith(t, map[string]string{"registry.listen": registry})
	west, _ := startNode(t)
	o.shows("profile create east -b " + east)
	o.shows("profile create west -b " + west)
	o.shows("profile use east")
	o.shows("health --wait 30s")
	o.shows("health --wait 30s --profile west")
	o.shows("topic create orders")
	o.check("topic describe orders --profile west", 1, nil)

	writeText(t, "o.avsc", `"int"`)
	o.shows("schema register orders-value o.avsc", "registered")
	o.shows("schema list --bootstrap-server "+east, "orders-value")
	if out, code := o.run("produce orders --encode value", "7\n"); code != 0 {
		t.Fatal(out)
	}
	o.shows("consume orders --from-beginning --exit-at-end --decode", "7\n")
	o.check("schema list --profile west", 2, []string{"registry.listen is not set"})

	id := testkit.Must((&connect.Bootstrap{Addrs: east}).ClusterID(t.Context()))
	o.answering("no", "topic delete orders", 1, "cluster: profile east at "+east+", id "+id+"\ndelete")
	o.answering("no", "topic delete orders -b "+east, 1, "cluster: "+east+", id "+id+"\ndelete")
	o.answering("no", "schema delete orders-value", 1,
		"registry: profile east at http://"+registry+", cluster id "+id+"\ndelete")

	o.check("topic list -b "+admin, 1, []string{admin + " is not a broker's address: the admin API"})
	t.Setenv("CHRONIK_REGISTRY", "http://"+registry)
	o.check("schema delete orders-value -b "+west, 1, []string{"does not belong to the cluster at " + west})
}
