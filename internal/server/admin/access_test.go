package admin

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/security/certs/certstest"
)

// patterns returns the operation of each route.
func patterns() map[string]*adminapi.Operation {
	all := map[string]*adminapi.Operation{}
	for _, op := range adminapi.Operations() {
		for _, pattern := range op.Patterns() {
			all[pattern] = op
		}
	}
	return all
}

// rights is an Access. Each user has the password "right" and the permissions that the map names.
type rights map[string]string

func (r rights) Login(_ context.Context, c Credentials) (*acl.Client, error) {
	switch {
	case c.CertUser != "":
		return &acl.Client{User: c.CertUser}, nil
	case c.Session != "":
		return &acl.Client{User: strings.TrimPrefix(c.Session, "key-of-"), Until: time.Unix(1, 0)}, nil
	case c.Token == "token":
		return &acl.Client{User: "tokens"}, nil
	case c.Basic && c.Password == "right":
		return &acl.Client{User: c.User}, nil
	case c.Basic && c.Password == "too new":
		return nil, ErrUsersNotCurrent
	case c.Basic:
		return nil, errors.New("wrong name or password")
	}
	return nil, ErrNoLogin
}

func (r rights) OpenSession(ctx context.Context, c Credentials) (string, *acl.Client, error) {
	client, err := r.Login(ctx, c)
	if err != nil {
		return "", nil, err
	}
	return "key-of-" + client.User, client, nil
}

func (r rights) CloseSession(_ context.Context, key string) error {
	if key == "frozen" {
		return context.DeadlineExceeded
	}
	return nil
}

func (r rights) May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	right := map[acl.Operation]string{acl.Describe: "describe", acl.Alter: "alter", acl.Read: "read:" + name}[op]
	return (typ == acl.Cluster) == (op != acl.Read) && strings.Contains(r[c.User], right)
}

func (r rights) Superuser(c *acl.Client) bool { return strings.Contains(r[c.User], "superuser") }

// TestRights asks for every route without a login, and as users with each right (A18).
func TestRights(t *testing.T) {
	opt := optionsOf(&fake{t})
	opt.Access = rights{
		"none": "", "describe": "describe", "reader": "describe read:orders", "alter": "alter", "root": "superuser",
	}
	s := opt.server()
	allowed := map[adminapi.Permission]string{
		adminapi.NeedsNone:          "none describe reader alter root",
		adminapi.NeedsLogin:         "none describe reader alter root",
		adminapi.NeedsACLs:          "none describe reader alter root", // the handler checks them, as in rule K4
		adminapi.NeedsDescribe:      "describe reader",
		adminapi.NeedsReadTopic:     "reader",
		adminapi.NeedsAlter:         "alter",
		adminapi.NeedsSuperuser:     "root",
		adminapi.NeedsAdministrator: "root", // rule M18
	}
	for pattern, op := range patterns() {
		if op.Name == "LogIn" { // it checks the credentials itself, and TestLogin has it
			continue
		}
		method, path, _ := strings.Cut(pattern, " ")
		if strings.HasPrefix(path, "/debug/pprof/") {
			path = "/debug/pprof/" // the others take their time
		}
		path = strings.NewReplacer("{node}", "3", "{user}", "u", "{topic}", "orders", "{mirror}", "m").Replace(path)
		if method == http.MethodGet {
			path += "?topic=orders"
		}
		ask := func(user string, encrypted bool) int {
			r := httptest.NewRequest(method, path, nil)
			r.TLS = nil
			if encrypted {
				r.TLS = &tls.ConnectionState{}
			}
			if user != "" {
				r.SetBasicAuth(user, "right")
			}
			w := httptest.NewRecorder()
			s.http.Handler.ServeHTTP(w, r)
			return w.Code
		}
		for user := range opt.Access.(rights) {
			code := ask(user, true)
			if want := strings.Contains(allowed[op.Needs], user); want != (code != http.StatusForbidden) {
				t.Errorf("%s as %s: %d", pattern, user, code)
			}
		}
		open := op.Needs == adminapi.NeedsNone
		if code := ask("", true); open != (code != http.StatusUnauthorized) {
			t.Errorf("%s without a login: %d", pattern, code)
		}
		if code := ask("root", false); open != (code != http.StatusForbidden) {
			t.Errorf("%s without TLS: %d", pattern, code)
		}
		// The console's files are public. What they show needs a login.
		public := []string{
			"GET /healthz", "GET /readyz", "GET /{$}", "GET /console/", "POST /v1/logout", "GET /v1/login/oidc",
			"POST /v1/login/oidc/begin", "POST /v1/login/oidc/finish",
		}
		if open != slices.Contains(public, pattern) {
			t.Errorf("%s is open", pattern)
		}
	}
}

// Clients do not repeat a request after 401.
func TestStartingNodeAsksToTryAgain(t *testing.T) {
	opt := optionsOf(&fake{t})
	opt.Access = rights{}
	for path, method := range map[string]string{"/v1/denied": http.MethodGet, "/v1/login": http.MethodPost} {
		r, w := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
		r.TLS = &tls.ConnectionState{}
		r.SetBasicAuth("root", "too new")
		opt.server().http.Handler.ServeHTTP(w, r)
		if w.Code != http.StatusServiceUnavailable {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}

// waiting is a node that does not serve yet.
type waiting struct{ fake }

func (w *waiting) Ready() error { return errors.New("topic secret has no leader") }

// TestReadyHidesReasons checks that only users with Describe Cluster learn why a node is not ready (A18).
func TestReadyHidesReasons(t *testing.T) {
	opt := optionsOf(&waiting{fake{t}})
	opt.Access = rights{"describe": "describe", "none": ""}
	for user, want := range map[string]string{
		"describe": "topic secret has no leader\n", "none": "not ready\n", "": "not ready\n",
	} {
		r := httptest.NewRequest(http.MethodGet, "https://a/readyz", nil)
		if user != "" {
			r.SetBasicAuth(user, "right")
		}
		w := httptest.NewRecorder()
		opt.server().http.Handler.ServeHTTP(w, r)
		if w.Code != http.StatusServiceUnavailable || w.Body.String() != want {
			t.Errorf("%q: %d %q", user, w.Code, w.Body)
		}
	}
}

// TestOtherOrigins checks that web pages of other origins change nothing, also if their host name has this node's
// address (A19). Programs that are no browsers pass with any name.
func TestOtherOrigins(t *testing.T) {
	opt := optionsOf(&fake{t})
	opt.Names = []string{"kafka-1.example.com"}
	s := opt.server()
	for _, c := range []struct {
		method, host string
		header       [2]string
		good         bool
	}{
		{"POST", "kafka-1.example.com:9292", [2]string{}, true},
		{"POST", "alias.example.com:9292", [2]string{}, true},
		{"POST", "kafka-1.example.com:9292", [2]string{"Origin", "http://kafka-1.example.com:9292"}, true},
		{"POST", "127.0.0.1:9292", [2]string{"Origin", "http://127.0.0.1:9292"}, true},
		{"POST", "[::1]:9292", [2]string{"Sec-Fetch-Site", "same-origin"}, true},
		{"POST", "localhost", [2]string{"Origin", "http://localhost"}, true},
		{"POST", "127.0.0.1:9292", [2]string{"Origin", "http://evil.example.com"}, false},
		{"POST", "127.0.0.1:9292", [2]string{"Origin", "null"}, false},
		{"POST", "127.0.0.1:9292", [2]string{"Sec-Fetch-Site", "cross-site"}, false},
		{"POST", "evil.example.com:9292", [2]string{"Origin", "http://evil.example.com:9292"}, false},
		{"POST", "evil.example.com:9292", [2]string{"Sec-Fetch-Site", "same-origin"}, false},
		{"POST", "evil.example.com:9292", [2]string{"User-Agent", "Mozilla/5.0"}, false},
		{"GET", "evil.example.com:9292", [2]string{"Origin", "http://other.example.com"}, false},
		{"GET", "evil.example.com:9292", [2]string{"User-Agent", "Mozilla/5.0"}, false},
		{"GET", "alias.example.com:9292", [2]string{"User-Agent", "Prometheus/3.5"}, true},
		{"GET", "localhost:9292", [2]string{"Sec-Fetch-Site", "cross-site"}, true},
	} {
		path := map[string]string{"POST": "/v1/cluster/nodes/3/drain", "GET": "/v1/cluster"}[c.method]
		r := httptest.NewRequest(c.method, "http://"+c.host+path, nil)
		if c.header[0] != "" {
			r.Header.Set(c.header[0], c.header[1])
		}
		w := httptest.NewRecorder()
		s.http.Handler.ServeHTTP(w, r)
		if (w.Code == http.StatusOK) != c.good {
			t.Errorf("%s %s with %v: %d %s", c.method, c.host, c.header, w.Code, w.Body)
		}
	}
}

// TestBothProtocols asks one port with TLS and without, and logs in by a certificate, a password and a token.
func TestBothProtocols(t *testing.T) {
	ca := certstest.New(t)
	pair, err := tls.LoadX509KeyPair(ca.Node(1))
	if err != nil {
		t.Fatal(err)
	}
	mine, err := tls.LoadX509KeyPair(ca.Client("billing"))
	if err != nil {
		t.Fatal(err)
	}
	pool, data := x509.NewCertPool(), bytes.Buffer{}
	f, err := os.Open(ca.File)
	if err == nil {
		_, err = io.Copy(&data, f)
		_ = f.Close()
	}
	if err != nil || !pool.AppendCertsFromPEM(data.Bytes()) {
		t.Fatal(err)
	}
	opt := optionsOf(&fake{t})
	opt.TLS = &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: pool,
	}
	opt.User = func(c *x509.Certificate) string { return c.Subject.CommonName }
	opt.Access = rights{"billing": "describe", "tokens": "describe", "named": "describe"}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := opt.server()
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	silent, err := net.Dial("tcp", l.Addr().String()) // it keeps no other connection waiting, and ends with the server
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	for _, c := range []struct {
		url    string
		cert   bool
		header string
		want   int
	}{
		{"http://" + l.Addr().String() + "/healthz", false, "", http.StatusOK},
		{"http://" + l.Addr().String() + "/v1/cluster", false, "", http.StatusForbidden},
		{"https://" + l.Addr().String() + "/v1/cluster", false, "", http.StatusUnauthorized},
		{"https://" + l.Addr().String() + "/v1/cluster", true, "", http.StatusOK},
		{"https://" + l.Addr().String() + "/v1/cluster", false, "Bearer token", http.StatusOK},
		{"https://" + l.Addr().String() + "/v1/cluster", false, "Basic bmFtZWQ6cmlnaHQ=", http.StatusOK},
	} {
		conf := &tls.Config{RootCAs: pool}
		if c.cert {
			conf.Certificates = []tls.Certificate{mine}
		}
		client := http.Client{
			Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}, Timeout: 30 * time.Second,
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.url, nil)
		if err != nil {
			t.Fatal(err)
		}
		if c.header != "" {
			r.Header.Set("Authorization", c.header)
		}
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != c.want {
			t.Errorf("%s, certificate %v, %q: %d, want %d", c.url, c.cert, c.header, resp.StatusCode, c.want)
		}
	}
	if err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
}

// logLines passes each line of a log to a test.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestRefusedCertificateIsRecorded(t *testing.T) {
	ca, foreign := certstest.New(t), certstest.New(t)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(testkit.Must(os.ReadFile(ca.File)))
	lines := make(logLines, 10)
	log := audit.New(slog.New(slog.NewTextHandler(lines, nil)))
	defer log.Close()

	s := NewRegistryServer(Options{Log: slog.New(slog.DiscardHandler), TLS: &tls.Config{
		Certificates: []tls.Certificate{testkit.Must(tls.LoadX509KeyPair(ca.Node(1)))},
		ClientAuth:   tls.VerifyClientCertIfGiven, ClientCAs: pool,
		VerifyConnection: func(tls.ConnectionState) error { return acl.ErrCredentialsRevoked },
	}})
	s.SetNode(Node{Audit: log})
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()

	for want, issuer := range map[string]*certstest.CA{"revoked": ca, "not signed by a trusted CA": foreign} {
		pair := testkit.Must(tls.LoadX509KeyPair(issuer.Client("billing")))
		conn := testkit.Must(tls.Dial("tcp", l.Addr().String(), &tls.Config{
			RootCAs:              pool,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
		}))
		var got string
		select {
		case got = <-lines:
		case <-time.After(time.Minute): // only a guard against a hang
		}
		if !strings.Contains(got, want) || !strings.Contains(got, "addr=127.0.0.1 listener=registry") {
			t.Errorf("want %q in %q", want, got)
		}
		_ = conn.Close()
	}
	testkit.NoErr(t, errors.Join(s.Close(t.Context()), <-served))
}
