package certstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"testing"
	"time"

	"chronik/internal/security/certs"
)

// NewIntermediate returns an intermediate CA, and the file with the certificate of the CA that has signed it.
func NewIntermediate(t testing.TB) (ca *CA, root string) {
	t.Helper()
	rootKey, key := newKey(t), newKey(t)
	above := template("test root", 1)
	der, err := x509.CreateCertificate(rand.Reader, above, above, rootKey.Public(), rootKey)
	if err != nil {
		t.Fatal(err)
	}
	if above, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	own, err := x509.CreateCertificate(rand.Reader, template("test intermediate CA", 2), above, key.Public(), rootKey)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	ca = &CA{t: t, dir: t.TempDir()}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own})
	if ca.self, err = certs.ReadAuthority(cert,
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})); err != nil {
		t.Fatal(err)
	}
	ca.File = ca.write("intermediate.crt", cert)
	return ca, ca.write("root.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Named issues a certificate as other tools do: for servers and clients, and without the URI of a node.
func (c *CA) Named(name string) (cert, key string) {
	c.t.Helper()
	pair, err := tls.LoadX509KeyPair(c.File, c.Key())
	if err != nil {
		c.t.Fatal(err)
	}
	own := newKey(c.t)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject:      pkix.Name{CommonName: name},
		DNSNames:     []string{name},
		SerialNumber: big.NewInt(3),
		NotBefore:    time.Now(),
		NotAfter:     time.Now().Add(time.Hour),
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, pair.Leaf, own.Public(), pair.PrivateKey)
	if err != nil {
		c.t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(own)
	if err != nil {
		c.t.Fatal(err)
	}
	return c.write(name+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		c.write(name+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}))
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func template(name string, serial int64) *x509.Certificate {
	return &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		SerialNumber:          big.NewInt(serial),
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(certs.CALifetime),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
}
