package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/internal/client/csvinput"
	"chronik/internal/schema"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var order = &schema.Shape{Format: schema.Avro, Fields: []schema.Field{
	{Path: "order_id", Kinds: schema.KindInteger, Required: true},
	{Path: "price", Kinds: schema.KindFloat},
	{Path: "paid", Kinds: schema.KindBoolean},
	{Path: "note", Kinds: schema.KindText | schema.KindNull},
	{Path: "either", Kinds: schema.KindText | schema.KindInteger},
	{Path: "day", Kinds: schema.KindDate},
	{Path: "at", Kinds: schema.KindInstant | schema.KindInteger},
	{Path: "to", Kinds: schema.KindNested | schema.KindNull},
	{Path: "to.zip", Kinds: schema.KindText, Required: true},
}}

// read returns the keys, values and warnings of all rows, and the error.
func read(text string, opt csvinput.Options) (out string) {
	for r := csvinput.NewReader(strings.NewReader(text), opt); ; {
		row, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			return out + err.Error()
		}
		out += fmt.Sprintf("%s%s%s", row.Key, row.Value, strings.Join(row.Warnings, ";"))
	}
}

func TestSpellingsOfOneTable(t *testing.T) {
	const want = `{"order_id":7,"price":1234.5,"paid":true,"note":"a\nb"}`
	for _, text := range []string{
		"order_id,price,paid,note\n7,1234.5,true,\"a\nb\"",
		"Order ID ; PRICE;Paid;Note;;\r\n7;1.234,5;WAHR;\"a\r\nb\";;\r\n;;;;;\r\n\r\n",
		"orderId\tprice\tpaid\tnote\r7.0\t1,234.5\tTRUE\t\"a\rb\"\r",
		"sep=:\n\n:order_id:price:paid:note\n:+007:1 234,5: 1 :\"a\nb\"\n",
	} {
		if got := read(text, csvinput.Options{Value: order}); got != want {
			t.Errorf("%q: %s", text, got)
		}
	}
}

func TestCells(t *testing.T) {
	berlin := csvinput.Options{Zone: testkit.Must(time.LoadLocation("Europe/Berlin")), DateOrder: csvinput.MonthFirst}
	for _, c := range []struct {
		text, want string
		opt        csvinput.Options
	}{
		{text: "price;\n1.234", want: `line 2, column 1 ("price"): "1.234" may mean 1.234 or 1234`},
		{text: "price\n\"1,234\"", want: "may mean 1234 or 1.234"},
		{text: "price,\n1.234,", want: `{"price":1.234}`},
		{text: "price;\n0,125\n1.234", want: `{"price":0.125}{"price":1234}`},
		{text: "price;\n1,234", want: `{"price":1.234}`, opt: csvinput.Options{DecimalMark: ','}},
		{text: "price;\n1,5\n1.5", want: "does not fit the decimal mark ','"},
		{text: "price\n$5", want: "is not a number"},
		{text: "order_id\n1.23E+11", want: "lacks its last digits"},
		{text: "order_id\n1.23456789012E+11\n9007199254740993", want: `123456789012}{"order_id":9007199254740993}`},
		{text: "order_id\n1.5", want: "is not a whole number"},
		{text: "note\n1.23E+11", want: `{"note":"1.23E+11"}column "note" has a number such as`},
		{text: "sep=,\nnote,order_id\n\"a\nb\",", want: `line 4, column 2 ("order_id"): the cell is empty`},
		{text: "paid,price,note,to.zip\nno,,,", want: `{"paid":false,"note":null,"to":null}`},
		{text: "to.zip\n01", want: `{"to":{"zip":"01"}}`},
		{text: "note,price\n,NULL", want: `{"note":"","price":null}`, opt: csvinput.Options{Null: new("NULL")}},
		{text: "either\nx\n5", want: `{"either":"x"}line 3, column 1 ("either"): "5" may be a text or a number`},
		{text: "day\n1.2.2026\n01/02/2026", want: `{"day":"2026-02-01"}line 3`},
		{text: "day\n30.2.2026", want: "is not in the calendar"},
		{text: "at\n1800000000000\n46380", want: `1800000000000}line 3, column 1 ("at"): "46380" would be a time`},
		{text: "note\n'01067", want: "has an apostrophe in front"},
		{text: "note\nKÃ¶ln", want: "may be UTF-8"},
		{text: "at\n2026-02-01 10:00", want: "has no time zone"},
		{text: "at\n7/2/2026 1:05 PM", want: `"2026-07-02T11:05:00Z"`, opt: berlin},
		{text: "at\n2026-10-25 2:30", want: "occurs twice", opt: berlin},
		{text: "at\n2026-03-29 2:30", want: "does not occur", opt: berlin},
		{text: "k,paid\na,1", want: `a{"paid":true}`, opt: csvinput.Options{KeyColumns: []string{"K"}}},
		{text: "paid,note\n1,a", want: `{"paid":true}{"paid"`, opt: csvinput.Options{KeyColumns: []string{"paid"}, Key: order}},
		{text: "k,paid\na,1", want: `line 1: column 1 ("k") is no field`},
		{text: "paid,Paid\n1,1", want: "fill the same field"},
		{text: "to,to.zip\n1,1", want: "fill the same field"},
		{text: "paid,price\n1,1,5", want: `line 2, column 3: "5" is in a column without a name`},
		{text: "paid,price\n1", want: "line 2: the row ends after column 1 of 2"},
		{text: "note,either\nnote,either", want: "line 2 repeats"},
		{text: "a;b,c\n", want: "the delimiter may be ';' or ','"},
		{text: "paid,note\n1,\"a\n1,b\n", want: "line 2, column 2: the quotes"},
		{text: "note\n\"" + strings.Repeat("a", 2*csvinput.MaxRow), want: "line 2: the row has more than"},
		{text: "note\nK\xf6ln", want: "is not text in UTF-8"},
	} {
		c.opt.Value = order
		if got := read(c.text, c.opt); !strings.Contains(got, c.want) {
			t.Errorf("%.80q: %s, want %s", c.text, got, c.want)
		}
	}
}

func TestWithoutASchema(t *testing.T) {
	types := map[string]schema.Kinds{"n": schema.KindInteger, "x": csvinput.Skip}
	got := read("Zip,n,x\n01,2,3\n,,4", csvinput.Options{Types: types})
	if got != `{"Zip":"01","n":2}{"Zip":"","n":null}` {
		t.Error(got)
	}
}

func FuzzReader(f *testing.F) {
	testkit.AddCorpus(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		r := csvinput.NewReader(bytes.NewReader(b), csvinput.Options{Value: order, Zone: time.UTC})
		for row, err := r.Next(); err == nil; row, err = r.Next() {
			if !json.Valid(row.Value) {
				t.Fatalf("%s", row.Value)
			}
		}
	})
}
