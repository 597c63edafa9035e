package schema

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
)

func TestSchemaFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	const record = "{\"type\": \"record\",\n\"doc\": \"Größe\"}\n"
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(record)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for _, c := range []struct {
		name, saved, text string
		format            schema.Format
	}{
		{"A.AVSC", "\ufeff" + strings.ReplaceAll(record, "\n", "\r\n"), record, schema.Avro},
		{"a.json", string(wide), record, schema.Avro},
		{"a.json", ` ["null"]`, ` ["null"]`, schema.Avro},
		{"a.json", `{"type":["object"]}`, `{"type":["object"]}`, schema.JSON},
		{"a.proto", "// a\rmessage A {}", "// a\nmessage A {}", schema.Protobuf},
	} {
		s, err := (&schemaFile{}).read(nil, []string{"s", writeText(t, c.name, c.saved)})
		if err != nil || s.Text != c.text || s.Type != c.format {
			t.Errorf("%q: %+v, %v", c.saved, s, err)
		}
	}
	_, err := (&schemaFile{}).read(nil, []string{"s", writeText(t, "a.avsc", "{\n\"doc\": \"Gr\xf6\xdfe\"}")})
	if !strings.HasPrefix(fmt.Sprint(err), "a.avsc:2: ") {
		t.Errorf("Latin-1: %v", err)
	}
}

func TestReferenceFlag(t *testing.T) {
	for text, want := range map[string]string{
		"a/b.proto=money:3": "money version 3", "M=money:latest": "money version -1", "M=money": "money version -1",
		"M=:.eu:money": ":.eu:money version -1", "M=:.eu:money:2": ":.eu:money version 2",
		"M=money:0": "", "M=money:": "", "M=:1": "", "=money": "", "M=money:99999999999": "",
	} {
		if ref, err := parseReference(text); (err != nil) != (want == "") || (err == nil && ref.String() != want) {
			t.Errorf("%s: %v, %v", text, ref, err)
		}
	}
}

// FuzzReference parses the value of --reference.
func FuzzReference(f *testing.F) {
	testkit.AddCorpus(f)
	f.Fuzz(func(t *testing.T, text string) {
		defer testkit.Bound(t, len(text))()
		if ref, err := parseReference(text); err == nil && (ref.Subject == "" || ref.Version == 0) {
			t.Fatalf("%q became %+v", text, ref)
		}
	})
}

func writeText(t *testing.T, name, text string) string {
	t.Helper()
	testkit.NoErr(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}
