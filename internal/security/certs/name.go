package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// keywords are the attributes that Java writes with a name (RFC 2253). It writes the number of all others.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11":                  "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

type relativeName []attribute

// Name returns the subject of a certificate as Java's X500Principal.getName does, so that ACLs and rules from Kafka
// match it (A10). The text of Go's own package differs. The last attribute comes first.
func Name(c *x509.Certificate) (string, error) {
	var sequence asn1.RawValue
	if _, err := asn1.Unmarshal(c.RawSubject, &sequence); err != nil {
		return "", fmt.Errorf("the certificate's subject is malformed: %w", err)
	}
	var parts []string
	for rest := sequence.Bytes; len(rest) > 0; {
		var one relativeName
		var err error
		if rest, err = asn1.UnmarshalWithParams(rest, &one, "set"); err != nil {
			return "", fmt.Errorf("the certificate's subject is malformed: %w", err)
		}
		var attributes []string
		for _, a := range one {
			attributes = append(attributes, a.String())
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	slices.Reverse(parts)
	return strings.Join(parts, ","), nil
}

// String writes one attribute.
func (a attribute) String() string {
	keyword := keywords[a.Type.String()]
	if keyword == "" {
		return a.Type.String() + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	switch a.Value.Tag {
	case asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagBMPString,
		asn1.TagUTF8String:
		return keyword + "=" + escape(a.Value.Bytes)
	}
	return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
}

// escape writes a value as Java does: it reads all kinds of texts as UTF-8.
func escape(value []byte) string {
	runes := []rune(string(value))
	blank := func(r rune) bool { return r == ' ' || r == '\r' }
	first := slices.IndexFunc(runes, func(r rune) bool { return !blank(r) })
	last := len(runes) - 1
	for last >= 0 && blank(runes[last]) {
		last--
	}
	var b strings.Builder
	for i, r := range runes {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, r), first < 0, i < first, i > last:
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}
