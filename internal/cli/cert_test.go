//go:build integration

package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
)

// TestCert creates the certificates of a cluster as an operator does. The printed settings must fit into the
// configuration.
func TestCert(t *testing.T) {
	t.Chdir(t.TempDir())
	conf := "[node]\nid = 2\n[kafka]\nlisten = '0.0.0.0:9092'\nadvertised = 'kafka-2.example.com:9092'\n[raft]\ntls " +
		"= 'optional'\n" +
		"[cluster]\npeers = ['1@10.0.0.1:9192', '2@10.0.0.2:9192']\n"
	if err := os.WriteFile("node-2.toml", []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	must := func(args ...string) string {
		t.Helper()
		code, out, errs := chronik(t, args...)
		if code != 0 {
			t.Fatalf("%v: %s", args, errs)
		}
		return out
	}
	must("cert", "ca")
	out := must("cert", "node", "--config", "node-2.toml", "--name", "extra.example.com")
	head, added, _ := strings.Cut(out, "\n\n")
	if !strings.Contains(head, " extra.example.com, kafka-2.example.com, 10.0.0.2, localhost, 127.0.0.1, ::1\n") {
		t.Errorf("names: %s", head)
	}
	if strings.Contains(added, "raft.tls") {
		t.Errorf("a setting is printed that the file has: %s", added)
	}
	if err := os.WriteFile("node-2.toml", []byte(added+conf), 0o600); err != nil {
		t.Fatal(err)
	}
	must("config", "check", "--config", "node-2.toml")
	if again := must("cert", "node", "--config", "node-2.toml", "--force"); strings.Contains(again, " = ") {
		t.Errorf("settings are printed again: %s", again)
	}
	must("cert", "client", "billing")
	shown := must("cert", "show", filepath.Join("node-2", "node.crt"), filepath.Join("billing", "client.pem"))
	for _, want := range []string{"chronik://node/2", "CN=billing", "client,server"} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is missing: %s", want, shown)
		}
	}
	for file, want := range map[string]os.FileMode{
		"ca": 0o700, "ca/ca.key": 0o600, "node-2/node.key": 0o600, "billing/client.pem": 0o600,
	} {
		if info, err := os.Stat(file); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: mode %v, %v, want %v", file, info.Mode(), err, want)
		}
	}
	before, err := os.ReadFile("ca/ca.key")
	if err != nil {
		t.Fatal(err)
	}
	if code, _, errs := chronik(t, "cert", "ca"); code != 1 || !strings.Contains(errs, "--force") {
		t.Errorf("exit code %d: %s", code, errs)
	}
	if after, err := os.ReadFile("ca/ca.key"); err != nil || string(after) != string(before) {
		t.Errorf("the key of the CA was replaced: %v", err)
	}
}

// TestConfigCheckForeignCertificate checks that 'config check' compares the certificate with tls.ca.
func TestConfigCheckForeignCertificate(t *testing.T) {
	t.Chdir(t.TempDir())
	conf := "[node]\nid = 2\n[kafka]\nsecurity = 'ssl'\n[tls]\ncert = 'node-2/node.crt'\nkey = 'node-2/node.key'\nca " +
		"= 'other/ca.crt'\n"
	if err := os.WriteFile("node-2.toml", []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"cert", "ca"},
		{"cert", "ca", "--out", "other", "--name", "other"},
		{"cert", "node", "--config", "node-2.toml"},
	} {
		if code, _, errs := chronik(t, args...); code != 0 {
			t.Fatalf("%v: %s", args, errs)
		}
	}
	code, out, errs := chronik(t, "config", "check", "--config", "node-2.toml")
	if code != 0 || out != "ok\n" {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
	today := testkit.MaskPattern(`\d{4}-\d\d-\d\d`, "<date>") // in the name of the CA
	testkit.Golden(t, "warning", linesWith(errs, "tls.c"), today)

	code, _, errs = chronik(t, "config", "check", "--config", "node-2.toml", "--set", "raft.tls=required")
	if code != 1 {
		t.Errorf("exit code %d: %s", code, errs)
	}
	testkit.Golden(t, "error", errs, today)
}

// TestCertOwner checks that the files which root creates belong to the user of the directory, or of the files before,
// so that the service can read them.
func TestCertOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Chdir(t.TempDir())
	const service = 12345
	owner := func(path string) uint32 {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Sys().(*syscall.Stat_t).Uid
	}
	must := func(args ...string) string {
		code, out, errs := chronik(t, args...)
		if code != 0 {
			t.Fatalf("%v: %s", args, errs)
		}
		return out
	}
	must("cert", "ca")
	if out := must("cert", "node", "--out", "plain"); owner("plain/node.key") != 0 ||
		!strings.Contains(out, "chown -R chronik plain") {
		t.Errorf("in a directory of root: %s", out)
	}
	if err := errors.Join(os.Mkdir("data", 0o700), os.Chown("data", service, service),
		os.Chown("plain/node.key", service, service)); err != nil {
		t.Fatal(err)
	}
	if out := must("cert", "node", "--out", "data/tls/1"); owner("data/tls/1/node.key") != service ||
		owner("data/tls/1") != service || strings.Contains(out, "chown") {
		t.Errorf("below a directory of the service: %s", out)
	}
	if out := must("cert", "node", "--out", "plain", "--force"); owner("plain/node.key") != service ||
		owner("plain/node.crt") != 0 || strings.Contains(out, "chown") {
		t.Errorf("the next certificate: %s", out)
	}
}
