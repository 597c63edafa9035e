package client_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/client/csvinput"
	"chronik/internal/schema"
)

var exported = &schema.Shape{Format: schema.Avro, Fields: []schema.Field{
	{Path: "id", Kinds: schema.KindInteger | schema.KindNull},
	{Path: "city", Kinds: schema.KindText | schema.KindNull},
	{Path: "price", Kinds: schema.KindFloat | schema.KindNull},
	{Path: "paid", Kinds: schema.KindBoolean | schema.KindNull},
	{Path: "state", Kinds: schema.KindFormatted | schema.KindNull},
	{Path: "ms", Kinds: schema.KindInstant | schema.KindInteger, TimeUnit: time.Millisecond},
	{Path: "us", Kinds: schema.KindInstant | schema.KindInteger, TimeUnit: time.Microsecond},
}}

// outcome returns the values of all rows, their warnings, and the error with its hint.
func outcome(text string, opt csvinput.Options) (values, warnings, problem string) {
	for r := csvinput.NewReader(strings.NewReader(text), opt); ; {
		row, err := r.Next()
		if errors.Is(err, io.EOF) {
			return values, warnings, ""
		}
		if err != nil {
			return values, warnings, err.Error() + " | " + hint.Of(err)
		}
		values += string(row.Value)
		warnings += strings.Join(row.Warnings, ";")
	}
}

// TestExports has the forms in which SQLite, PostgreSQL, MySQL, pandas, polars and R write a table.
func TestExports(t *testing.T) {
	typed := csvinput.Options{Value: exported}
	null := func(marker string) csvinput.Options { return csvinput.Options{Value: exported, Null: &marker} }
	asText := func(column string) csvinput.Options {
		return csvinput.Options{Types: map[string]schema.Kinds{column: schema.KindText}}
	}
	for _, c := range []struct {
		text                     string
		opt                      csvinput.Options
		values, warning, problem string
	}{
		// The header and the layout.
		{text: "7,Bonn,12.50\n8,Kiel,3.00", problem: `column 1 is named "7", so the first row may be data`},
		{text: "7,b\n8,c", opt: asText("7"), values: `{"7":"8","b":"c"}`},
		{text: "Bonn,2026-12-24\nKiel,x", warning: `column 2 is named "2026-12-24"`},
		{text: "0,1\na,b", values: `{"0":"a","1":"b"}`, warning: "may be data"},
		{text: "Orders 2026\nid;city\n7;Bonn", problem: "line 2: the row has the delimiter ';'"},
		{text: "Price list\nid,name\n1,Ann", problem: "if the first row is a title"},
		{text: "Orders\nof 2026\nid\tcity", warning: "may be a title"},
		{text: "note\na;b", opt: csvinput.Options{Delimiter: ','}, values: `{"note":"a;b"}`},
		{text: "note\n\"a;b\"", values: `{"note":"a;b"}`},
		{text: "city\nBonn\n(1 row)\n", problem: `line 3: "(1 row)" is the footer`},
		{text: " city\n------\n Bonn", problem: "line 2 is a ruled line"},
		{text: "+----+\n| id |", problem: "line 1 is a ruled line"},
		{text: ",id\n0,7", problem: "index=False"},
		{text: "\"id\"\n\"1\",7", problem: "row.names=FALSE"},
		{text: "city,id,price\n,sum,mean\nBonn,3.0,1.5", warning: "line 2 has no numbers"},
		{text: "city,id,price\n,sum,mean", opt: typed, problem: "a header must have one row"},

		// Null and empty texts.
		{text: "price\n1.5\n\n2.5", warning: "an empty row before this one is left out"},
		{text: "id,city\n1,Bonn\n,\n2,Kiel", warning: "an empty row before this one is left out"},
		{text: "id,city\n1,Bonn\n\n2,Kiel\n,"},
		{text: "id,city\n1,\n2,\"\"", opt: typed, values: `{"id":1,"city":null}{"id":2,"city":""}`},
		{
			text: "state,city,id\r\n\r\n\"a\"\",\r\n\"\"\",\"\",1\r\n\"\",,2", opt: typed,
			values: `{"state":"a\",\n\"","city":"","id":1}{"state":null,"city":null,"id":2}`,
		},
		{text: "id,city\n2,\"\"", opt: null(""), values: `{"id":2,"city":null}`},
		{text: "\"id\",\"city\"\n\"2\",\"\"", opt: typed, values: `{"id":2,"city":null}`},
		{text: "\"id\",\"city\"\n2,\"\"", opt: typed, warning: `"" in quotes, which is sent as null`},
		{text: "id\tcity\n1\t\\N", problem: `may mean null | --null-marker '\N'`},
		{text: "id,city\n1,NULL", opt: typed, problem: "--null-marker 'NULL'"},
		{text: "id,state\n1,NULL", opt: typed, problem: "--null-marker 'NULL'"},
		{text: "id,city\n1,NULL", opt: csvinput.Options{KeyColumns: []string{"city"}}, problem: "may mean null"},
		{text: "id,city\n1,NULL", opt: asText("city"), values: `{"id":"1","city":"NULL"}`},
		{text: "id,city\n1,NA", values: `{"id":"1","city":"NA"}`, warning: "--null-marker 'NA'"},
		{text: "\"id\",\"city\"\n1,\"NA\"\n2,NA", values: `{"id":"1","city":"NA"}`, problem: "line 3"},
		{text: "\"id\";\"city\"\nNA;NA\n2;\"\"", opt: null("NA"), values: `{"id":null,"city":null}{"id":2,"city":""}`},
		{text: "id,city\n1,NA\n2,\"NA\"", opt: null("NA"), problem: "with and without quotes"},
		{text: "ms\nNaT", opt: typed, problem: "--null-marker 'NaT'"},
		{text: "id\tcity\n1\ta\\tb", opt: null(`\N`), problem: "has an escape with a backslash"},
		{text: "id\tcity\n1\tC:\\temp", warning: "may be an escape"},

		// Numbers and times.
		{text: "id\n950\n1.000", opt: typed, problem: `"1.000" may mean 1 or 1000`},
		{text: "price\n1.234", opt: typed, problem: "may mean 1.234 or 1234"},
		{text: "price,id\n1.234,1.000", opt: typed, problem: `"1.000" may mean 1 or 1000`},
		{text: "price,id\n1.5,1.000", opt: typed, values: `{"price":1.5,"id":1}`},
		{text: "id\n1.000", opt: csvinput.Options{Value: exported, DecimalMark: ','}, values: `{"id":1000}`},
		{text: "id,paid\n3.0,1.0\n1e+05,f", opt: typed, values: `{"id":3,"paid":true}{"id":100000,"paid":false}`},
		{text: "id\n1.23457e+06", opt: typed, problem: "lacks its last digits"},
		{text: "id\n1.2345678901234568e+16", opt: typed, problem: "dtype Int64"},
		{text: "price\n-Inf\nNaN", opt: typed, values: `{"price":"-Infinity"}{"price":"NaN"}`, warning: "--null-marker"},
		{text: "ms\n2026-12-24 23:30:00.25+05", opt: typed, values: `{"ms":"2026-12-24T23:30:00.25+05:00"}`},
		{text: "ms\n20261224180000", opt: typed, problem: "may be the digits of 2026-12-24 18:00:00"},
		{text: "ms\n202612241800", opt: typed, problem: "may be the digits of 2026-12-24 18:00:00"},
		{text: "ms\n1798135200250000", opt: typed, problem: "centuries away"},
		{text: "us\n1798135200250", opt: typed, problem: "the field counts microseconds"},
		{text: "ms\n-9223372036854775808", opt: typed, problem: "NaT"},
		{text: "ms,us\n253402300799000,1798135200250000\n0,-5", opt: typed},
	} {
		values, warnings, problem := outcome(c.text, c.opt)
		matches := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if c.values != "" && values != c.values || !matches(warnings, c.warning) || !matches(problem, c.problem) {
			t.Errorf("%q:\nvalues %s\nwarnings %s\nerror %s", c.text, values, warnings, problem)
		}
	}
}
