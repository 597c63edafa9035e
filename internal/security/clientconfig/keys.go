package clientconfig

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"regexp"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"

	"chronik/internal/security/certs"
)

// pairOf returns a key with its certificate and the issuers of that. A store may have other certificates, too.
func pairOf(key any, all []*x509.Certificate) (pair tls.Certificate, err error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return pair, errors.New("chronik supports only keys of RSA, ECDSA and Ed25519")
	}
	i := slices.IndexFunc(all, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(signer.Public())
	})
	if i < 0 {
		return pair, errors.New("the key does not belong to the certificate")
	}
	pair = tls.Certificate{PrivateKey: signer, Leaf: all[i]}
	for i >= 0 {
		last := all[i]
		pair.Certificate = append(pair.Certificate, last.Raw)
		all = slices.DeleteFunc(all, last.Equal)
		i = slices.IndexFunc(all, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) })
	}
	return pair, nil
}

var pemBlock = regexp.MustCompile(`(-----BEGIN [A-Z0-9 ]+-----)([A-Za-z0-9+/=\s]*)(-----END [A-Z0-9 ]+-----)`)

// withLineBreaks repairs a PEM text whose lines were joined, as those of a property are.
func withLineBreaks(text []byte) []byte { return pemBlock.ReplaceAll(text, []byte("\n$1\n$2\n$3\n")) }

// encryptedPair returns the certificates of a PEM text with their encrypted key, which the setting from has named.
func (r *reader) encryptedPair(chain, key []byte, from string) (*tls.Certificate, error) {
	all, err1 := certs.Parse(chain)
	password, err2 := r.provided(keyPasswordName)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	unsupported := r.errorf(from, "convert it: openssl pkcs8 -topk8 -v2 aes-256-cbc -in KEY -out NEW",
		"chronik does not support the encryption of this key")
	block, rest := pem.Decode(withLineBreaks(key))
	for block != nil && block.Type != "ENCRYPTED PRIVATE KEY" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return nil, unsupported
	}
	store, err := storeAround(block.Bytes, all[0], password)
	if err != nil {
		return nil, r.errorf(from, "", "%w", err)
	}
	private, _, err := pkcs12.Decode(store, password)
	switch {
	case err != nil && strings.Contains(err.Error(), "supported"): // The library drops the type of this error.
		return nil, unsupported
	case err != nil:
		return nil, r.errorf(keyPasswordName, "", "%w", errKeyPassword)
	}
	pair, err := pairOf(private, all)
	if err != nil {
		return nil, r.errorf(from, "", "%w", err)
	}
	return &pair, nil
}

// The identifiers of RFC 7292 and RFC 8018.
var (
	oidData        = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidKeyBag      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertBag     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidCertificate = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidPBKDF2      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidPBMAC1      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidHMACSHA256  = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// storeAround returns a PKCS12 store with an encrypted key of PKCS #8. Go cannot decrypt such a key, and package pkcs12
// does so only within a store. The store stays in memory, so its checksum has to protect nothing.
func storeAround(key []byte, cert *x509.Certificate, password string) ([]byte, error) {
	const version, iterations = 3, 1
	type sequence = []any
	salt := make([]byte, sha256.Size)
	secret, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	encode := func(value any) []byte {
		b, failed := asn1.Marshal(value)
		err = cmp.Or(err, failed)
		return b
	}
	typed := func(id asn1.ObjectIdentifier, value any) sequence {
		return sequence{id, asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: encode(value)}}
	}
	bags := sequence{
		typed(oidKeyBag, asn1.RawValue{FullBytes: key}),
		typed(oidCertBag, typed(oidCertificate, cert.Raw)),
	}
	content := encode(sequence{typed(oidData, encode(bags))})
	mac := hmac.New(sha256.New, secret)
	mac.Write(content)
	hash := sequence{oidHMACSHA256}
	derivation := sequence{oidPBKDF2, sequence{salt, iterations, sha256.Size, hash}}
	checksum := sequence{sequence{oidPBMAC1, sequence{derivation, hash}}, mac.Sum(nil)}
	store := encode(sequence{version, typed(oidData, content), sequence{checksum, salt}})
	return store, err
}
