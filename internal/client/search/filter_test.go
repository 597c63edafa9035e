package search

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/rawjson"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/storage/record"
)

func TestField(t *testing.T) {
	const order = ` { "id" : 9007199254740993, "total":12.30, "paid":true, "note":null, "empty":"",
		"skipped":{"name":"Bob","a":["}\"]",{"id":1}]}, "customer":{"name":"Ad\u0061","a=b":1}, "k8s.io/app":"shop",
		"items":[{"sku":"a","tags":["x","y"]},{"sku":"b"},[{"sku":"c"}]], "7":"seven"}`
	for condition, want := range map[string]bool{
		"id=9007199254740993": true, "id=9007199254740992": false, "id=1": false,
		"total=12.3": true, "total=1.23e1": true, "total=12": false, "paid=true": true, "paid=false": false,
		"note=null": true, "note": true, "note=": false, "empty=": true, "missing": false, "missing=": false,
		"customer.name=Ada": true, "customer.name=Ad": false, "customer.name=Bob": false, "name=Ada": false,
		"customer": true, "customer=Ada": false, "customerXname=Ada": false, "customer.name.first": false,
		"k8s.io/app=shop": true, "7=seven": true, "items.sku=b": true, "items.sku=c": true, "items.sku=d": false,
		"items.1.sku=b": true, "items.0.sku=b": false, "items.3": false, "items.tags=y": true, "items.tags.0=y": false,
	} {
		if f := testkit.Must(parseField(condition)); f.in([]byte(order), nil) != want {
			t.Errorf("%s: want %v", condition, want)
		}
	}
	f := testkit.Must(parseField("a=1"))
	for text, want := range map[string]bool{
		"\ufeff" + `{"a":1}`: true, `[{"a":1}]`: true, `{"a":"1"}`: true, `a=1`: false, `{"a":`: false, `{"a`: false,
		`{"b":"\`: false, strings.Repeat("[", 1e6) + `{"a":1}`: false,
	} {
		if f.in([]byte(text), nil) != want {
			t.Errorf("%.20q: want %v", text, want)
		}
	}
}

// registry has the schema 1, and fails for the id 2.
func registry(_ context.Context, path, _ string) (int, []byte) {
	switch path {
	case "/schemas/ids/1":
		return http.StatusOK, testkit.Must(json.Marshal(map[string]string{
			"schema": `{"type":"record","name":"R","fields":[{"name":"n","type":"int"},{"name":"s","type":"string"}]}`,
		}))
	case "/schemas/ids/2":
		return http.StatusInternalServerError, []byte(`{"error_code":50004,"message":"no leader"}`)
	}
	return http.StatusNotFound, []byte(`{"error_code":40403,"message":"no schema"}`)
}

// withSchema is {"n":42,"s":"é"}. The byte of the number is a T.
const withSchema = "\x00\x00\x00\x00\x01T\x04é"

func TestFilter(t *testing.T) {
	r := &record.Record{
		Key: []byte("key-1"), Value: []byte(withSchema),
		Headers: []record.HeaderField{
			{Key: "h", Value: []byte("one")}, {Key: "h", Value: []byte("a=b")}, {Key: "null"},
		},
	}
	d := NewDecoder(schemaclient.Within(registry), "t")
	for want, all := range map[bool][]Conditions{
		true: {
			{Contains: "y-1"},
			{Contains: "42"},
			{Contains: "one"},
			{Regex: `^key-\d$`},
			{Regex: "(?i)KEY"},
			{Regex: "x|one"},
			{Regex: "(xyz)?42"},
			{Fields: []string{"n=42", "s=é"}},
			{Headers: []string{"h=a=b", "null"}},
			{Contains: "key", Regex: "42", Headers: []string{"h"}},
		},
		false: {
			{Contains: "T"},
			{Contains: "KEY"},
			{Regex: "^$"},
			{Fields: []string{"n=42", "s=e"}},
			{Headers: []string{"h=on"}},
			{Headers: []string{"null="}},
			{Headers: []string{"x"}},
			{Contains: "key", Regex: "43"},
			{Contains: "43", Regex: "key"},
		},
	} {
		for _, c := range all {
			if got, err := testkit.Must(ParseConditions(c)).Matches(t.Context(), 0, r, d); got != want || err != nil {
				t.Errorf("%+v: %v, %v", c, got, err)
			}
		}
	}
	if f, err := ParseConditions(Conditions{Fields: []string{""}, Headers: []string{""}}); f != nil || err != nil {
		t.Errorf("empty conditions: %v, %v", f, err)
	}
	for name, c := range map[string]Conditions{
		"invalid pattern": {Regex: "(a"}, "large pattern": {Regex: strings.Repeat("a{1000}", 6)},
		"no path": {Fields: []string{"=1"}}, "long text": {Contains: strings.Repeat("a", 5000)},
		"many conditions": {Headers: strings.Fields(strings.Repeat("h ", 21))},
	} {
		_, err := ParseConditions(c)
		testkit.WantErr(t, err, api.ErrInput)
		testkit.GoldenErr(t, name, err)
	}
}

func plain(b []byte) schemaclient.Encoded { return schemaclient.Encoded{Data: b} }

func TestDecoder(t *testing.T) {
	d := NewDecoder(schemaclient.Within(registry), "t")
	cut := adminapi.Decoded{SchemaID: 1, JSON: `{"n":42,"s":"`, JSONBytes: 17}
	if got := d.Preview(t.Context(), PartValue, plain([]byte(withSchema)), 14); *got != cut {
		t.Errorf("a character is cut: %+v", got)
	}
	for _, text := range []string{"abcdefgh", `a"b`, "a\\b", "a\nb", ""} { // each one gets the memory of the one before
		want := `{"n":42,"s":` + strconv.Quote(text) + "}"
		value := append([]byte{0, 0, 0, 0, 1, 'T', byte(2 * len(text))}, text...)
		if got, _, _ := d.textOf(t.Context(), PartValue, plain(value), nil); string(got) != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if got := d.Preview(t.Context(), PartValue, plain([]byte("plain text")), 100); got != nil {
		t.Errorf("without an id: %+v", got)
	}
	const integer, outage = "\x00\x00\x00\x00\x00\x00\x00\x07", "\x00\x00\x00\x00\x02a"
	if got, _, _ := d.textOf(t.Context(), PartKey, plain([]byte(integer)), nil); string(got) != integer ||
		d.Err() != nil {
		t.Errorf("an integer: %q, %v", got, d.Err())
	}
	if got, _, _ := d.textOf(t.Context(), PartKey, plain([]byte(outage)), nil); string(got) != outage || d.Err() == nil {
		t.Errorf("without a registry: %q, %v", got, d.Err())
	}
}

// TestSlowRegex: this expression needs minutes for the record. An interruption does not count as the text's end.
func TestSlowRegex(t *testing.T) {
	f := testkit.Must(ParseConditions(Conditions{Regex: "a{0,1000}a{0,1000}$"}))
	r := &record.Record{Value: bytes.Repeat([]byte("a"), 10e6)}
	f.RegexTimeout = time.Millisecond
	if got, err := f.Matches(t.Context(), 0, r, nil); got || !errors.Is(err, ErrSlowRegex) {
		t.Errorf("with a limit: %v, %v", got, err)
	}
	f.RegexTimeout = 0
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if got, err := f.Matches(ctx, 0, r, nil); got || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with a context: %v, %v", got, err)
	}
	f = testkit.Must(ParseConditions(Conditions{Regex: "é[bc]$|x{1000}"}))
	r.Value = append(r.Value[:10_000], "éb"...)
	if got, err := f.Matches(t.Context(), 0, r, nil); !got || err != nil {
		t.Errorf("at the end of a long text: %v, %v", got, err)
	}
}

// FuzzFilter compares the regular expression with that of the library, and reads each text as JSON.
func FuzzFilter(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(`a.0.b=1.0`, []byte(`{"a":[{"b":1}]}`))
	f.Add(`(ab)+c?\x{FFFD}`, []byte("ab\xff"))
	f.Add(`(?i)-risk`, []byte("-RI\u017f\u212a"))
	f.Add(`(?i)error`, []byte("an eRRoR"))
	f.Add(`value`, []byte(`{"key_base64":"AA==","value":null,"headers":[{"key":"\u0061"}]}`))
	f.Fuzz(func(t *testing.T, condition string, text []byte) {
		walk := func() {
			defer testkit.Bound(t, len(condition)+len(text))()
			if field, err := parseField(condition); err == nil {
				field.in(text, nil)
			}
			phrase := newPhrase(condition)
			phrase.in(text)
		}
		walk()
		filter, err := ParseConditions(Conditions{Regex: condition})
		if err != nil || filter == nil || text == nil {
			return
		}
		got, err := filter.Matches(t.Context(), 0, &record.Record{Value: text}, nil)
		// JSON may also match in its plain spelling.
		want := regexp.MustCompile(condition).Match(text)
		if err != nil || (got != want && (want || !rawjson.LooksLikeJSON(text))) {
			t.Fatalf("%q in %q: %v, %v", condition, text, got, err)
		}
	})
}
