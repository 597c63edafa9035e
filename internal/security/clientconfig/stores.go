package clientconfig

// This file reads Java's trust stores and key stores. As in Java, the content tells PKCS12 from JKS.

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"
	"software.sslmate.com/src/go-pkcs12"
)

const (
	trustPasswordName = "ssl.truststore.password"
	storePasswordName = "ssl.keystore.password"
	keyPasswordName   = "ssl.key.password"

	jksMagic = "\xfe\xed\xfe\xed"

	storeAdvice = "chronik reads PEM, JKS, and PKCS12 with at most one key; 'keytool -importkeystore' converts a store"
)

var (
	errPassword    = errors.New("the password is missing or wrong")
	errKeyPassword = errors.New("the password of the key is missing or wrong")
)

// checkStoreTypes refuses the stores that only Java can open.
func (r *reader) checkStoreTypes() error {
	for _, name := range []string{"ssl.truststore.type", "ssl.keystore.type"} {
		kind := r.found[name].value
		if slices.Contains([]string{"PKCS11", "JCEKS", "BCFKS", "WINDOWS-MY"}, strings.ToUpper(kind)) {
			return r.errorf(name, storeAdvice, "chronik does not support %s", kind)
		}
	}
	return nil
}

// storeError names the setting that is to blame for an error of a store: its location or a password.
func (r *reader) storeError(err error, location, password string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errPassword), errors.Is(err, pkcs12.ErrIncorrectPassword):
		return r.errorf(password, "", "%w", errPassword)
	case errors.Is(err, errKeyPassword):
		return r.errorf(keyPasswordName, "", "%w", err)
	}
	return r.errorf(location, storeAdvice, "cannot read the store: %w", err)
}

// trustStore returns the certificates of the store that the setting from names.
func (r *reader) trustStore(data []byte, from string) ([]*x509.Certificate, error) {
	password, err := r.provided(trustPasswordName)
	if err != nil {
		return nil, err
	}
	read := trustedInPKCS12
	if bytes.HasPrefix(data, []byte(jksMagic)) {
		read = trustedInJKS
	}
	all, err := read(data, password)
	if err == nil && len(all) == 0 {
		err = errors.New("it has no certificate")
	}
	return all, r.storeError(err, from, trustPasswordName)
}

func trustedInPKCS12(data []byte, password string) ([]*x509.Certificate, error) {
	all, err := pkcs12.DecodeTrustStore(data, password)
	if err != nil { // One file can be both stores.
		if _, chain, keyErr := inOneList(pkcs12.DecodeChain(data, password)); keyErr == nil {
			return chain, nil
		}
	}
	return all, err
}

func trustedInJKS(data []byte, password string) (all []*x509.Certificate, err error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		var content []byte
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			content = entry.Certificate.Content
		} else if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			content = chain[0].Content
		}
		// As in a PEM file, an old certificate that Go refuses does not spoil the others.
		if cert, err := x509.ParseCertificate(content); err == nil {
			all = append(all, cert)
		}
	}
	return all, nil
}

// jksSalt follows the password in the digest of a JKS file.
const jksSalt = "Mighty Aphrodite"

// openJKS reads a store. Its password only proves that it is unchanged, so Java needs none.
func openJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	secret, err := jksPassword(password)
	if err != nil {
		return store, err
	}

	// The library always checks the digest at the end. So the store gets the digest of the empty password.
	if end := len(data) - sha1.Size; password == "" && end > 0 {
		digest := sha1.Sum(slices.Concat([]byte(jksSalt), data[:end]))
		data = slices.Concat(data[:end], digest[:])
	}

	err = store.Load(bytes.NewReader(data), secret)
	if err != nil && password != "" && strings.Contains(err.Error(), "invalid digest") {
		return store, errPassword
	}
	return store, err
}

// jksPassword returns a password for the library, which takes each byte for a character.
func jksPassword(password string) ([]byte, error) {
	b, err := charmap.ISO8859_1.NewEncoder().Bytes([]byte(password))
	if err != nil {
		return nil, errors.New("chronik supports only the characters of Latin-1 in a password of JKS")
	}
	return b, nil
}

// keyStore returns the keys of the store that the setting from names. TLS chooses the one that a node accepts.
func (r *reader) keyStore(data []byte, from string) (all []tls.Certificate, err error) {
	password, err1 := r.provided(storePasswordName)
	keyPassword, err2 := r.provided(keyPasswordName)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	if bytes.HasPrefix(data, []byte(jksMagic)) {
		all, err = keysInJKS(data, password, cmp.Or(keyPassword, password))
	} else {
		all, err = keysInPKCS12(data, password)
	}
	if err == nil && len(all) == 0 {
		return nil, r.errorf(from, "is it the trust store?", "the store has no private key")
	}
	return all, r.storeError(err, from, storePasswordName)
}

// inOneList joins the certificates of a store, because the first one does not always belong to the key.
func inOneList(key any, first *x509.Certificate, others []*x509.Certificate, err error,
) (any, []*x509.Certificate, error) {
	return key, slices.Insert(others, 0, first), err
}

func keysInPKCS12(data []byte, password string) ([]tls.Certificate, error) {
	key, all, err := inOneList(pkcs12.DecodeChain(data, password))
	if err != nil {
		return nil, err
	}
	pair, err := pairOf(key, all)
	return []tls.Certificate{pair}, err
}

func keysInJKS(data []byte, password, keyPassword string) (all []tls.Certificate, err error) {
	store, err1 := openJKS(data, password)
	secret, err2 := jksPassword(keyPassword)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	for _, alias := range slices.DeleteFunc(store.Aliases(), store.IsTrustedCertificateEntry) {
		entry, err := store.GetPrivateKeyEntry(alias, secret)
		if err != nil {
			return nil, errKeyPassword
		}
		var content []byte
		for _, c := range entry.CertificateChain {
			content = append(content, c.Content...)
		}
		chain, err := x509.ParseCertificates(content)
		if err != nil {
			return nil, err
		}
		key, _ := x509.ParsePKCS8PrivateKey(entry.PrivateKey) // pairOf refuses a missing key
		pair, err := pairOf(key, chain)
		if err != nil {
			return nil, err
		}
		all = append(all, pair)
	}
	return all, nil
}
