//go:build long

package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chronik/test/lib/harness"
)

// passwords are those of the kept users.
const passwords = "kept-password"

var withLogins = []string{
	"--set", "kafka.security=sasl_plaintext", "--set", "raft.tls=off", "--set", "admin.security=open",
}

// login returns a client that logs in.
func (p *process) login(t *testing.T, user, password string) *kgo.Client {
	t.Helper()
	return p.client(t, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
}

// run runs a command of this build.
func run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.Command(harness.Binary(t), args...).CombinedOutput()
	return string(out), err
}

// TestFixtureOfUsers writes a data directory with users, ACLs and quotas, or checks every one that is kept.
func TestFixtureOfUsers(t *testing.T) {
	if *write != "" {
		writeUsers(t, filepath.Join("testdata", "users", *write+".tar.gz"))
	}
	kept, err := filepath.Glob("testdata/users/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) { checkUsers(t, name) })
	}
}

func writeUsers(t *testing.T, name string) {
	dir := filepath.Join(t.TempDir(), "data")
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte(passwords), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, dir, withLogins...)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	chronik := func(args ...string) string {
		t.Helper()
		out, err := run(t, args...)
		if err != nil {
			t.Fatalf("%s: %v\n%s", args, err, out)
		}
		return out
	}
	for out, err := run(t, "user", "list", "--local", dir); err != nil; out,
		err = run(t, "user", "list", "--local", dir) {
		if ctx.Err() != nil {
			t.Fatalf("the node does not serve: %v\n%s", err, out)
		}
		time.Sleep(20 * time.Millisecond)
	}
	admin := filepath.Join(t.TempDir(), "admin.properties")
	settings := chronik("user", "create", "admin", "--superuser", "--password-file", file, "--print", "java", "--local",
		dir)
	if err := os.WriteFile(admin, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	chronik("user", "create", "reader", "--password-file", file, "--local", dir)
	adm := kadm.NewClient(p.login(t, "admin", passwords))
	if _, err := adm.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	for i := range 120 { // the metadata writes a checkpoint, which has the users
		keep := fmt.Sprint(604800000 + i)
		if _, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &keep}},
			topic); err != nil {
			t.Fatal(err)
		}
	}
	chronik("acl", "create", "--user", "reader", "--consume", topic, "--client", admin)
	chronik("acl", "mode", "on", "--client", admin)
	chronik("quota", "set", "--user", "reader", "--consume", "12345678", "--processor", "50", "--client", admin)
	chronik("quota", "set", "--ip", "10.0.0.7", "--connections", "20", "--client", admin)
	p.Kill()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := pack(dir, name); err != nil {
		t.Fatal(err)
	}
}

// checkUsers starts a node on a kept directory. The passwords and ACLs must have the same effect as before.
func checkUsers(t *testing.T, name string) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack(name, dir); err != nil {
		t.Fatal(err)
	}
	p := start(t, dir, withLogins...)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, tc := range []struct {
		user, password string
		may            bool
	}{{"reader", passwords, true}, {"admin", passwords, true}, {"reader", "wrong", false}} {
		adm := kadm.NewClient(p.login(t, tc.user, tc.password))
		topics, err := adm.ListTopics(ctx, topic)
		if err == nil {
			err = topics.Error()
		}
		if (err == nil) != tc.may {
			t.Errorf("%s with the password %q: %v", tc.user, tc.password, err)
		}
	}
	out, err := run(t, "acl", "list", "--local", dir)
	if err != nil || !strings.Contains(out, "User:reader") {
		t.Errorf("%v\n%s", err, out)
	}
	out, err = run(t, "quota", "list", "--local", dir)
	if err != nil || !strings.Contains(out, "12345678") || !strings.Contains(out, "10.0.0.7") {
		t.Errorf("%v\n%s", err, out)
	}
}
