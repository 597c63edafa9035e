package main

import (
	"bytes"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/operate"
	"chronik/internal/testkit"
)

// printDecoded returns the output and the warnings of consume for records with these keys and values.
func printDecoded(t *testing.T, f consumeFlags, urls string, pairs ...string) (out, errs string) {
	t.Helper()
	cl := testkit.Must(openRegistry("", urls, nil, nil))
	defer cl.Close()
	var warnings strings.Builder
	format := f.decoding(t.Context(), testkit.Must(f.formatter()), cl, &warnings)
	var b []byte
	for i := 0; i < len(pairs); i += 2 {
		b = format.AppendRecord(b, &kgo.Record{Topic: "o", Key: []byte(pairs[i]), Value: []byte(pairs[i+1])})
	}
	return string(b), warnings.String()
}

func TestConsumeDecodes(t *testing.T) {
	server := httptest.NewServer(ordersRegistry())
	defer server.Close()
	const known, unknown = "\x00\x00\x00\x00\x07\x54", "\x00\x00\x00\x00\x08\x54"
	out, errs := printDecoded(t, consumeFlags{format: "%k %v"}, server.URL,
		known, known, "text", unknown, "text", unknown, "", "")
	if out != "42 42\n"+strings.Repeat("text "+unknown+"\n", 2)+" \n" || strings.Count(errs, "\n") != 1 ||
		!strings.Contains(errs, "schema 8: no schema") {
		t.Errorf("%q, %s", out, errs)
	}
	if out, errs := printDecoded(t, consumeFlags{format: "%v"}, server.URL, unknown, known); out+errs != "42\n" {
		t.Errorf("a key that is not printed: %q, %s", out, errs)
	}
	out, errs = printDecoded(t, consumeFlags{format: "%v"}, "http://"+testkit.Addr(t), "", known, "", unknown)
	if out != known+"\n"+unknown+"\n" || strings.Count(errs, "\n") != 1 {
		t.Errorf("without a registry: %q, %s", out, errs)
	}

	out, _ = printDecoded(t, consumeFlags{json: true}, server.URL, "text", known)
	if !strings.HasSuffix(out, `,"value_schema_id":7,"value_decoded":42}`+"\n") {
		t.Error(out)
	}
	if rec, err := operate.ParseRecord([]byte(out)); err != nil || !bytes.Equal(rec.Value, []byte(known)) {
		t.Errorf("produce reads %+v, %v", rec, err)
	}
}
