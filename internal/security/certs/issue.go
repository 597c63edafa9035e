package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"slices"
	"time"

	"chronik/internal/base/ident"
)

const (
	// CALifetime is the usual lifetime of a CA.
	CALifetime = 10 * 365 * 24 * time.Hour
	// Lifetime is the usual lifetime of other certificates. Some clients refuse certificates for more than 825 days.
	Lifetime = 2 * 365 * 24 * time.Hour
	// clockError is how far the clock of another machine may be behind the issuer's.
	clockError = time.Hour

	nodeScheme = "chronik"
	nodeHost   = "node"
)

// Pair is a certificate and its private key, as PEM.
type Pair struct{ Cert, Key []byte }

// NodeURI returns the URI in the certificate of a node.
func NodeURI(id ident.NodeID) *url.URL {
	return &url.URL{Scheme: nodeScheme, Host: nodeHost, Path: "/" + id.String()}
}

// Authority is a CA with its private key.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// NewAuthority returns the files of a new CA.
func NewAuthority(name string, now time.Time, lifetime time.Duration) (Pair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             now.Add(-clockError),
		NotAfter:              now.Add(lifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true, // it signs no other CA
	}
	return sign(template, template, key, key)
}

// ReadAuthority reads the files of a CA. It also accepts the CA of another tool.
func ReadAuthority(cert, key []byte) (*Authority, error) {
	all, err := Parse(cert)
	if err != nil {
		return nil, fmt.Errorf("ca.crt: %w", err)
	}
	c := all[0]
	if !c.IsCA || (c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0) {
		return nil, fmt.Errorf("ca.crt: %s is not a CA", c.Subject)
	}
	k, err := parseKey(key)
	if err != nil {
		return nil, fmt.Errorf("ca.key: %w", err)
	}
	if !belongs(c, k) {
		return nil, errors.New("the private key does not belong to the certificate")
	}
	return &Authority{cert: c, key: k}, nil
}

// Serial returns a certificate's serial number as the metadata and the commands write it.
func Serial(c *x509.Certificate) string { return c.SerialNumber.Text(16) }

// Names returns the host names, IP addresses and URIs of a certificate.
func Names(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, u := range c.URIs {
		names = append(names, u.String())
	}
	return names
}

// Expires returns the end of the CA's lifetime.
func (a *Authority) Expires() time.Time { return a.cert.NotAfter }

// Request describes a certificate to issue. Exactly one of Node and User is set.
type Request struct {
	// Node is the id of a node. Its certificate serves clients and connects to other nodes.
	Node ident.NodeID
	// Names are the host names and IP addresses at which a node is reached.
	Names []string
	// User is the common name of a client's certificate.
	User string
	// From and Until limit the lifetime. The CA's lifetime limits it too.
	From, Until time.Time
}

// Issue returns a new key and its certificate.
func (a *Authority) Issue(r Request) (Pair, error) {
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: r.User},
		NotBefore:             r.From.Add(-clockError),
		NotAfter:              r.Until,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	if template.NotAfter.After(a.cert.NotAfter) {
		template.NotAfter = a.cert.NotAfter
	}
	if !template.NotAfter.After(r.From) {
		return Pair{}, fmt.Errorf("the CA has expired on %s", a.cert.NotAfter.Format(time.DateOnly))
	}
	if r.Node > 0 {
		template.Subject.CommonName = "chronik node " + r.Node.String()
		template.URIs = []*url.URL{NodeURI(r.Node)}
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		for _, name := range r.Names {
			if ip := net.ParseIP(name); ip != nil {
				template.IPAddresses = append(template.IPAddresses, ip)
			} else {
				template.DNSNames = append(template.DNSNames, name)
			}
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	return sign(template, a.cert, key, a.key)
}

// sign returns the pair of key, signed by the parent's key.
func sign(template, parent *x509.Certificate, key *ecdsa.PrivateKey, by crypto.Signer) (Pair, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return Pair{}, err
	}
	template.SerialNumber = serial
	cert, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), by)
	if err != nil {
		return Pair{}, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key) // the only form that Java reads
	if err != nil {
		return Pair{}, err
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
	}, nil
}
