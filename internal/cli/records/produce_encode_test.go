package records

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/client/records"
	"chronik/internal/schema/schemaclient"
)

// TestEncodedObjects checks which JSON of an object is encoded, and with which schema.
func TestEncodedObjects(t *testing.T) {
	registry := registryAt(startRegistry(t).URL)
	defer registry.Close()
	outcome := func(object string, choice schemaclient.Choice) string {
		var warnings strings.Builder
		schemas := records.NewSchemaCheck("o", registry, nil)
		schemas.Encoding = records.Encoding{nil, &choice}
		p := &producing{
			topic: "o", schemas: schemas, warnings: newWarnings(&warnings),
			fields: &fieldFlags{input: inputJSON, partition: -1, encoding: schemas.Encoding},
		}
		switch rec, err := p.checked(t.Context(), 1, []byte(object)); {
		case err != nil:
			return "error: " + err.Error()
		case rec.Value == nil:
			return "null" + warnings.String()
		default:
			return strings.TrimSpace(fmt.Sprintf("%x %s", rec.Value, &warnings))
		}
	}
	const (
		long    = `"value_base64":"AAAAAAmCgICAgICAIA=="`           // {"n":9007199254740993}
		branch  = `"value":"\u0000\u0000\u0000\u0000\u0004\u0002T"` // 42 as the second branch
		message = `"value_base64":"AAAAAAMCAggBeAE="`               // B with n = 1 and an unknown field
	)
	for object, want := range map[string]string{
		`{"value":"42"}`:                                        "000000000754",
		`{"value_decoded":42}`:                                  "000000000754",
		`{"value_decoded":42,"value_version":2}`:                "00000000080054",
		`{"value_decoded":42,"value_schema_id":4}`:              "00000000040054",
		`{"value":null,"value_decoded":null}`:                   "null",
		`{` + branch + `}`:                                      "00000000040254",
		`{` + branch + `,"value_decoded":43}`:                   "00000000040256",
		`{` + branch + `,"value_decoded":42,"value_version":2}`: "00000000080254",
		`{` + long + `,"value":"{\"n\":1}"}`:                    "000000000902",
		`{` + message + `,"value_decoded":{"n":1}}`:             "0000000003020208017801",

		`{` + message + `,"value_decoded":{"n":2}}`:             "000000000302020802",
		`{` + branch + `,"value_version":2}`:                    "00000000040254",
		`{"value":"1","value_subject":"ruled"}`:                 "000000000502",
		`{"value":"1","value_subject":"secret"}`:                "error:",
		`{` + long + `,"value_decoded":{"n":9007199254740992}}`: "error:",
		`{"value_base64":"AAAAAAVU"}`:                           "000000000554",
		`{"value_base64":"AAAAAAVU","value_decoded":1}`:         "000000000502",
		`{` + long + `,"value_decoded":{"m":1}}`:                "error:",
		`{"value_decoded":{"n":1},"value_schema_id":3}`:         "error:",
		`{"value":"4 2"}`:                                       "error:",
		`{"value":"1","value_version":3}`:                       "error:",
		`{"value":"1","value_schema_id":0}`:                     "error:",
		`{"value":"1","value_message":"A"}`:                     "error:",
		`{"value":"1","key_subject":"k"}`:                       "error:",
		`{"value_decoded":1,"tombstone":true}`:                  "error:",
		`{"value":"1","headers":[{"key":"__value_schema_id"}]}`: "error:",
	} {
		got := outcome(object, schemaclient.Choice{})
		result, message, _ := strings.Cut(got, " ")
		if result != want {
			t.Errorf("%s: %s, want %s", object, got, want)
		}
		testkit.Golden(t, object, message)
	}
	// The flags count before the object, whose id may belong to another registry.
	foreign := `{"value_base64":"AAAAAGNU","value_schema_id":99,"value_decoded":42}`
	if got := outcome(foreign, schemaclient.Choice{Subject: "o-value"}); got != "000000000754" {
		t.Errorf("with a subject: %s", got)
	}
}

// TestEncodeNamesTheEncoding: the error for JSON that is not UTF-8 names the flag that converts it.
func TestEncodeNamesTheEncoding(t *testing.T) {
	registry := registryAt(startRegistry(t).URL)
	defer registry.Close()
	for in, want := range map[string]string{
		"\"Z\xfcrich\"": "--encoding windows-1252", "{\x00}\x00": "--encoding utf-16le", "\x00{\x00}": "utf-16be",
	} {
		for _, separator := range []string{"", ";"} {
			schemas := records.NewSchemaCheck("o", registry, nil)
			schemas.Encoding = records.Encoding{nil, {}}
			f := produceFlags{keySeparator: separator, fields: fieldFlags{partition: -1, encoding: schemas.Encoding}}
			p := f.reader("o", schemas, newWarnings(io.Discard), nil)
			if err := p.produceLines(t.Context(), nil, strings.NewReader(in)); !strings.Contains(hint.Of(err), want) {
				t.Errorf("%q with the separator %q: %v; %s", in, separator, err, hint.Of(err))
			}
		}
	}
}
