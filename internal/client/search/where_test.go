package search

import (
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/storage/record"
)

var anOrder = record.Record{
	Offset: 70, Timestamp: time.Date(2020, 12, 24, 18, 0, 0, 0, time.UTC).UnixMilli(), Key: []byte("c-7"),
	Value: []byte(`{"id":9007199254740993,"status":"PAID","total":990.50,"long":"-12","zip":"01234","paid":true,
		"note":null,"word":"null","at":"2020-12-24T19:00:00.250+01:00","seconds":1608832800,"millis":1608832800000,
		"customer":{"name":"Ada M\u00fcller","first name":"Ada"},"items":[{"sku":"x","n":1},{"sku":"y","n":5}],
		"tags":[],"key":"inner","not":1,"notes":"a=b (c)","state":"OR","offset":{"x":1}}`),
	Headers: []record.HeaderField{
		{Key: "trace", Value: []byte("abc")},
		{Key: "a b.c", Value: []byte(`"quoted"`)},
		{Key: "empty"},
		{Key: "tries", Value: []byte{0, 0, 0, 3}},
	},
}

func TestWhere(t *testing.T) {
	for want, all := range map[bool][]string{
		true: {
			"status = PAID and total > 990", "status=PAID&&total>990", "status == 'PAID' AND NOT paid = false",
			"items[0].sku = x", "items.sku = y", "items[*].n > 4", "$.items[1].n >= 5", `customer["first name"] = Ada`,
			"a = 1 or status = PAID and paid = true", "status = PAID or a = 1 and b = 2", "not(a = 1 || b = 2)",
			"id = 9007199254740993", "id > 9007199254740992", "total = 990.5", "total <= 9.905e2", "total <> 990",
			"long < -11.5", "long = -12.0", "zip = 01234", "zip > 1000", `status > "OPEN"`, "state = OR or a = 1",
			"note = null", "note exists", `word = "null"`, "word != null", "tags = []", "not a exists", "not a = 1",
			`customer = '{"first name": "Ada", "name": "Ada Müller"}'`, "items.sku != z", `notes = "a=b (c)"`,
			"customer.name contains Müller", "customer contains Müller", `customer.name matches "(?i)^ada\b"`,
			"id matches 993$", "at = 2020-12-24T18:00:00.25Z", `at > "2020-12-24 18:00"`, "at < 2020-12-25",
			"seconds = 2020-12-24T18:00:00Z", "millis > 2020-12-23 and millis < 2020-12-25", "at < now-30m",
			"key = c-7", "key contains -", "key exists", "key != null", "value contains PAID", "value.key = inner",
			`"key" = inner`, ".key = inner", `["key"] = inner`, "value.not = 1", "offset.x = 1",
			"header.trace = abc", `header["a b.c"] = quoted`, "header.empty exists", "header.empty = null",
			"header.tries > 2", "header.tries = 3", "partition = 3", "offset >= 70 and offset != 71",
			"time = 2020-12-24T19:00:00+01:00", "time < 2020-12-24T18:00:00.0005Z", "time > 1608832799999", "time<now",
			"PAID", " Ada Müller ", `"a=b (c)"`, `"abc" and not "xyz"`, `"status": "PAID"`, "status\u00a0= PAID",
			"a = 1 and b = 2 or status = PAID",
		},
		false: {
			"status = PAID and total > 991", "status = paid", "status != PAID", "(status = PAID or a = 1) and b = 2",
			"not status = PAID and a = 1", "items[1].sku = x", "items.sku != x", "items.n > 5", "a != 1", "a < 1",
			"id = 9007199254740992", "id < 9007199254740993", "total > 990.5", "total = 990.50000000000000001",
			`total = "990.5"`, "zip = 1234", "status > 5", `total > "A"`, "note != null", `note = "null"`,
			"word = null", "note contains null", "a exists", `status matches "^AID"`, "at > 2020-12-24T18:00:01Z",
			"status < 2020-12-24", "key = inner", "key = c", "key = null", "value = null", "key.a = 1",
			"header.trace != abc", "header.other != abc", "header.other exists", "header.tries > 3",
			"partition < 3", "offset > 70", "time > now-30m", "time > 2020-12-24T18:00:00Z", "Ada  Müller", `"x" and "y z"`,
			"note matches null",
		},
	} {
		for _, text := range all {
			f, err := ParseConditions(Conditions{Where: text})
			if err != nil {
				t.Errorf("%s: %v", text, err)
			} else if testkit.Must(f.Matches(t.Context(), 3, &anOrder, nil)) != want {
				t.Errorf("%s: want %v", text, want)
			}
		}
	}
	both := &record.Record{Key: []byte(withSchema), Value: []byte(withSchema)}
	for text, want := range map[string]bool{
		"key.n = 42 and s = é": true, `key = '{"s":"é","n":42}'`: true, "key.n > 42": false, "n = 42 and key = T": false,
	} {
		if finds(t, Conditions{Where: text}, both) != want {
			t.Errorf("with a schema: %s: want %v", text, want)
		}
	}
	if !finds(t, Conditions{Where: "key = null and value = null and not value exists"}, &record.Record{}) ||
		finds(t, Conditions{Where: "status = PAID", Key: []byte("other")}, &anOrder) {
		t.Error("a tombstone is not found, or another condition does not count")
	}
	undated := &record.Record{Timestamp: record.NoTimestamp}
	if finds(t, Conditions{Where: "time < now"}, undated) || !finds(t, Conditions{Where: "not time >= 1970-01-01"}, undated) {
		t.Error("a record without a timestamp has a time")
	}
	if !testkit.Must(ParseConditions(Conditions{Where: "a matches b"})).hasRegex {
		t.Error("a search with a regular expression does not look at the clock after each record")
	}
}

// TestWhereErrors: each text has « and » around the place that its error must name.
func TestWhereErrors(t *testing.T) {
	for _, marked := range []string{
		"status =«»",
		"größe = 1 and«»",
		"a = 1 and «or» b = 2",
		"name = Ada «Lovelace»",
		"a = 1,b«=»2",
		"name = «“»Ada”",
		`name = «"»Ada`,
		`«"»name = Ada`,
		"«(»a = 1 or b = 2",
		"a = 1«)»",
		"total =«>» 5",
		"name =«~» x",
		"total «≥» 5",
		"paid «and» total > 5",
		"«=» 5",
		"a.«.b» = 5",
		"items«[x]».sku = a",
		"total > «9,90»",
		"day > «2020-13-01»",
		"time > «30m»",
		"offset = «x»",
		"partition «contains» 1",
		"«header» = a",
		`a matches «"(a"»`,
		"name contains«»",
		"file «already» exists",
		strings.Repeat("(", 21) + "«a=1»",
		strings.Repeat("not ", 21) + "«a=1»",
		strings.Repeat("a=1 or ", 20) + "«a=1»",
		strings.Repeat("a", 4096) + "«a»",
	} {
		before, rest, _ := strings.Cut(marked, "«")
		wrong, after, _ := strings.Cut(rest, "»")
		_, err := ParseConditions(Conditions{Where: before + wrong + after})
		got, ok := errors.AsType[*WhereError](err)
		position := utf8.RuneCountInString(before) + 1
		if !ok || !errors.Is(err, api.ErrInput) {
			t.Errorf("%.50s: %v", marked, err)
			continue
		}
		testkit.Golden(t, fmt.Sprintf("%.50s", marked), got.Message)
		if got.Position != position || got.Length != utf8.RuneCountInString(wrong) ||
			!strings.Contains(got.Message, fmt.Sprint("position ", position)) {
			t.Errorf("%.50s: %+v", marked, *got)
		}
		if _, err := ParseConditions(Conditions{Where: got.Example}); err != nil || got.Example == "" {
			t.Errorf("the example for %.50s: %v", marked, err)
		}
	}
}

// TestWhereExplains: a search that may not mean what its author has meant says so.
func TestWhereExplains(t *testing.T) {
	for text, explained := range map[string]bool{
		"timestamp !== 5":              true,
		"stauts = PAID":                true,
		"total > 9999 and stauts = x":  true,
		"status = PAID or stauts = x":  true,
		"not key.id = 1":               true,
		"header.span = 1":              true,
		"total > 9999":                 true,
		"paid = true and status = NEW": true,
		"id = 1 or id = 2":             true,
		"header.trace = ABC":           true,
		"paid.":                        true,
		"key = inner":                  true,
		"status: PAID":                 true,
		"status PAID and total 5":      true,
		"status in (NEW, PAID)":        true,
		`"a" or`:                       true,
		"status = PAID":                false,
		"offset.x = 1 and time < now":  false,
		`"Ada Müller"`:                 false,
	} {
		f := testkit.Must(ParseConditions(Conditions{Where: text}))
		testkit.Must(f.Matches(t.Context(), 0, &anOrder, nil))
		got := strings.Join(slices.Concat(f.Warnings(), f.Absent()), "\n")
		if (got != "") != explained {
			t.Errorf("%s: explanation %q", text, got)
		} else if explained {
			testkit.Golden(t, text, got)
		}
	}
	f := testkit.Must(ParseConditions(Conditions{Where: "offset > 3 and not a = 1"}))
	for _, offset := range []int64{9, 8, 7, 8, 7, 6, 3} { // the second page begins at 8
		testkit.Must(f.Matches(t.Context(), 0, &record.Record{Offset: offset, Value: []byte("text")}, nil))
	}
	if got := f.Caveats(); !slices.Equal(got, []adminapi.Caveat{{Cause: causes[noFields], Records: 4, Offset: 9}}) {
		t.Errorf("records that are no JSON: %+v", got)
	}
}

// TestDecimals compares the order of numbers with that of package big.
func TestDecimals(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	number := func() string {
		return pick("", "-") + pick("0", "1", "10", "012", "120", "18446744073709551616", "18446744073709551617") +
			pick("", ".0", ".012", ".12", ".120", ".2") + pick("", "", "e1", "E-2", "e+3", "e-400")
	}
	for range 5000 {
		a, b := number(), number()
		x, ok1 := parseDecimal([]byte(a))
		y, ok2 := parseDecimal([]byte(b))
		exactX, _ := new(big.Rat).SetString(a)
		exactY, _ := new(big.Rat).SetString(b)
		if !ok1 || !ok2 || x.compare(&y) != exactX.Cmp(exactY) {
			t.Fatalf("%s and %s: %d", a, b, x.compare(&y))
		}
	}
	for _, text := range []string{"", "-", ".", "e5", "1e", "1x", "1.2.3", "0x10", "1e99999999999", " 1", "NaN"} {
		if _, ok := parseDecimal([]byte(text)); ok {
			t.Errorf("%q is a number", text)
		}
	}
}

// FuzzWhere: an error is within the text, and "not" turns each verdict round.
func FuzzWhere(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(`status = PAID and (total > 9.9e2 or not items[0]["sku"] matches '^x')`, anOrder.Value)
	f.Add(`header.trace != "a\u00fc" || key.id exists && time <= now-2h`, []byte(`{"id":1}`))
	f.Add(`value contains "a" or "b"`, []byte(`"a"`))
	f.Fuzz(func(t *testing.T, text string, value []byte) {
		if !strings.Contains(strings.ToLower(text), "matches") { // FuzzFilter has the regular expressions
			defer testkit.Bound(t, len(text)+len(value))()
		}
		filter, err := ParseConditions(Conditions{Where: text})
		if unclear, ok := errors.AsType[*WhereError](err); ok {
			if unclear.Position < 1 || unclear.Position+unclear.Length > len(text)+1 {
				t.Fatalf("%q: %+v", text, *unclear)
			}
			return
		}
		if err != nil {
			t.Fatalf("%q: an error without a position: %v", text, err)
		}
		if filter == nil {
			return
		}
		r := &record.Record{Key: value, Value: value, Headers: anOrder.Headers}
		found := testkit.Must(filter.Matches(t.Context(), 0, r, nil))
		filter.Absent()
		if !hasOperator.MatchString(quotedText.ReplaceAllString(strings.TrimSpace(text), `""`)) {
			return // it may be plain text
		}
		opposite, err := ParseConditions(Conditions{Where: "not (" + text + ")"})
		if err == nil && testkit.Must(opposite.Matches(t.Context(), 0, r, nil)) == found {
			t.Fatalf("%q and its opposite are %v for %q", text, found, value)
		}
	})
}
