package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"strings"
	"testing"
)

// subjectOf encodes a subject. Each argument is a relative name: "2.5.4.3:12:text" has the attribute's number, the tag
// of its value and the value; a plus joins several attributes.
func subjectOf(t *testing.T, names ...string) []byte {
	t.Helper()
	var sequence []byte
	for _, name := range names {
		var set []byte
		for _, text := range strings.Split(name, "|") {
			parts := strings.SplitN(text, ":", 3)
			var id asn1.ObjectIdentifier
			for _, n := range strings.Split(parts[0], ".") {
				id = append(id, number(n))
			}
			a, err := asn1.Marshal(attribute{id, asn1.RawValue{Tag: number(parts[1]), Bytes: []byte(parts[2])}})
			if err != nil {
				t.Fatal(err)
			}
			set = append(set, a...)
		}
		sequence = append(sequence, raw(t, asn1.TagSet, set)...)
	}
	return raw(t, asn1.TagSequence, sequence)
}

func raw(t *testing.T, tag int, content []byte) []byte {
	t.Helper()
	b, err := asn1.Marshal(asn1.RawValue{Tag: tag, IsCompound: true, Bytes: content})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A10: the expected names are the output of Java 17 for certificates with these subjects.
func TestName(t *testing.T) {
	for want, names := range map[string][]string{
		"": nil,
		"CN=billing,OU=b,OU=a,O=Müller\\, Söhne \\+ Co,C=DE": {
			"2.5.4.6:19:DE", "2.5.4.10:12:Müller, Söhne + Co", "2.5.4.11:12:a", "2.5.4.11:12:b", "2.5.4.3:12:billing",
		},
		"CN=x+UID=u1,DC=example,DC=com": {
			"0.9.2342.19200300.100.1.25:22:com", "0.9.2342.19200300.100.1.25:22:example",
			"2.5.4.3:12:x|0.9.2342.19200300.100.1.1:12:u1",
		},
		"1.2.840.113549.1.9.1=#16056140622e63,CN=\\ \\ two  blanks\\ ": {
			"2.5.4.3:12:  two  blanks ", "1.2.840.113549.1.9.1:22:a@b.c",
		},
		"STREET=Way 1,L=M\ufffdnchen,ST=Bavaria,CN=\\#start\\#": {
			"2.5.4.3:12:#start#", "2.5.4.8:19:Bavaria", "2.5.4.7:20:M\xfcnchen", "2.5.4.9:12:Way 1",
		},
		"2.5.4.12=#0c024472,2.5.4.5=#1303313233,CN=\\00a\\00b": {
			"2.5.4.3:30:\x00a\x00b", "2.5.4.5:19:123", "2.5.4.12:12:Dr",
		},
		"O=a\\=b\\;c\\<d\\>e\\\"f\\\\g/h,CN=\\ \\ \\ ": {"2.5.4.3:12:   ", "2.5.4.10:12:a=b;c<d>e\"f\\g/h"},
		"CN=#1c0400000061,CN=日本 🎉":                     {"2.5.4.3:12:日本 🎉", "2.5.4.3:28:\x00\x00\x00a"},
		"CN=\\\rx\\\r":                                 {"2.5.4.3:12:\rx\r"},
		"CN=":                                          {"2.5.4.3:12:"},
		"OU=z+O=a+CN=m":                                {"2.5.4.11:12:z|2.5.4.10:12:a|2.5.4.3:12:m"},
	} {
		got, err := Name(&x509.Certificate{RawSubject: subjectOf(t, names...)})
		if err != nil || got != want {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	}
	for _, corrupt := range []string{"", "\x30\x05\x31", "\x30\x02\x31\x05"} {
		if got, err := Name(&x509.Certificate{RawSubject: []byte(corrupt)}); err == nil {
			t.Errorf("%x: %q, want an error", corrupt, got)
		}
	}
}
