package csvinput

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
func read(text string, opt Options) (out string) {
	for r := NewReader(strings.NewReader(text), opt); ; {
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
		if got := read(text, Options{Value: order}); got != want {
			t.Errorf("%q: %s", text, got)
		}
	}
}

func TestCells(t *testing.T) {
	berlin := Options{Zone: testkit.Must(time.LoadLocation("Europe/Berlin")), DateOrder: MonthFirst}
	for _, c := range []struct {
		text   string
		want   string // a part of the keys and values
		remark bool   // the golden file has a warning or an error
		opt    Options
	}{
		{text: "price;\n1.234", remark: true},
		{text: "price\n\"1,234\"", remark: true},
		{text: "price,\n1.234,", want: `{"price":1.234}`},
		{text: "price;\n0,125\n1.234", want: `{"price":0.125}{"price":1234}`},
		{text: "price;\n1,234", want: `{"price":1.234}`, opt: Options{DecimalMark: ','}},
		{text: "price;\n1,5\n1.5", remark: true},
		{text: "price\n$5", remark: true},
		{text: "order_id\n1.23E+11", remark: true},
		{text: "order_id\n1.23456789012E+11\n9007199254740993", want: `123456789012}{"order_id":9007199254740993}`},
		{text: "order_id\n1.5", remark: true},
		{text: "note\n1.23E+11", want: `{"note":"1.23E+11"}`, remark: true},
		{text: "sep=,\nnote,order_id\n\"a\nb\",", remark: true},
		{text: "paid,price,note,to.zip\nno,,,", want: `{"paid":false,"note":null,"to":null}`},
		{text: "to.zip\n01", want: `{"to":{"zip":"01"}}`},
		{text: "note,price\n,NULL", want: `{"note":"","price":null}`, opt: Options{Null: new("NULL")}},
		{text: "either\nx\n5", want: `{"either":"x"}`, remark: true},
		{text: "day\n1.2.2026\n01/02/2026", want: `{"day":"2026-02-01"}`, remark: true},
		{text: "day\n30.2.2026", remark: true},
		{text: "at\n1800000000000\n46380", want: `1800000000000}`, remark: true},
		{text: "note\n'01067", remark: true},
		{text: "note\nKÃ¶ln", remark: true},
		{text: "at\n2026-02-01 10:00", remark: true},
		{text: "at\n7/2/2026 1:05 PM", want: `"2026-07-02T11:05:00Z"`, opt: berlin},
		{text: "at\n2026-10-25 2:30", remark: true, opt: berlin},
		{text: "at\n2026-03-29 2:30", remark: true, opt: berlin},
		{text: "k,paid\na,1", want: `a{"paid":true}`, opt: Options{KeyColumns: []string{"K"}}},
		{text: "paid,note\n1,a", want: `{"paid":true}{"paid"`, opt: Options{KeyColumns: []string{"paid"}, Key: order}},
		{text: "k,paid\na,1", remark: true},
		{text: "paid,Paid\n1,1", remark: true},
		{text: "to,to.zip\n1,1", remark: true},
		{text: "paid,price\n1,1,5", remark: true},
		{text: "paid,price\n1", remark: true},
		{text: "note,either\nnote,either", remark: true},
		{text: "a;b,c\n", remark: true},
		{text: "paid,note\n1,\"a\n1,b\n", remark: true},
		{text: "note\n\"" + strings.Repeat("a", 2*maxRow), remark: true},
		{text: "note\nK\xf6ln", remark: true},
	} {
		c.opt.Value = order
		got := read(c.text, c.opt)
		if c.remark {
			testkit.Golden(t, fmt.Sprintf("%.40q", c.text), got)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%.80q: %s, want %s", c.text, got, c.want)
		}
	}
}

func TestWithoutASchema(t *testing.T) {
	types := map[string]schema.Kinds{"n": schema.KindInteger, "x": Skip}
	got := read("Zip,n,x\n01,2,3\n,,4", Options{Types: types})
	if got != `{"Zip":"01","n":2}{"Zip":"","n":null}` {
		t.Error(got)
	}
}

func FuzzReader(f *testing.F) {
	testkit.AddCorpus(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		r := NewReader(bytes.NewReader(b), Options{Value: order, Zone: time.UTC})
		for row, err := r.Next(); err == nil; row, err = r.Next() {
			if !json.Valid(row.Value) {
				t.Fatalf("%s", row.Value)
			}
		}
	})
}
