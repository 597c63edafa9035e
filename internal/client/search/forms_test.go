package search

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/param"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/storage/record"
)

func finds(t *testing.T, c Conditions, r *record.Record) bool {
	t.Helper()
	d := NewDecoder(schemaclient.Within(registry), "t")
	return testkit.Must(testkit.Must(ParseConditions(c)).Matches(t.Context(), 0, r, d))
}

// TestFormsOfConditions: a condition may be written as in other languages. Its literal meaning stays.
func TestFormsOfConditions(t *testing.T) {
	r := &record.Record{
		Value:   []byte(`{"id":"A7","items":[{"sku":"x"}],"q":"\"a\"","pad":" a","a>b":1,"$ref":"r","c":{"x":1,"y":2}}`),
		Headers: []record.HeaderField{{Key: "trace", Value: []byte("abc")}},
	}
	for text, want := range map[string]bool{
		"id = A7": true, `id="A7"`: true, "id='A7'": true, "id == A7": true, "$.id=A7": true, ".id=A7": true,
		`"id": "A7",`: true, "id: A7": true, "items[0].sku=x": true, "items[*].sku=x": true, "$['id']=A7": true,
		`q="a"`: true, "pad= a": true, "a>b=1": true, `["a>b"]`: true, "$ref = r": true, `c={"y": 2, "x": 1}`: true,
		" id ": true, "id = A": false, "items[1].sku=x": false, "id==": false, `c={"x":1}`: false, "$.sku=x": false,
	} {
		if finds(t, Conditions{Fields: []string{text}}, r) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
	for _, text := range []string{"trace = abc", "trace: abc", `trace="abc"`} {
		if !finds(t, Conditions{Headers: []string{text}}, r) {
			t.Errorf("the header %s is not found", text)
		}
	}
	for _, text := range []string{"total>990", "total >= 990", "total<5", "status!=NEW", "status <> NEW", "a~=b"} {
		_, err1 := ParseConditions(Conditions{Fields: []string{text}})
		_, err2 := ParseConditions(Conditions{Headers: []string{text}})
		if !errors.Is(err1, api.ErrInput) || !errors.Is(err2, api.ErrInput) ||
			!strings.Contains(err1.Error(), "name=Ada") {
			t.Errorf("%s: %v; %v", text, err1, err2)
		}
	}
}

// TestSpellingsOfJSON: the escapes and blanks of an encoder do not hide a text.
func TestSpellingsOfJSON(t *testing.T) {
	for _, value := range []string{
		`{"name":"Müller, 😀","url":"a/b&c","n":[1,2],"say":"\"hi\""}`,
		`{"name": "M\u00fcller, \ud83d\ude00", "url": "a\/b\u0026c",` + "\n" + ` "n": [1, 2], "say": "\u0022hi\u0022"}`,
	} {
		r := &record.Record{Value: []byte(value)}
		for text, want := range map[string]bool{
			"Müller": true, `M\u00FCller`: true, "😀": true, "a/b&c": true, `"name": "Müller, `: true, `"n":[1,2]`: true,
			"[1, 2]": true, `"hi"`: true, `url": "a/b`: true, `ller, 😀", "url`: true,
			"Möller": false, "Müller,😀": false, `"name": "a/b`: false, "1 2": false,
		} {
			if finds(t, Conditions{Contains: text}, r) != want {
				t.Errorf("%s in %s: want %v", text, value, want)
			}
		}
		for text, want := range map[string]bool{
			"(?i)müller": true, `"name": "M`: true, `"url":"a/`: true, `"n": \[`: true, "Mö": false,
		} {
			if finds(t, Conditions{Regex: text}, r) != want {
				t.Errorf("the expression %s in %s: want %v", text, value, want)
			}
		}
	}
	if finds(t, Conditions{Contains: "ü"}, &record.Record{Value: []byte(`C:\u00fc`)}) {
		t.Error("a text that is no JSON has escapes")
	}
}

func TestFormsOfKeys(t *testing.T) {
	for _, c := range []struct {
		text, stored string
		want         bool
	}{
		{`{"s": "é", "n": 42}`, withSchema, true},
		{`{"s":"e","n":42}`, withSchema, false},
		{"200", "\x00\x00\x00\xc8", true},
		{"200", "\x00\x00\x00\x00\x00\x00\x00\xc8", true},
		{"825373492", "1234", false},
		{`"a"`, "a", false},
	} {
		r := &record.Record{Key: []byte(c.stored)}
		if finds(t, Conditions{Key: []byte(c.text)}, r) != c.want ||
			finds(t, Conditions{Key: []byte(c.text), ExactKey: true}, r) {
			t.Errorf("%s in %q: want %v", c.text, c.stored, c.want)
		}
	}
}

// TestReasonsForNothing: a filter names the part of its conditions that no record has, and the records without JSON.
func TestReasonsForNothing(t *testing.T) {
	values := []string{`{"id":"A7"}`, "text", withSchema, "more text", "\x00\x00\x00\x00\x00\x00\x00\x07"}
	for want, c := range map[string]Conditions{
		`No record has the field "order_id".`:                          {Fields: []string{"order_id = 1"}},
		`No record has the header "h".`:                                {Headers: []string{"h"}, Fields: []string{"x"}},
		`No record has the key "k".`:                                   {Key: []byte("k")},
		`No record that meets the other conditions has the field "x".`: {Fields: []string{"id", "x"}},
	} {
		f := testkit.Must(ParseConditions(c))
		for i, value := range values {
			testkit.Must(f.Matches(t.Context(), 3, &record.Record{Offset: int64(i), Value: []byte(value)}, nil))
		}
		if got := f.Absent(); len(got) == 0 || got[0] != want {
			t.Errorf("%q, want %s", got, want)
		}
		caveats := []adminapi.Caveat{
			{Cause: CauseNoDecoder, Records: 1, Partition: 3, Offset: 2},
			{Cause: causes[noFields], Records: 3, Partition: 3, Offset: 1},
		}
		if got := f.Caveats(); c.Key == nil && c.Headers == nil && !slices.Equal(got, caveats) {
			t.Errorf("%s: %+v", want, got)
		}
	}
}

// TestAdviceForNothing: the reason for an empty result helps to correct the condition.
func TestAdviceForNothing(t *testing.T) {
	for want, c := range map[string]Conditions{
		`value "10:00Z" in the field "at". One record has "10:00.000Z".`:                              {Fields: []string{"at=10:00Z"}},
		`value "2" in the field "a.n". One record has "1".`:                                           {Fields: []string{"a.n=2"}},
		`text "ada.". The comparison is case-sensitive: the regular expression (?i)ada\. ignores it.`: {Contains: "ada."},
		`has the text "77".`: {Contains: "77"},
		`The comparison is case-sensitive: (?i) at the beginning ignores it.`: {Contains: "Ada", Regex: "ada"},
		`matches the regular expression.`:                                     {Regex: "(?i)bob"},
	} {
		f := testkit.Must(ParseConditions(c))
		for _, value := range []string{`{"at":null}`, `{"at": "10:00.000Z","a":{"n": 1},"name":"Ada."}`} {
			testkit.Must(f.Matches(t.Context(), 0, &record.Record{Value: []byte(value)}, nil))
		}
		if got := f.Absent(); len(got) != 1 || !strings.HasSuffix(got[0], want) {
			t.Errorf("%q, want %s", got, want)
		}
	}
}

// TestSchemasThatHideContent: each record that is searched as bytes despite its schema is counted.
func TestSchemasThatHideContent(t *testing.T) {
	header := func(name string) []record.HeaderField { return []record.HeaderField{{Key: name, Value: []byte{1}}} }
	byKey, byText := Conditions{Key: []byte("A7")}, Conditions{Contains: "42"}
	for _, c := range []struct {
		Conditions
		record  record.Record
		caveats int
	}{
		{byKey, record.Record{Key: []byte("\x00\x00\x00\x00\x01\x04A7")}, 1},
		{byKey, record.Record{Key: []byte("\x04A7"), Headers: header("__key_schema_id")}, 1},
		{byText, record.Record{Value: []byte("T"), Headers: header("__value_schema_id")}, 1},
		{byText, record.Record{Value: []byte(`{"n":1}`), Headers: header("__value_schema_id")}, 0},
	} {
		f := testkit.Must(ParseConditions(c.Conditions))
		testkit.Must(f.Matches(t.Context(), 0, &c.record, nil))
		if got := f.Caveats(); len(got) != c.caveats {
			t.Errorf("%+v: %v, want %d caveats", c.record, got, c.caveats)
		} else if c.caveats > 0 {
			testkit.Golden(t, "caveats", fmt.Sprint(got))
		}
	}
}

func TestParseTime(t *testing.T) {
	want := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	for _, text := range []string{
		"2026-12-24T18:00:00Z", "2026-12-24 18:00:00Z", "2026-12-24T18:00:00+0000", "2026-12-24 19:00:00+01",
		"2026-12-24 18:00:00.000 +00:00", "2026-12-24t18:00z", "2026-12-24 18:00:00 UTC", "2026-12-24 20:00",
		"2026-12-24 18:00:00 +0000 UTC", "2026-12-24T20:00:00.000000", fmt.Sprint(want.UnixMilli()),
	} {
		if got, ok := param.ParseTime(text, time.FixedZone("", 7200)); !ok || !got.Equal(want) {
			t.Errorf("%s: %v", text, got)
		}
	}
	for _, text := range []string{"2026-12-24 18:00", "2026-12-24 18:00:00 EST", "24.12.2026", "1766599200.5", ""} {
		if got, ok := param.ParseTime(text, nil); ok {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func TestSearchDecodesIDsInHeaders(t *testing.T) {
	const known, unknown = "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x09"
	for _, c := range []struct {
		Conditions
		ids     []string
		data    string
		found   bool
		caveats int
	}{
		{Conditions{Where: "n = 42 and key.s = é"}, []string{unknown, known}, withSchema[5:], true, 0},
		{Conditions{Key: []byte(`{"n":42,"s":"é"}`)}, []string{known}, withSchema[5:], true, 0},
		{Conditions{Contains: "T"}, []string{known}, withSchema[5:], false, 0},
		{Conditions{Contains: "42"}, []string{unknown}, "1234567\x00", false, 1},
		{Conditions{Where: "n = 1"}, []string{unknown}, `{"n":1}`, true, 0},
	} {
		r := &record.Record{Key: []byte(c.data), Value: []byte(c.data)}
		for _, id := range c.ids {
			for _, name := range IDHeaders {
				r.Headers = append(r.Headers, record.HeaderField{Key: name, Value: []byte(id)})
			}
		}
		f := testkit.Must(ParseConditions(c.Conditions))
		found := testkit.Must(f.Matches(t.Context(), 0, r, NewDecoder(schemaclient.Within(registry), "t")))
		if got := f.Caveats(); found != c.found || len(got) != c.caveats {
			t.Errorf("%+v: found %v, caveats %v", c, found, got)
		} else if c.caveats > 0 {
			testkit.Golden(t, "caveats", fmt.Sprint(got))
		}
	}
}
