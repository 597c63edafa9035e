//go:build integration

package broker

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/certs/certstest"
)

// Rule A44: the clients of a removed CA lose their open connections at all ports, and the others keep theirs.
func TestRemovedCAEndsConnections(t *testing.T) {
	t.Parallel()
	ca, removed, file := certstest.New(t), certstest.New(t), filepath.Join(t.TempDir(), "clients.crt")
	kept := testkit.Must(os.ReadFile(ca.File))
	testkit.NoErr(t, os.WriteFile(file, slices.Concat(kept, testkit.Must(os.ReadFile(removed.File))), 0o600))
	cert, key := ca.Node(1)
	cfg := testConfig(t, map[string]string{
		"kafka.security": "ssl", "kafka.client_cert": "required", "raft.tls": "off", "admin.security": "users",
		"tls.cert": cert, "tls.key": key, "tls.client_ca": file, "registry.listen": testkit.Addr(t),
	})
	b := withoutACLs(t, cfg)

	browsers := map[string]*http.Client{}
	for user, signer := range map[string]*certstest.CA{"kept": ca, "removed": removed} {
		cert, key := signer.Client(user)
		conf := clientTLS(t, ca, cert, key)
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &conf.Certificates[0], nil
		}
		cl := client(t, cfg, kgo.DefaultProduceTopic("t"), kgo.DialTLSConfig(conf))
		testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr())
		browsers[user] = &http.Client{Transport: &http.Transport{TLSClientConfig: conf}}
		defer browsers[user].CloseIdleConnections()
	}
	wantStatus := func(user string, want int) {
		for _, url := range []string{cfg.Admin.Listen + "/v1/login", cfg.Registry.Listen + "/schemas/types"} {
			resp := testkit.Must(browsers[user].Get("https://" + url))
			body := testkit.Must(io.ReadAll(resp.Body))
			testkit.NoErr(t, resp.Body.Close())
			if resp.StatusCode != want || resp.Close != (want != http.StatusOK) {
				t.Errorf("%s at %s: %s: %s", user, url, resp.Status, body)
			}
		}
	}
	isConnected := func(user string) bool {
		return slices.ContainsFunc(partsOf(b).wire.Clients(), func(c *acl.Client) bool { return c.User == "CN="+user })
	}
	wantStatus("kept", http.StatusOK)
	wantStatus("removed", http.StatusOK)
	if !isConnected("removed") {
		t.Fatal("the client has no connection to lose")
	}

	testkit.NoErr(t, os.WriteFile(file, kept, 0o600))
	b.certs.Reloader.Read()

	wantStatus("kept", http.StatusOK)
	wantStatus("removed", http.StatusUnauthorized)
	eventually(t, "the Kafka connections of the removed CA are closed", func() error {
		if isConnected("removed") {
			return errors.New("one is open")
		}
		return nil
	})
	if !isConnected("kept") {
		t.Error("the client of the other CA has lost its connections")
	}
}
