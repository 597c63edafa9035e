package certs_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

func read(t *testing.T, file string) []byte {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestIssue checks that a node's certificate serves and connects, and that a client's certificate only connects and has
// no name of a node (A20).
func TestIssue(t *testing.T) {
	ca := certstest.New(t)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(read(t, ca.File))
	nodeCert, nodeKey := ca.Node(3, "kafka-3.example.com", "10.0.0.3")
	clientCert, clientKey := ca.Client("billing")
	for _, c := range []struct {
		cert, key, name string
		use             x509.ExtKeyUsage
		good            bool
	}{
		{nodeCert, nodeKey, "kafka-3.example.com", x509.ExtKeyUsageServerAuth, true},
		{nodeCert, nodeKey, "10.0.0.3", x509.ExtKeyUsageServerAuth, true},
		{nodeCert, nodeKey, "kafka-4.example.com", x509.ExtKeyUsageServerAuth, false},
		{nodeCert, nodeKey, "", x509.ExtKeyUsageClientAuth, true},
		{clientCert, clientKey, "", x509.ExtKeyUsageClientAuth, true},
		{clientCert, clientKey, "", x509.ExtKeyUsageServerAuth, false},
	} {
		if _, err := tls.LoadX509KeyPair(c.cert, c.key); err != nil {
			t.Fatal(err)
		}
		all, err := certs.Parse(read(t, c.cert))
		if err != nil {
			t.Fatal(err)
		}
		_, err = all[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: c.name, KeyUsages: []x509.ExtKeyUsage{c.use}})
		if (err == nil) != c.good {
			t.Errorf("%s as %q, use %d: %v", c.cert, c.name, c.use, err)
		}
		if uris := all[0].URIs; (c.cert == nodeCert) != (len(uris) == 1 && uris[0].String() == "chronik://node/3") {
			t.Errorf("%s has the URIs %v", c.cert, uris)
		}
	}
}

// TestReadAuthority checks that files are read as editors save them, and that errors name the cause.
func TestReadAuthority(t *testing.T) {
	now := time.Now()
	a, err := certs.NewAuthority("a", now, certs.CALifetime)
	if err != nil {
		t.Fatal(err)
	}
	b, err := certs.NewAuthority("b", now, certs.CALifetime)
	if err != nil {
		t.Fatal(err)
	}
	windows := func(text []byte) string { return "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n") }
	if _, err := certs.ReadAuthority([]byte(windows(a.Cert)), []byte(windows(a.Key))); err != nil {
		t.Errorf("with a byte-order mark and CR LF: %v", err)
	}
	ca, err := certs.ReadAuthority(a.Cert, a.Key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := ca.Issue(certs.Request{User: "u", From: now, Until: now.Add(2 * certs.CALifetime)})
	if err != nil {
		t.Fatal(err)
	}
	if all, err := certs.Parse(leaf.Cert); err != nil || all[0].NotAfter.After(ca.Expires()) {
		t.Errorf("a certificate outlives its CA: %v", err)
	}
	encrypted := "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"
	for name, files := range map[string][2]string{
		"no key":         {string(a.Cert), string(a.Cert)},
		"no certificate": {"", string(a.Key)},
		"another key":    {string(a.Cert), string(b.Key)},
		"a leaf":         {string(leaf.Cert), string(leaf.Key)},
		"encrypted key":  {string(a.Cert), encrypted},
	} {
		_, err := certs.ReadAuthority([]byte(files[0]), []byte(files[1]))
		testkit.GoldenErr(t, name, err)
	}
	if _, err := ca.Issue(certs.Request{
		User: "u", From: now.Add(2 * certs.CALifetime),
		Until: now.Add(3 * certs.CALifetime),
	}); err == nil {
		t.Error("an expired CA signs")
	}
}
