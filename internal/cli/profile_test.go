//go:build integration

package cli

import (
	"net"
	"os"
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
	writeText(t, "a.properties", "bootstrap.servers=127.0.0.1:1\nsecurity.protocol=SASL_PLAINTEXT\n"+
		"sasl.username=anna\nsasl.password=secret")
	for _, c := range []struct {
		line string
		code int
	}{
		{"profile list --json", 0},
		{"profile describe", 1},
		{"profile create a --command-config a.properties", 0},
		{"profile create a -b 127.0.0.1:2", 1},
		{"profile create b -b 127.0.0.1:2 --client a.properties", 0},
		{"profile create c", 2},
		{"profile create c/d -b 127.0.0.1:2", 2},
		{"profile create c -b 127.0.0.1:x", 2},
		{"profile create c -b 127.0.0.1:2 --client none", 1},
		{"profile create c -b 127.0.0.1:2 --registry ftp://127.0.0.1", 2},
		{"profile create c -b 127.0.0.1:2 --registry http://u:secret@127.0.0.1", 2},
		{"profile use", 2},
		{"profile use c", 1},
		{"profile use a", 0},
		{"profile list", 0},
		{"profile describe", 0},
		{"profile describe b --json", 0},
		{"__complete topic list --profile=", 0},
		{"profile use --none", 0},
		{"profile use b --json", 0},
		{"profile delete b", 0},
		{"profile describe", 1},
		{"profile delete b", 1},
	} {
		if out := o.ends(c.line, c.code); strings.Contains(out, "secret") {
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
	o.says("schema register orders-value o.avsc")
	o.shows("schema list --bootstrap-server "+east, "orders-value")
	if out, code := o.run("produce orders --encode value", "7\n"); code != 0 {
		t.Fatal(out)
	}
	o.shows("consume orders --from-beginning --exit-at-end --decode", "7\n")
	o.misused("schema list --profile west")

	id := testkit.Must((&connect.Bootstrap{Addrs: east}).ClusterID(t.Context()))
	for value, with := range map[string]string{
		id: "<id of east>", east: "<east>", west: "<west>", admin: "<admin>", registry: "<registry>",
	} {
		o.transcript.Mask(value, with)
	}
	o.answering("no", "topic delete orders", 1)
	o.answering("no", "topic delete orders -b "+east, 1)
	o.answering("no", "schema delete orders-value", 1)
	o.refuses("topic list -b " + admin)
	t.Setenv("CHRONIK_REGISTRY", "http://"+registry)
	o.transcript.Mask(testkit.Must((&connect.Bootstrap{Addrs: west}).ClusterID(t.Context())), "<id of west>")
	o.refuses("schema delete orders-value -b " + west)
}

func TestProfileNamesItsCertificate(t *testing.T) {
	o := withoutProfiles(t)
	t.Chdir(t.TempDir())
	o.shows("cert ca")
	o.shows("cert client viewer")
	o.shows("cert client admin")
	const text = "security.protocol=SSL\nssl.keystore.location=client.pem"
	testkit.NoErr(t, os.WriteFile("viewer/client.properties", []byte(text), 0o600))
	o.shows("profile create viewer --client viewer/client.properties --bootstrap " + unusedAddress(t))

	t.Chdir("admin")
	o.shows("profile describe viewer --json", `"certificate_subject": "CN=viewer"`, "viewer/client.pem")
}
