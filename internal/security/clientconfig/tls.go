package clientconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"strings"

	"chronik/internal/security/certs"
)

// readTLS reads the certificates. Without a CA, those of the system count, as for other clients.
func (r *reader) readTLS() error {
	r.f.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	if err := r.checkStoreTypes(); err != nil {
		return err
	}
	if err := r.readCA(); err != nil {
		return err
	}
	if err := r.readCertificate(); err != nil {
		return err
	}
	algorithm, _, err := r.text("ssl.endpoint.identification.algorithm")
	if err != nil {
		return err
	}
	if _, set := r.found["ssl.endpoint.identification.algorithm"]; set &&
		(algorithm == "" || strings.EqualFold(algorithm, "none")) {
		ignoreNames(r.f.TLS)
	}
	verify, _, err := r.text("enable.ssl.certificate.verification")
	if strings.EqualFold(verify, "false") {
		r.f.TLS.InsecureSkipVerify, r.f.TLS.VerifyConnection = true, nil // the file asks for it
	}
	return err
}

// ignoreNames makes the client accept a certificate of its CA for another name.
func ignoreNames(c *tls.Config) {
	c.InsecureSkipVerify = true // VerifyConnection checks the rest
	c.VerifyConnection = func(s tls.ConnectionState) error {
		opts := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		_, err := s.PeerCertificates[0].Verify(opts)
		return err
	}
}

// readCA reads the certificates of CAs, from the file itself or from another one.
func (r *reader) readCA() error {
	pool := x509.NewCertPool()
	found, err := r.addCA(pool)
	if found {
		r.f.TLS.RootCAs = pool
	}
	return err
}

// addCA adds the CAs of the file to pool, and reports whether there are any.
func (r *reader) addCA(pool *x509.CertPool) (bool, error) {
	data, from, err := r.pem([]string{"ssl.truststore.certificates", "ssl.ca.pem"},
		[]string{"ssl.truststore.location", "ssl.ca.location"})
	if err != nil || data == nil {
		return false, err
	}
	if pool.AppendCertsFromPEM(withLineBreaks(data)) {
		return true, nil
	}
	if !certs.IsKeystore(data) {
		return false, r.errorf(from, storeAdvice, "it has no certificate in a known format")
	}
	all, err := x509.ParseCertificates(data) // some tools save a certificate in this form
	if err != nil {
		all, err = r.trustStore(data, from)
		r.f.TrustStore = r.f.CA
		r.f.CA = ""
	}
	for _, cert := range all {
		pool.AddCert(cert)
	}
	return err == nil, err
}

// readCertificate reads the client's own certificate and its key.
func (r *reader) readCertificate() error {
	chain, from, err := r.pem([]string{"ssl.keystore.certificate.chain", "ssl.certificate.pem"},
		[]string{"ssl.keystore.location", "ssl.certificate.location"})
	if err != nil || chain == nil {
		return err
	}
	if from == "ssl.keystore.location" && certs.IsKeystore(chain) && !bytes.Contains(chain, []byte("-----BEGIN")) {
		r.f.TLS.Certificates, err = r.keyStore(chain, from)
		return err
	}
	key, keyFrom, err := r.pem([]string{"ssl.keystore.key", "ssl.key.pem"}, []string{"ssl.key.location"})
	if err != nil {
		return err
	}
	if key == nil {
		key, keyFrom = chain, from // Java has both in one file
	}
	chain = withLineBreaks(chain)
	pair, err := certs.ParsePair(chain, withLineBreaks(key))
	switch {
	case errors.Is(err, certs.ErrEncrypted):
		if pair, err = r.encryptedPair(chain, key, keyFrom); err != nil {
			return err
		}
	case err != nil:
		return r.errorf(from, "", "%w", err)
	}
	r.f.TLS.Certificates = []tls.Certificate{*pair}
	return nil
}

// pem returns the content of the first property that exists: the PEM text itself, or the file that the property names.
// It also returns the property's name. The result is nil if there is none.
func (r *reader) pem(inline, files []string) (data []byte, name string, err error) {
	if text, name, err := r.text(inline...); err != nil || text != "" {
		return []byte(text), name, err
	}
	path, name, err := r.text(files...)
	if err != nil || path == "" || path == "probe" { // librdkafka's word for the certificates of the system
		return nil, name, err
	}
	path = r.path(path)
	if data, err = os.ReadFile(path); err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return nil, name, r.errorf(name,
				"a relative path begins in the working directory or beside the client properties file", "%w", err)
		}
		return nil, name, r.errorf(name, "", "%w", err)
	}
	switch name {
	case "ssl.truststore.location", "ssl.ca.location":
		r.f.CA = path
	case "ssl.keystore.location", "ssl.certificate.location":
		r.f.Certificate = path
	}
	return data, name, nil
}
