package records

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/search"
)

// TestExport: a formula gets its mark in each part of a record, and an aborted record does not pass as committed.
func TestExport(t *testing.T) {
	export := func(table *search.Table) *adminapi.Records {
		whole := &kgo.Record{
			Key: []byte("=k"), Value: []byte("=v"), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("=h")}},
		}
		aborted := adminapi.Record{Transaction: adminapi.OutcomeAborted}
		page := &Page{Matches: []Match{{Record: aborted, Whole: whole}, {Whole: whole}}}
		return testkit.Must(page.export(t.Context(), &Query{Table: table}))
	}
	got := export(testkit.Must(search.NewTable([]string{"key", "value", "header.h"})))
	if want := "\ufeffkey,value,header.h\r\n" + strings.Repeat("'=k,'=v,'=h\r\n", 2); got.Text != want {
		t.Errorf("the CSV is %q, want %q", got.Text, want)
	}
	if len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0], "aborted") {
		t.Errorf("the CSV has the warnings %q", got.Warnings)
	}
	first, second, _ := strings.Cut(export(nil).Text, "\n")
	if !strings.HasSuffix(first, `,"transaction":"aborted"}`) || strings.Contains(second, "transaction") {
		t.Errorf("the lines of JSON are\n%s\n%s", first, second)
	}
}

func TestRecordWithoutATimestampHasNoDate(t *testing.T) {
	line := appendJSON(nil, &kgo.Record{Timestamp: time.UnixMilli(-1)}, decodedParts{}, adminapi.OutcomeCommitted)
	if !bytes.Contains(line, []byte(`"timestamp":null,"timestamp_ms":-1,`)) {
		t.Errorf("the line is %s", line)
	}
}

// FuzzParseRecord reads objects with any content.
func FuzzParseRecord(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"topic":"t","partition":0,"offset":1,"timestamp":"2026-12-24T18:00:00Z","key":null,"value":"a","headers":[{"key":"a","value":null}]}`))
	f.Add([]byte(`{"value":null,"value_base64":"/w==","timestamp_ms":1}`))
	f.Fuzz(func(t *testing.T, object []byte) {
		defer testkit.Bound(t, len(object))()
		rec, err := ParseRecord(object, time.UTC)
		if err != nil {
			return
		}
		again, err := ParseRecord(new(Printer).Append(t.Context(), nil, rec.Record, adminapi.OutcomeCommitted), nil)
		if err != nil || !bytes.Equal(again.Key, rec.Key) || !bytes.Equal(again.Value, rec.Value) ||
			len(again.Headers) != len(rec.Headers) {
			t.Fatalf("%q: %+v, %+v, %v", object, rec, again, err)
		}
	})
}

func TestExportIsBounded(t *testing.T) {
	page := &Page{Matches: slices.Repeat([]Match{{Whole: &kgo.Record{Value: bytes.Repeat([]byte("v"), 1<<20)}}}, 16)}
	table := testkit.Must(search.NewTable(slices.Repeat([]string{"value"}, 10)))
	_, err := page.export(t.Context(), &Query{Table: table})
	if !errors.Is(err, api.ErrInput) || !strings.Contains(err.Error(), "set limit to 4 or less") {
		t.Errorf("error %v", err)
	}
}
