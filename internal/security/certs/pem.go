package certs

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"chronik/internal/base/textfile"
)

// maxFile is the largest file that is read. All CAs that browsers trust need a quarter of a megabyte.
const maxFile = 4 << 20

// Parse returns all certificates of a PEM file, at least one.
func Parse(data []byte) ([]*x509.Certificate, error) {
	blocks, err := parseBlocks(data)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for _, b := range blocks {
		if b.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(all)+1, err)
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, errors.New("the file has no certificate, only: " + strings.ToLower(blocks[0].Type))
	}
	return all, nil
}

// ErrEncrypted is the error of a private key with a password.
var ErrEncrypted = errors.New("the key has a password: remove it with 'openssl pkey', and protect the file with its " +
	"mode")

// parseKey returns the first private key of a PEM file. Errors of the parsers are left out, because they may quote the
// key.
func parseKey(data []byte) (crypto.Signer, error) {
	blocks, err := parseBlocks(data)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	if i < 0 {
		return nil, errors.New("the file has no private key, only: " + strings.ToLower(blocks[0].Type))
	}
	b := blocks[i]
	if strings.HasPrefix(b.Type, "ENCRYPTED") || b.Headers["DEK-Info"] != "" {
		return nil, ErrEncrypted
	}
	if key, err := x509.ParseECPrivateKey(b.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS1PrivateKey(b.Bytes); err == nil {
		return key, nil
	}
	if key, err := x509.ParsePKCS8PrivateKey(b.Bytes); err == nil {
		if signer, ok := key.(crypto.Signer); ok {
			return signer, nil
		}
		return nil, errors.New("the key is of a kind that cannot sign")
	}
	return nil, errors.New("the private key is corrupt, or of an unknown kind")
}

// parseBlocks returns the blocks of a PEM file, at least one. Lines may be indented, as in texts from YAML files.
func parseBlocks(data []byte) ([]*pem.Block, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		text = data // a comment outside of the blocks may have any encoding
	}
	lines := bytes.Split(text, []byte("\n"))
	for i := range lines {
		lines[i] = bytes.TrimSpace(lines[i])
	}
	var blocks []*pem.Block
	for rest := bytes.Join(lines, []byte("\n")); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		blocks = append(blocks, block)
	}
	if len(blocks) == 0 {
		return nil, errors.New(notPEM(data))
	}
	return blocks, nil
}

// First bytes of files that are not PEM.
const (
	javaKeystore = "\xfe\xed\xfe\xed"
	binary       = "\x30" // PKCS #12, and single certificates
)

// IsKeystore reports whether a file begins as a keystore of Java does.
func IsKeystore(data []byte) bool {
	return bytes.HasPrefix(data, []byte(javaKeystore)) || bytes.HasPrefix(data, []byte(binary))
}

// notPEM names the format of a file that is not PEM, as far as its first bytes show it.
func notPEM(data []byte) string {
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return "the file is empty"
	case bytes.HasPrefix(data, []byte(javaKeystore)):
		return "this is a Java keystore, not PEM: convert it with 'keytool -importkeystore -deststoretype pkcs12', " +
			"then with 'openssl pkcs12 -nodes'"
	case bytes.HasPrefix(data, []byte(binary)):
		return "this is a binary file, not PEM: convert it with 'openssl pkcs12 -nodes' or 'openssl x509 -inform der'"
	}
	return "this is no PEM file: it has no complete block from -----BEGIN to -----END"
}

// readPair returns the certificate in certFile with its key. Both may be in one file, in any order.
func readPair(certFile, keyFile string) (*tls.Certificate, error) {
	chain, err := readFile(certFile, Parse)
	if err != nil {
		return nil, err
	}
	key, err := readFile(keyFile, parseKey)
	if err != nil {
		return nil, err
	}
	pair := pairOf(chain, key)
	if pair == nil {
		return nil, fmt.Errorf("the key in %s does not belong to the certificate in %s", keyFile, certFile)
	}
	return pair, nil
}

// ParsePair returns the certificate in a PEM text with its key. Both may be in the same text, in any order.
func ParsePair(certificates, key []byte) (*tls.Certificate, error) {
	chain, err := Parse(certificates)
	if err != nil {
		return nil, err
	}
	signer, err := parseKey(key)
	if err != nil {
		return nil, err
	}
	pair := pairOf(chain, signer)
	if pair == nil {
		return nil, errors.New("the key does not belong to the certificate")
	}
	return pair, nil
}

// pairOf returns the certificates with the one of the key first. It returns nil if there is none.
func pairOf(chain []*x509.Certificate, key crypto.Signer) *tls.Certificate {
	own := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return belongs(c, key) })
	if own < 0 {
		return nil
	}
	leaf := chain[own]
	chain = slices.Insert(slices.Delete(chain, own, own+1), 0, leaf)
	pair := &tls.Certificate{PrivateKey: key, Leaf: leaf}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair
}

// readFile returns the parsed content of a file. The error names the file.
func readFile[T any](name string, parse func([]byte) (T, error)) (result T, err error) {
	info, err := os.Stat(name)
	if err != nil {
		return result, explainPermission(name, err)
	}
	if info.Size() > maxFile {
		return result, fmt.Errorf("%s has %d bytes: that is no PEM file", name, info.Size())
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return result, explainPermission(name, err)
	}
	if result, err = parse(data); err != nil {
		return result, fmt.Errorf("%s: %w", name, err)
	}
	return result, nil
}

func belongs(c *x509.Certificate, key crypto.Signer) bool {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}
