package csvinput

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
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
func outcome(text string, opt Options) (values, warnings, problem string) {
	for r := NewReader(strings.NewReader(text), opt); ; {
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
	typed := Options{Value: exported}
	null := func(marker string) Options { return Options{Value: exported, Null: &marker} }
	asText := func(column string) Options { return Options{Types: map[string]schema.Kinds{column: schema.KindText}} }
	for _, c := range []struct {
		text, values string
		opt          Options
		warns, fails bool
	}{
		// The header and the layout.
		{text: "7,Bonn,12.50\n8,Kiel,3.00", fails: true},
		{text: "7,b\n8,c", opt: asText("7"), values: `{"7":"8","b":"c"}`},
		{text: "Bonn,2026-12-24\nKiel,x", warns: true},
		{text: "0,1\na,b", values: `{"0":"a","1":"b"}`, warns: true},
		{text: "Orders 2026\nid;city\n7;Bonn", fails: true},
		{text: "Price list\nid,name\n1,Ann", fails: true},
		{text: "Orders\nof 2026\nid\tcity", warns: true},
		{text: "note\na;b", opt: Options{Delimiter: ','}, values: `{"note":"a;b"}`},
		{text: "note\n\"a;b\"", values: `{"note":"a;b"}`},
		{text: "city\nBonn\n(1 row)\n", fails: true},
		{text: " city\n------\n Bonn", fails: true},
		{text: "+----+\n| id |", fails: true},
		{text: "\"id\"\n\"1\",7", fails: true},
		{text: "city,id,price\n,sum,mean\nBonn,3.0,1.5", warns: true},
		{text: "city,id,price\n,sum,mean", opt: typed, fails: true},

		// The index of a data frame.
		{text: ",id\n0,7\n5,8", opt: typed, values: `{"id":7}{"id":8}`, warns: true},
		{text: "\"\",\"id\"\n\"1\",7", values: `{"id":"7"}`, warns: true},
		{text: ",id\n0,7", opt: asText("index"), values: `{"index":"0","id":"7"}`},
		{text: ",index\na,7", values: `{"level_0":"a","index":"7"}`, warns: true},
		{text: ",id\n2026-12-24,7", values: `{"index":"2026-12-24","id":"7"}`, warns: true},
		{text: ",id\n2026-12-25,7", opt: typed, fails: true},
		{text: ",id\n0,7\nsum,7", values: `{"id":"7"}`, warns: true, fails: true},
		{text: ",id\n,7\n1,8", values: `{"id":"7"}`, fails: true},

		// Null and empty texts.
		{text: "price\n1.5\n\n2.5", warns: true},
		{text: "id,city\n1,Bonn\n,\n2,Kiel", warns: true},
		{text: "id,city\n1,Bonn\n\n2,Kiel\n,"},
		{text: "id,city\n1,\n2,\"\"", opt: typed, values: `{"id":1,"city":null}{"id":2,"city":""}`},
		{
			text: "state,city,id\r\n\r\n\"a\"\",\r\n\"\"\",\"\",1\r\n\"\",,2", opt: typed,
			values: `{"state":"a\",\n\"","city":"","id":1}{"state":null,"city":null,"id":2}`,
		},
		{text: "id,city\n2,\"\"", opt: null(""), values: `{"id":2,"city":null}`},
		{text: "\"id\",\"city\"\n\"2\",\"\"", opt: typed, values: `{"id":2,"city":null}`},
		{text: "\"id\",\"city\"\n2,\"\"", opt: typed, warns: true},
		{text: "id\tcity\n1\t\\N", fails: true},
		{text: "id,city\n1,NULL", opt: typed, fails: true},
		{text: "id,state\n1,NULL", opt: typed, fails: true},
		{text: "id,city\n1,NULL", opt: Options{KeyColumns: []string{"city"}}, fails: true},
		{text: "id,city\n1,NULL", opt: asText("city"), values: `{"id":"1","city":"NULL"}`},
		{text: "id,city\n1,NA", values: `{"id":"1","city":"NA"}`, warns: true},
		{text: "\"id\",\"city\"\n1,\"NA\"\n2,NA", values: `{"id":"1","city":"NA"}`, fails: true},
		{text: "\"id\";\"city\"\nNA;NA\n2;\"\"", opt: null("NA"), values: `{"id":null,"city":null}{"id":2,"city":""}`},
		{text: "id,city\n1,NA\n2,\"NA\"", opt: null("NA"), fails: true},
		{text: "ms\nNaT", opt: typed, fails: true},
		{text: "id\tcity\n1\ta\\tb", opt: null(`\N`), fails: true},
		{text: "id\tcity\n1\tC:\\temp", warns: true},

		// Numbers and times.
		{text: "id\n950\n1.000", opt: typed, fails: true},
		{text: "price\n1.234", opt: typed, fails: true},
		{text: "price,id\n1.234,1.000", opt: typed, fails: true},
		{text: "price,id\n1.5,1.000", opt: typed, values: `{"price":1.5,"id":1}`},
		{text: "id\n1.000", opt: Options{Value: exported, DecimalMark: ','}, values: `{"id":1000}`},
		{text: "id,paid\n3.0,1.0\n1e+05,f", opt: typed, values: `{"id":3,"paid":true}{"id":100000,"paid":false}`},
		{text: "id\n1.23457e+06", opt: typed, fails: true},
		{text: "id\n1.2345678901234568e+16", opt: typed, fails: true},
		{text: "price\n-Inf\nNaN", opt: typed, values: `{"price":"-Infinity"}{"price":"NaN"}`, warns: true},
		{text: "ms\n2026-12-24 23:30:00.25+05", opt: typed, values: `{"ms":"2026-12-24T23:30:00.25+05:00"}`},
		{text: "ms\n20261224180000", opt: typed, fails: true},
		{text: "ms\n202612241800", opt: typed, fails: true},
		{text: "ms\n1798135200250000", opt: typed, fails: true},
		{text: "us\n1798135200250", opt: typed, fails: true},
		{text: "ms\n-9223372036854775808", opt: typed, fails: true},
		{text: "ms,us\n253402300799000,1798135200250000\n0,-5", opt: typed},
	} {
		values, warnings, problem := outcome(c.text, c.opt)
		if (c.values != "" && values != c.values) || (warnings != "") != c.warns || (problem != "") != c.fails {
			t.Errorf("%q:\nvalues %s\nwarnings %s\nerror %s", c.text, values, warnings, problem)
		}
		if c.warns || c.fails {
			testkit.GoldenStep(t, fmt.Sprintf("%q", c.text), strings.TrimSpace(warnings+"\n"+problem))
		}
	}
}
