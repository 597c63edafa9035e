package broker

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
	"chronik/internal/security/sasl"
)

// TestNodesWithTLS runs two nodes that accept only TLS. The certificate of one is revoked, and then replaced (A21).
func TestNodesWithTLS(t *testing.T) {
	ca := certstest.New(t)
	c := newPair(t)
	for i := 1; i <= 2; i++ {
		c.cfg[i].Raft.TLS = "required"
		c.cfg[i].TLS.Cert, c.cfg[i].TLS.Key = ca.Node(ident.NodeID(i))
		c.cfg[i].TLS.CA = ca.File
	}
	c.start(1, 2)
	c.serving(1, 2)
	c.produce(0, 10)
	s := c.b[1].session()
	for _, p := range s.tr.Peers() {
		if !p.TLS {
			t.Errorf("node %d is connected without TLS", p.Node)
		}
	}
	stolen := certs.Serial(c.b[2].certs.Identity.Certificate().Leaf)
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
	c.b[2].certs.Reloader.Read()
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
	if err := os.WriteFile(cfg.OAuth.Keys, []byte(keys), 0o600); err != nil {
		t.Fatal(err)
	}
	text := encode([]byte(`{"alg":"EdDSA","kid":"k"}`)) + "." +
		encode(fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(time.Hour).Unix()))
	return text + "." + encode(ed25519.Sign(key, []byte(text)))
}

// TestAdminPortWithUsers logs in at the admin port with a password, a token and a certificate, and is refused without
// the right, with a wrong password and with a revoked certificate (A18, A21).
func TestAdminPortWithUsers(t *testing.T) {
	ca := certstest.New(t)
	cfg := testConfig(t, nil)
	cfg.Admin.Security = "users"
	cfg.TLS.Cert, cfg.TLS.Key = ca.Node(1)
	cfg.TLS.CA = ca.File
	token := signedToken(t, cfg, "admin")
	c := newPair(t)
	c.cfg[1] = cfg
	c.start(1)
	c.serving(1)
	s := c.b[1].session()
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
