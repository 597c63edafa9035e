// Package certstest issues certificates for tests.
package certstest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/security/certs"
)

// CA is a CA for one test.
type CA struct {
	t    testing.TB
	dir  string
	self *certs.Authority
	// File is the CA's certificate.
	File string
}

// New returns a new CA. Its files are removed after the test.
func New(t testing.TB) *CA { return NewUntil(t, time.Now().Add(certs.CALifetime)) }

// NewUntil returns a new CA that expires at the given time.
func NewUntil(t testing.TB, end time.Time) *CA {
	t.Helper()
	pair, err := certs.NewAuthority("test CA", time.Now(), time.Until(end))
	if err != nil {
		t.Fatal(err)
	}
	self, err := certs.ReadAuthority(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	c := &CA{t: t, dir: t.TempDir(), self: self}
	c.File = c.write("ca.crt", pair.Cert)
	c.write("ca.key", pair.Key)
	return c
}

// Key returns the file of the CA's key.
func (c *CA) Key() string { return filepath.Join(c.dir, "ca.key") }

// Node issues the certificate of a node with these names, or with localhost, 127.0.0.1 and ::1. It returns the files.
func (c *CA) Node(id ident.NodeID, names ...string) (cert, key string) {
	c.t.Helper()
	if len(names) == 0 {
		names = []string{"localhost", "127.0.0.1", "::1"}
	}
	return c.Issue("node-"+id.String(), certs.Request{Node: id, Names: names})
}

// Client issues the certificate of a client. It returns the files.
func (c *CA) Client(user string) (cert, key string) {
	c.t.Helper()
	return c.Issue(user, certs.Request{User: user})
}

// Issue issues any certificate and returns its files. Without From and Until it is valid for a day from now. A second
// certificate of the same name replaces the files.
func (c *CA) Issue(name string, r certs.Request) (cert, key string) {
	c.t.Helper()
	if r.From.IsZero() {
		r.From = time.Now()
	}
	if r.Until.IsZero() {
		r.Until = r.From.Add(24 * time.Hour)
	}
	pair, err := c.self.Issue(r)
	if err != nil {
		c.t.Fatal(err)
	}
	return c.write(name+".crt", pair.Cert), c.write(name+".key", pair.Key)
}

func (c *CA) write(name string, data []byte) string {
	c.t.Helper()
	file := filepath.Join(c.dir, name)
	if err := os.WriteFile(file, data, 0o600); err != nil {
		c.t.Fatal(err)
	}
	return file
}
