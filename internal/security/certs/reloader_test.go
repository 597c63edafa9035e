package certs_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// reloader returns a Reloader whose clock and log the test has.
func reloader() (k *certs.Reloader, now *time.Time, log *bytes.Buffer) {
	now, log = new(time.Time), &bytes.Buffer{}
	*now = time.Now()
	return certs.NewReloader(slog.New(slog.NewTextHandler(log, nil)), func() time.Time { return *now }), now, log
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A23: the node keeps its certificate if the new files do not fit together, have expired or lack a name.
func TestReplacedCertificate(t *testing.T) {
	ca := certstest.New(t)
	k, now, log := reloader()
	cert, key := ca.Issue("served", certs.Request{Node: 1, Names: []string{"a.example.com"}})
	id, err := k.Identity(certs.IdentityFiles{
		Setting: "tls.cert", Cert: cert, Key: key, Names: []string{"a.example.com"},
	})
	if err != nil {
		t.Fatal(err)
	}
	first := id.Certificate()
	masks := []testkit.Mask{testkit.MaskTimes, testkit.MaskDurations}
	expect := func(what string) {
		t.Helper()
		log.Reset()
		k.Read()
		if id.Certificate() != first || log.Len() == 0 || k.Status()[0].Problem == "" {
			t.Errorf("%s: replaced %v, log %s, status %+v", what, id.Certificate() != first, log, k.Status())
		}
		testkit.Golden(t, what, log.String(), masks...)

		log.Reset()
		k.Read()
		if log.Len() > 0 {
			t.Errorf("%s: reported again at once: %s", what, log)
		}
		*now = now.Add(time.Hour)
		k.Read()
		testkit.Golden(t, what, log.String(), masks...) // it is reported again
		log.Reset()
	}
	good := func(node int) {
		t.Helper()
		ca.Issue("served", certs.Request{
			Node: 1, Names: []string{"a.example.com"},
			Until: now.Add(100 * 24 * time.Hour),
		})
		k.Read()
		if id.Certificate() == first || k.Status()[0].Problem != "" {
			t.Fatalf("good certificate %d is not used: %s", node, log)
		}
		first = id.Certificate()
	}
	good(1)
	_, other := ca.Issue("other", certs.Request{Node: 1, Names: []string{"a.example.com"}})
	copyFile(t, other, key)
	expect("another key")
	good(2)
	ca.Issue("served", certs.Request{Node: 1, Names: []string{"b.example.com"}})
	expect("another name")
	good(3)
	ca.Issue("served", certs.Request{
		Node: 1, Names: []string{"a.example.com"}, From: now.Add(-48 * time.Hour), Until: now.Add(-24 * time.Hour),
	})
	expect("expired")
	good(4)
	if err := os.Remove(key); err != nil {
		t.Fatal(err)
	}
	expect("no key")
	good(5)
	*now = now.Add(95 * 24 * time.Hour)
	expect("expires soon")
}

// A node with an expired certificate starts, and uses the next one.
func TestExpiredAtStart(t *testing.T) {
	ca := certstest.New(t)
	k, now, log := reloader()
	cert, key := ca.Issue("n",
		certs.Request{Node: 1, Names: []string{"a"}, From: now.Add(-48 * time.Hour), Until: now.Add(-time.Hour)})
	id, err := k.Identity(certs.IdentityFiles{Setting: "tls.cert", Cert: cert, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	k.Read()
	testkit.Golden(t, "log", log.String(), testkit.MaskTimes)
	ca.Issue("n", certs.Request{Node: 1, Names: []string{"a"}})
	k.Read()
	if !id.Certificate().Leaf.NotAfter.After(*now) {
		t.Errorf("the new certificate is not used: %s", log)
	}
}

func TestUnusableFiles(t *testing.T) {
	ca := certstest.New(t)
	cert, key := ca.Node(1)
	clientCert, clientKey := ca.Client("billing")
	dir := t.TempDir()
	write := func(name string, data []byte) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	locked := write("locked", pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("x")}))
	corrupt := write("corrupt", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("secret")}))
	for _, tc := range []struct{ cert, key string }{
		{cert, filepath.Join(dir, "none")},
		{key, key},
		{cert, cert},
		{cert, locked},
		{cert, corrupt},
		{write("empty", nil), key},
		{write("text", []byte("hello")), key},
		{write("jks", []byte("\xfe\xed\xfe\xed\x00\x00")), key},
		{write("der", []byte("\x30\x82\x01\x01\x00")), key},
		{write("cut", []byte("-----BEGIN CERTIFICATE-----\nMIIB")), key},
		{dir, key},
		{clientCert, clientKey},
	} {
		k, _, _ := reloader()
		_, err := k.Identity(certs.IdentityFiles{
			Setting: "tls.cert", Cert: tc.cert, Key: tc.key, Uses: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		})
		testkit.GoldenErr(t, filepath.Base(tc.cert)+" and "+filepath.Base(tc.key), err)
	}
}

// Files are read as editors, YAML files and other tools write them.
func TestUnusualFiles(t *testing.T) {
	ca := certstest.New(t)
	cert, key := ca.Node(1)
	read := func(file string) string {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	all := read(ca.File) + "# M\xfcller\n" + read(key) + read(cert) // the CA first, and everything in one file
	for name, text := range map[string]string{
		"windows":  "\ufeff" + strings.ReplaceAll(read(key)+read(cert), "\n", "\r\n"),
		"indented": "    " + strings.ReplaceAll(all, "\n", "\n    "),
		"mixed":    all,
	} {
		file := filepath.Join(t.TempDir(), "node.pem")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		k, _, _ := reloader()
		id, err := k.Identity(certs.IdentityFiles{
			Setting: "tls.cert", Cert: file, Key: file, Names: []string{"localhost"},
		})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if id.Certificate().Leaf.IsCA {
			t.Errorf("%s: the CA's certificate is the first", name)
		}
	}
}

func TestReplacedCAs(t *testing.T) {
	old, next := certstest.New(t), certstest.New(t)
	k, _, log := reloader()
	cas, err := k.CAs("tls.ca", old.File)
	if err != nil {
		t.Fatal(err)
	}
	first := cas.Pool()
	k.Read()
	if cas.Pool() != first {
		t.Error("the same file gives another pool")
	}
	copyFile(t, next.File, old.File)
	k.Read()
	if cas.Pool() == first {
		t.Errorf("the new CA is not used: %s", log)
	}
}

func TestRunEnds(t *testing.T) {
	k, _, _ := reloader()
	k.Run(t.Context()) // has no files
	if _, err := k.CAs("tls.ca", certstest.New(t).File); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	k.Run(ctx)
}

// A28: the log names the cause of a failed handshake.
func TestExplain(t *testing.T) {
	ca, foreign := certstest.New(t), certstest.New(t)
	pool := func(c *certstest.CA) *x509.CertPool {
		k, _, _ := reloader()
		cas, err := k.CAs("tls.ca", c.File)
		if err != nil {
			t.Fatal(err)
		}
		return cas.Pool()
	}
	pair := func(cert, key string) []tls.Certificate {
		c, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{c}
	}
	yesterday := time.Now().Add(-24 * time.Hour)
	own := pair(ca.Node(1))
	required := &tls.Config{Certificates: own, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool(ca)}
	for name, tc := range map[string]struct {
		server, client *tls.Config
	}{
		"unknown CA": {
			&tls.Config{Certificates: own}, &tls.Config{RootCAs: pool(foreign)},
		},
		"wrong name": {
			&tls.Config{Certificates: own}, &tls.Config{RootCAs: pool(ca), ServerName: "other"},
		},
		"old version": {
			&tls.Config{Certificates: own, MinVersion: tls.VersionTLS12},
			&tls.Config{RootCAs: pool(ca), MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11},
		},
		"no certificate": {required, &tls.Config{RootCAs: pool(ca)}},
		"foreign client": {
			required, &tls.Config{RootCAs: pool(ca), GetClientCertificate: always(pair(foreign.Client("billing")))},
		},
		"expired client": {
			required, &tls.Config{
				RootCAs: pool(ca),
				GetClientCertificate: always(pair(ca.Issue("x",
					certs.Request{User: "x", From: yesterday, Until: yesterday.Add(time.Hour)}))),
			},
		},
		"client without TLS": {&tls.Config{Certificates: own}, nil},
	} {
		err := handshake(t, tc.server, tc.client)
		if err == nil {
			t.Fatalf("%s: the handshake succeeds", name)
		}
		testkit.Golden(t, name, certs.Explain(err), testkit.MaskTimes)
	}
}

func always(c []tls.Certificate) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c[0], nil }
}

// handshake returns the server's error. Without a configuration, the client sends text.
func handshake(t *testing.T, server, client *tls.Config) error {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	done := make(chan struct{})
	go func() {
		defer close(done)
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			return
		}
		defer func() { _ = c.Close() }()
		if client == nil {
			_, _ = c.Write([]byte("GET / HTTP/1.1\r\n"))
		} else {
			if client.ServerName == "" {
				client.ServerName = "localhost"
			}
			tc := tls.Client(c, client)
			_ = tc.Handshake()
		}
		_, _ = c.Read(make([]byte, 1)) // until the server has closed
	}()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	tc := tls.Server(c, server)
	err = tc.Handshake()
	_ = c.Close()
	<-done
	return err
}
