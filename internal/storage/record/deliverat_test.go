package record

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestDeliverAt(t *testing.T) {
	const refused = 0
	for text, want := range map[string]int64{
		"1893456000000": 1893456000000, "2030-01-01T01:00:00+01:00": 1893456000000,
		"2030-01-01T00:00:00.0001Z": 1893456000001,
		"1893456000":                refused, "1893456000000000": refused, "-1": refused, "": refused, "\xff\x00": refused,
		"2030-01-01T00:00:00": refused, strings.Repeat("1", 1<<15): refused,
	} {
		r := Record{Headers: []HeaderField{{DeliverAtHeader, nil}, {DeliverAtHeader, []byte(text)}, {"other", nil}}}
		if got, err := r.DeliverAt(); got != want || (err != nil) != (want == refused) {
			t.Errorf("%.40q: %d, %v; want %d", text, got, err, want)
		}
	}
}

func FuzzParseDeliverAt(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("1893456000000"))
	f.Add([]byte("9999-12-31T23:59:59.9999-23:00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if ms, err := ParseDeliverAt(b); ms > 2*maxDeliverAt || (err != nil && ms != 0) {
			t.Fatalf("%q: %d, %v", b, ms, err)
		}
	})
}
