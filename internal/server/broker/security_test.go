//go:build integration

package broker

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
	"chronik/internal/security/sasl"
)

// clientTLS returns the settings of a client that trusts the CA. pair has the files of its certificate, if it has one.
func clientTLS(t *testing.T, ca *certstest.CA, pair ...string) *tls.Config {
	t.Helper()
	pem, err := os.ReadFile(ca.File)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{RootCAs: x509.NewCertPool()}
	conf.RootCAs.AppendCertsFromPEM(pem)
	if len(pair) > 0 {
		own, err := tls.LoadX509KeyPair(pair[0], pair[1])
		if err != nil {
			t.Fatal(err)
		}
		conf.Certificates = []tls.Certificate{own}
	}
	return conf
}

// A27: a client gets the addresses for the listener on which it is connected, also for coordinators.
func TestListenersHaveOwnAddresses(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	cert, key := ca.Node(1)
	outside, host := testkit.Addr(t), testkit.Addr(t)
	_, port, _ := net.SplitHostPort(outside)
	cfg := testConfig(t, map[string]string{
		"kafka.listeners": fmt.Sprintf("outside=plaintext+ssl://%s?advertised=localhost:%s,host=plaintext://%s",
			outside, port, host),
		"tls.cert": cert, "tls.key": key,
	})
	b := standalone(t, cfg, vfs.NewCrashableMem())
	for _, tc := range []struct {
		seed, want string
		tls        bool
	}{
		{cfg.Kafka.Listen, cfg.Kafka.Listen, false},
		{outside, "localhost:" + port, false},
		{"localhost:" + port, "localhost:" + port, true},
		{host, host, false},
	} {
		opts := []kgo.Opt{
			kgo.SeedBrokers(tc.seed), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"),
			kgo.ConsumerGroup("g" + tc.seed), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		}
		if tc.tls {
			opts = append(opts, kgo.DialTLSConfig(clientTLS(t, ca)))
		}
		cl := client(t, cfg, opts...)
		brokers, err := kadm.NewClient(cl).ListBrokers(t.Context())
		if err != nil || len(brokers) != 1 ||
			net.JoinHostPort(brokers[0].Host, fmt.Sprint(brokers[0].Port)) != tc.want {
			t.Fatalf("%s: brokers %+v, %v; want %s", tc.seed, brokers, err, tc.want)
		}
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord(tc.seed)).FirstErr(); err != nil {
			t.Fatalf("%s: %v", tc.seed, err)
		}
		if rs := cl.PollFetches(t.Context()); rs.Err() != nil || rs.Empty() { // finds the group's coordinator
			t.Errorf("%s: %v", tc.seed, rs.Err())
		}
	}
	if l := partsOf(b).meta.Image().Broker(1).Listeners; len(l) != 2 || l[0].Name != "host" {
		t.Errorf("registered: %+v", l)
	}
}

// A23: a certificate is replaced under load without a failed request, and new connections get the new one.
func TestCertificateIsReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	cert, key := ca.Issue("served", certs.Request{Node: 1, Names: []string{"127.0.0.1"}})
	cfg := testConfig(t, map[string]string{"kafka.security": "ssl", "tls.cert": cert, "tls.key": key})
	b := standalone(t, cfg, vfs.NewCrashableMem())
	var serial atomic.Pointer[string] // of the certificate that the last connection got
	conf := clientTLS(t, ca)
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		got := certs.Serial(s.PeerCertificates[0])
		serial.Store(&got)
		return nil
	}
	produce := func() error {
		cl, err := kgo.NewClient(kgo.SeedBrokers(cfg.Kafka.Listen), kgo.AllowAutoTopicCreation(),
			kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(conf))
		if err != nil {
			return err
		}
		defer cl.Close()
		return cl.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr()
	}
	if err := produce(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	load := make(chan error, 1)
	steady := client(t, cfg, kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(clientTLS(t, ca)), kgo.RecordRetries(0))
	go func() {
		for ctx.Err() == nil {
			if err := steady.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
				load <- err
				return
			}
		}
		load <- nil
	}()
	for range 5 {
		ca.Issue("served", certs.Request{Node: 1, Names: []string{"127.0.0.1"}})
		b.certs.Reloader.Read()
		if err := produce(); err != nil {
			t.Fatal(err)
		}
		if want := certs.Serial(b.certs.Identity.Certificate().Leaf); *serial.Load() != want {
			t.Errorf("a new connection got %s, not the new certificate %s", *serial.Load(), want)
		}
	}
	cancel()
	if err := <-load; err != nil {
		t.Errorf("a request failed: %v", err)
	}
}

// A21: a revoked certificate is refused, and the connections that have it are closed.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	cert, key := ca.Node(1)
	cfg := testConfig(t, map[string]string{
		"kafka.security": "ssl", "kafka.client_cert": "required", "tls.cert": cert, "tls.key": key, "tls.ca": ca.File,
		"auth.principal": "RULE:^CN=(.*)$/$1/", "raft.tls": "off", "admin.security": "open",
	})
	b := withoutACLs(t, cfg)
	pair := make([]string, 2)
	pair[0], pair[1] = ca.Client("billing")
	conf := clientTLS(t, ca, pair...)
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(conf))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if c := partsOf(b).wire.Clients()[0]; c.User != "billing" || !c.TLS || c.Certificate == "" {
		t.Errorf("%+v", c)
	}
	refused := func(conf *tls.Config) error { // with TLS 1.3 the client learns it after the handshake
		conn, err := tls.Dial("tcp", cfg.Kafka.Listen, conf)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(waitTimeout))
		_, err = conn.Read(make([]byte, 1))
		return err
	}
	if err := refused(clientTLS(t, ca)); err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Errorf("without a certificate: %v", err)
	}
	serial := certs.Serial(conf.Certificates[0].Leaf)
	if _, err := partsOf(b).controller.Submit(t.Context(),
		&metadata.RevokeCertificates{Serials: []string{serial}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the connections with the revoked certificate are closed", func() error {
		for _, c := range partsOf(b).wire.Clients() {
			if c.Certificate == serial {
				return errors.New("one is open")
			}
		}
		return nil
	})
	if err := refused(conf); err == nil || !strings.Contains(err.Error(), "bad certificate") {
		t.Errorf("with a revoked certificate: %v", err)
	}
}

// The start refuses a certificate that lacks an advertised name.
func TestStartWithoutAdvertisedName(t *testing.T) {
	cert, key := certstest.New(t).Node(1, "a.example.com")
	_, err := Start(t.Context(), Options{
		Config: testConfig(t, map[string]string{
			"kafka.security": "ssl", "kafka.advertised": "b.example.com", "tls.cert": cert, "tls.key": key,
		}),
	})
	if errors.Is(err, os.ErrNotExist) {
		t.Errorf("start: %v", err)
	}
	testkit.GoldenErr(t, "start", err)
}

// TestLoginsOfANode follows the first superuser from the file to the deletion, with real clients.
func TestLoginsOfANode(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 20)) // longer than the address of a socket
	secret := filepath.Join(t.TempDir(), "first")
	if err := os.WriteFile(secret, []byte("\ufeffadmin:s:ecret \r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := testConfig(t, map[string]string{
		"node.data_dir": dir, "kafka.security": "sasl_plaintext", "auth.first_user": secret,
		"kafka.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN", "raft.tls": "off", "admin.security": "open",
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
		err := wrong.Ping(t.Context())
		if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s: %v", bad.User, err)
		}
		testkit.GoldenErr(t, "wrong login", err) // the same for both, so that it reveals no names
	}
	clear := client(t, cfg, kgo.SASL(plain.Auth{User: "admin", Pass: "s:ecret "}.AsMechanism()))
	if err := clear.Ping(t.Context()); !errors.Is(err, kerr.UnsupportedSaslMechanism) {
		t.Errorf("PLAIN without TLS: %v", err)
	}

	if mode := testkit.Must(os.Stat(filepath.Join(dir, "local"))).Mode(); mode.Perm() != 0o700 {
		t.Errorf("the directory of the socket: %v", mode)
	}
	local := client(t, cfg, kgo.Dialer(func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
		err = vfs.WithShortPath(filepath.Join(dir, "local", "kafka.sock"), func(short string) (err error) {
			conn, err = (&net.Dialer{}).DialContext(ctx, "unix", short)
			return err
		})
		return conn, err
	}))
	if topics, err := kadm.NewClient(local).ListTopics(t.Context()); err != nil || !topics.Has("t") {
		t.Errorf("the local socket: %v, %v", topics, err)
	}
	s := partsOf(b)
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

func submit(t *testing.T, s *parts, change metadata.UserChange) {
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
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		s := c.parts(1)
		eventually(t, "all nodes answer", func() error {
			if silent := s.clients.Disconnect(t.Context(), "alice").Silent; len(silent) > 0 {
				return fmt.Errorf("nodes %v do not", silent)
			}
			return nil
		})
		c.Stop(3)
		if silent := s.clients.Disconnect(t.Context(), "alice").Silent; !slices.Equal(silent, []int32{3}) {
			t.Errorf("silent nodes: %v", silent)
		}
		if silent := s.clients.Sessions(t.Context()).Silent; !slices.Equal(silent, []int32{3}) {
			t.Errorf("nodes without a list of sessions: %v", silent)
		}
		for key, confirmed := range map[string]bool{"": true, "2.key": true, "3.key": false} {
			if err := s.clients.CloseSession(t.Context(), key); (err == nil) != confirmed {
				t.Errorf("the sign-out of %q: %v", key, err)
			}
		}
	})
}

// TestNodesWithTLS runs two nodes that accept only TLS. The certificate of one is revoked, and then replaced (A21).
func TestNodesWithTLS(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	c := newPair(t)
	for i := 1; i <= 2; i++ {
		c.config(i).Raft.TLS = "required"
		c.config(i).TLS.Cert, c.config(i).TLS.Key = ca.Node(ident.NodeID(i))
		c.config(i).TLS.CA = ca.File
	}
	c.Start(1, 2)
	c.serving(1, 2)
	c.produce(0, 10)
	s := c.parts(1)
	for _, p := range s.tr.Peers() {
		if !p.TLS {
			t.Errorf("node %d is connected without TLS", p.Node)
		}
	}
	stolen := certs.Serial(c.broker(2).certs.Identity.Certificate().Leaf)
	if _, err := s.controller.Submit(t.Context(),
		&metadata.RevokeCertificates{Serials: []string{stolen}, At: time.Now().UnixMilli()}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the revoked certificate ends the connections", func() error {
		if s.tr.Connected(2) {
			return errors.New("node 2 is connected")
		}
		return nil
	})
	ca.Node(2) // replaces the files
	c.broker(2).certs.Reloader.Read()
	eventually(t, "the new certificate connects the nodes", func() error {
		if !s.tr.Connected(2) {
			return errors.New("node 2 is not connected")
		}
		return nil
	})
	c.produce(10, 10)
}

// signedToken returns a token for a user, and lets the node accept its signature.
func signedToken(t *testing.T, cfg *config.Config, user string) string {
	t.Helper()
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	keys := fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","kid":"k","x":%q}]}`, encode(public))
	cfg.OAuth.Keys, cfg.OAuth.Principal = filepath.Join(t.TempDir(), "keys.json"), "sub"
	cfg.OAuth.Issuer, cfg.OAuth.Audiences, cfg.OAuth.AudienceClaim = "i", []string{"a"}, "aud"
	if err := os.WriteFile(cfg.OAuth.Keys, []byte(keys), 0o600); err != nil {
		t.Fatal(err)
	}
	text := encode([]byte(`{"alg":"EdDSA","kid":"k"}`)) + "." +
		encode(fmt.Appendf(nil, `{"iss":"i","aud":"a","sub":%q,"exp":%d}`, user, time.Now().Add(time.Hour).Unix()))
	return text + "." + encode(ed25519.Sign(key, []byte(text)))
}

// TestAdminPortWithUsers logs in at the admin port with a password, a token and a certificate, and is refused without
// the permission, with a wrong password and with a revoked certificate (A18, A21).
func TestAdminPortWithUsers(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	cfg := testConfig(t, nil)
	cfg.Admin.Security = "users"
	cfg.TLS.Cert, cfg.TLS.Key = ca.Node(1)
	cfg.TLS.CA = ca.File
	token := signedToken(t, cfg, "admin")
	cfg.OAuth.Superusers = []string{"admin"}
	c := newPair(t)
	c.Node(1).Config = cfg
	c.Start(1)
	c.serving(1)
	s := c.parts(1)
	v, err := sasl.NewVerifier(sasl.ScramSHA256, "right", sasl.GeneratedIterations)
	if err != nil {
		t.Fatal(err)
	}
	submit(t, s, metadata.UserChange{
		Name: "admin", Superuser: new(true), Set: map[string]metadata.Verifier{sasl.ScramSHA256: metadata.Verifier(v)},
	})
	submit(t, s, metadata.UserChange{
		Name: "billing", Set: map[string]metadata.Verifier{sasl.ScramSHA256: metadata.Verifier(v)},
	})
	if _, err := s.controller.Submit(t.Context(), &metadata.SetACLMode{Mode: metadata.ACLOn, At: 1}); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(ca.Client("visitor"))
	if err != nil {
		t.Fatal(err)
	}
	ask := func(user, password string, cert ...tls.Certificate) (int, error) {
		t.Helper()
		pool := x509.NewCertPool()
		data, err := os.ReadFile(ca.File)
		if err != nil || !pool.AppendCertsFromPEM(data) {
			t.Fatal(err)
		}
		client := http.Client{
			Timeout: waitTimeout,
			Transport: &http.Transport{
				DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: pool, Certificates: cert},
			},
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet,
			fmt.Sprintf("https://%s/v1/cluster", cfg.Admin.Listen), nil)
		if err != nil {
			t.Fatal(err)
		}
		switch user {
		case "":
		case "token":
			r.Header.Set("Authorization", "Bearer "+password)
		default:
			r.SetBasicAuth(user, password)
		}
		resp, err := client.Do(r)
		if err != nil {
			return 0, err
		}
		return resp.StatusCode, resp.Body.Close()
	}
	for _, one := range []struct {
		user, password string
		cert           []tls.Certificate
		want           int
	}{
		{"admin", "right", nil, http.StatusOK},
		{"admin", "wrong", nil, http.StatusUnauthorized},
		{"nobody", "right", nil, http.StatusUnauthorized},
		{"billing", "right", nil, http.StatusForbidden},
		{"", "", []tls.Certificate{pair}, http.StatusForbidden},
		{"admin", "right", []tls.Certificate{pair}, http.StatusOK},
		{"", "", nil, http.StatusUnauthorized},
		{"token", token, nil, http.StatusOK},
		{"token", token + "x", nil, http.StatusUnauthorized},
	} {
		if code, err := ask(one.user, one.password, one.cert...); err != nil || code != one.want {
			t.Errorf("%s with %.5s and %d certificates: %d, %v, want %d", one.user, one.password, len(one.cert), code,
				err, one.want)
		}
	}
	if _, err := s.controller.Submit(t.Context(),
		&metadata.RevokeCertificates{Serials: []string{certs.Serial(pair.Leaf)}, At: 1}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the revoked certificate is refused", func() error {
		if code, err := ask("admin", "right", pair); err == nil {
			return fmt.Errorf("status %d", code)
		}
		return nil
	})
}

// TestForeignCertificateBetweenNodes replaces the files of a node by those of another CA: the node goes on with the old
// pair. If it is restarted, it does not start. A node that an older release has started with them is refused, and the
// messages name the certificate.
func TestForeignCertificateBetweenNodes(t *testing.T) {
	t.Parallel()
	ca, foreign := certstest.New(t), certstest.New(t)
	c := newPair(t)
	for i := 1; i <= 2; i++ {
		c.config(i).Raft.TLS = "required"
		c.config(i).TLS.Cert, c.config(i).TLS.Key = ca.Node(ident.NodeID(i))
		c.config(i).TLS.CA = ca.File
	}
	c.Start(1, 2)
	c.serving(1, 2)
	cert, key := foreign.Node(2)
	for from, to := range map[string]string{cert: c.config(2).TLS.Cert, key: c.config(2).TLS.Key} {
		data, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c.broker(2).certs.Reloader.Read()
	files := c.broker(2).certs.Files()
	if len(files) != 2 || !strings.Contains(files[1].Problem, c.config(2).TLS.Cert) {
		t.Errorf("%+v", files)
	}
	c.produce(0, 10)
	c.Stop(2)
	_, refusal := Start(t.Context(), Options{Config: c.config(2)})
	testkit.GoldenErr(t, "start", refusal, testkit.MaskPattern(`x509: .*`, "<error of x509>"))
	c.config(2).TLS.CA = foreign.File // then the certificate fits to the settings of node 2, but not to those of node 1
	c.Start(2)
	for i, want := range map[int]string{
		1: "refuses the TLS certificate of node 2", 2: "refuses the TLS certificate of node 1",
	} {
		eventually(t, "the certificate is named as the reason", func() error {
			node := c.broker(i).Source()
			text := fmt.Sprint(node.Ready(), node.Warnings()) // the only voter of the metadata stays ready
			if !strings.Contains(text, want) {
				return fmt.Errorf("node %d: %s, want %s", i, text, want)
			}
			if strings.Contains(text, "start the nodes that are down") {
				t.Errorf("node %d gives wrong advice: %s", i, text)
			}
			return nil
		})
	}
}

// TestStartWhileCAIsReplaced starts a node whose own tls.ca lacks the CA of its certificate already. It starts while
// another node accepts the certificate, as with an older release.
func TestStartWhileCAIsReplaced(t *testing.T) {
	t.Parallel()
	old, next := certstest.New(t), certstest.New(t)
	both := filepath.Join(t.TempDir(), "both.crt")
	var text []byte
	for _, file := range []string{old.File, next.File} {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, data...)
	}
	if err := os.WriteFile(both, text, 0o600); err != nil {
		t.Fatal(err)
	}
	c := newPair(t)
	for i, ca := range map[int]*certstest.CA{1: next, 2: old} {
		c.config(i).Raft.TLS = "required"
		c.config(i).TLS.Cert, c.config(i).TLS.Key = ca.Node(ident.NodeID(i))
	}
	c.config(1).TLS.CA, c.config(2).TLS.CA = both, next.File
	if _, err := Start(t.Context(), Options{Config: c.config(2)}); err == nil {
		t.Error("started without a node that accepts the certificate")
	}
	c.Start(1, 2)
	c.serving(1, 2)
	if c.broker(2).certs.Identity.Warning() == "" {
		t.Error("no warning is reported")
	}
}

// withoutACLs starts a node that requires authentication, and lets each user do everything.
func withoutACLs(t *testing.T, cfg *config.Config) *Broker {
	t.Helper()
	c := alone(t, cfg, vfs.NewCrashableMem())
	eventually(t, "the node is ready", c.broker(1).Source().Ready)
	testkit.Must(partsOf(c.broker(1)).controller.Submit(t.Context(), &metadata.SetACLMode{Mode: metadata.ACLOff}))
	return c.broker(1)
}
