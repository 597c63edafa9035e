package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// TestLoginsOfANode follows the first superuser from the file to the deletion, with real clients.
func TestLoginsOfANode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 20)) // longer than the address of a socket
	secret := filepath.Join(t.TempDir(), "first")
	if err := os.WriteFile(secret, []byte("\ufeffadmin:s:ecret \r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := testConfig(t, map[string]string{
		"node.data_dir": dir, "kafka.security": "sasl_plaintext", "auth.first_user": secret,
		"kafka.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN",
	})
	b := standalone(t, cfg, vfs.Default)
	right := scram.Auth{User: "admin", Pass: "s:ecret "}
	cl := client(t, cfg, kgo.SASL(right.AsSha512Mechanism()), kgo.DefaultProduceTopic("t"))
	eventually(t, "the first superuser logs in", func() error { return cl.Ping(t.Context()) })
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for _, bad := range []scram.Auth{{User: "admin", Pass: "other"}, {User: "stranger", Pass: "s:ecret "}} {
		wrong := client(t, cfg, kgo.SASL(bad.AsSha256Mechanism()))
		if err := wrong.Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) ||
			!strings.Contains(err.Error(), "password is wrong") {
			t.Errorf("%s: %v", bad.User, err)
		}
	}
	clear := client(t, cfg, kgo.SASL(plain.Auth{User: "admin", Pass: "s:ecret "}.AsMechanism()))
	if err := clear.Ping(t.Context()); !errors.Is(err, kerr.UnsupportedSaslMechanism) {
		t.Errorf("PLAIN without TLS: %v", err)
	}

	local := client(t, cfg, kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
		folder, err := os.Open(filepath.Join(dir, "local"))
		if err != nil {
			return nil, err
		}
		defer func() { _ = folder.Close() }()
		if info, err := folder.Stat(); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("the directory of the socket: %v, %v", info.Mode(), err)
		}
		return (&net.Dialer{}).DialContext(ctx, "unix", fmt.Sprintf("/proc/self/fd/%d/kafka.sock", folder.Fd()))
	}))
	if topics, err := kadm.NewClient(local).ListTopics(t.Context()); err != nil || !topics.Has("t") {
		t.Errorf("the local socket: %v, %v", topics, err)
	}
	s := b.session()
	if !slices.ContainsFunc(s.wire.Clients(), func(c *acl.Client) bool { return c.Local && c.User == "" }) {
		t.Error("no client is local")
	}

	// A4: the deletion ends the connections, and the client cannot come back. The last superuser can only be replaced.
	submit(t, s, metadata.UserChange{Name: "second", Superuser: new(true)})
	submit(t, s, metadata.UserChange{Name: "admin", Delete: true})
	eventually(t, "the connections end", func() error {
		if slices.ContainsFunc(s.wire.Clients(), func(c *acl.Client) bool { return c.User == "admin" }) {
			return errors.New("one is open")
		}
		return nil
	})
	eventually(t, "the deleted user is refused", func() error {
		// first, the client finds its connection closed
		if err := cl.Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			return fmt.Errorf("ping: %w", err)
		}
		return nil
	})
	// A24: there is a superuser, so the file has no effect.
	if _, err := s.clients.CreateFirstUser(t.Context(), secret); !errors.Is(err, metadata.ErrSuperuserExists) {
		t.Errorf("a second first user: %v", err)
	}
}

func submit(t *testing.T, s *session, change metadata.UserChange) {
	t.Helper()
	res, err := s.controller.Submit(t.Context(), &metadata.AlterUsers{
		Users: []metadata.UserChange{change}, Secret: metadata.NewSecret(), At: time.Now().UnixMilli(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := res.(*metadata.AlterUsersResult).Errs[0]; err != nil {
		t.Fatal(err)
	}
}

// TestDisconnectNamesSilentNodes checks rule A4: the answer names the nodes that did not close a user's connections.
func TestDisconnectNamesSilentNodes(t *testing.T) {
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	s := c.b[1].session()
	eventually(t, "all nodes answer", func() error {
		if _, silent := s.clients.Disconnect(t.Context(), "alice"); len(silent) > 0 {
			return fmt.Errorf("nodes %v do not", silent)
		}
		return nil
	})
	c.stop(3)
	if _, silent := s.clients.Disconnect(t.Context(), "alice"); !slices.Equal(silent, []ident.NodeID{3}) {
		t.Errorf("silent nodes: %v", silent)
	}
}
