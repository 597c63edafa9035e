package avro

// This file encodes the Avro types that contain no other types.

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// form returns the logical type if it is known and fits the type, or else "".
func (t *node) form() string {
	fits := false
	switch t.logical {
	case "decimal":
		fits = t.scale <= maxDecimal && (t.kind == kindBytes || (t.size > 0 && t.size <= maxDecimal))
	case "big-decimal":
		fits = t.kind == kindBytes
	case "uuid":
		fits = t.kind == kindString || (t.kind == kindFixed && t.size == 16)
	case "duration":
		fits = t.kind == kindFixed && t.size == 12
	default:
		times, known := timeTypes[t.logical]
		fits = known && times.kind == t.kind
	}
	if !fits {
		return ""
	}
	return t.logical
}

// precision returns the number of digits of a decimal.
func (t *node) precision() int {
	n, _ := countOf((&jsontree.Value{Kind: jsontree.Object, Items: t.props}).Get("precision"))
	return n
}

// leaf appends v, and reports whether it fits.
func (e *encoder) leaf(t *node, v *jsontree.Value) bool {
	form := t.form()
	if e.inDefault {
		form = ""
	}
	switch t.kind {
	case kindNull:
		return v.Is(jsontree.Null)
	case kindBoolean:
		e.out = append(e.out, byte(strings.Count(v.Text, "true")))
		return v.Is(jsontree.Bool)
	case kindInt, kindLong:
		n, ok := integerOf(form, v)
		e.out = binary.AppendVarint(e.out, n)
		return ok && t.holdsNumber(n)
	case kindFloat:
		f, ok := walk.FloatOf(v, 32)
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
		return ok
	case kindDouble:
		f, ok := walk.FloatOf(v, 64)
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
		return ok
	case kindString:
		e.text(v.Text)
		return v.Is(jsontree.String) && (form == "" || walk.UUIDForm.MatchString(v.Text))
	case kindEnum:
		i := slices.IndexFunc(t.symbols, func(symbol *jsontree.Value) bool { return symbol.Text == v.Text })
		e.long(i)
		return v.Is(jsontree.String) && i >= 0
	case kindBytes, kindFixed:
		b, ok := e.bytesOf(t, form, v)
		if t.kind == kindBytes {
			e.long(len(b))
		}
		e.out = append(e.out, b...)
		return ok && t.holdsBytes(b)
	default:
		return false
	}
}

// integerOf returns a whole number, or the number for a date or time of the logical type form.
func integerOf(form string, v *jsontree.Value) (n int64, ok bool) {
	if v.Is(jsontree.Number) {
		n, err := strconv.ParseInt(jsontree.CanonicalNumber(v.Text), 10, 64)
		return n, err == nil
	}
	times, known := timeTypes[form]
	if !known || !v.Is(jsontree.String) {
		return 0, false
	}
	// The parser accepts any digits after the seconds if the layout has none.
	layout, _, _ := strings.Cut(strings.Trim(times.layout, `"`), ".")
	if strings.HasPrefix(form, "timestamp") {
		layout = time.RFC3339
	}
	when, err := time.Parse(layout, walk.StandardTime(v.Text))
	if strings.HasPrefix(form, "time-") {
		when = when.AddDate(1970, 0, 0)
	}
	nanos := big.NewInt(when.Unix())
	nanos.Add(nanos.Mul(nanos, big.NewInt(1e9)), big.NewInt(int64(when.Nanosecond())))
	units, rest := nanos.QuoRem(nanos, big.NewInt(int64(times.unit)), new(big.Int))
	return units.Int64(), err == nil && units.IsInt64() && rest.Sign() == 0
}

// walk.BytesOf returns the content of the types bytes and fixed.
func (e *encoder) bytesOf(t *node, form string, v *jsontree.Value) (b []byte, ok bool) {
	switch {
	case e.inDefault:
		for _, c := range v.Text {
			b = append(b, byte(c))
		}
		return b, v.Is(jsontree.String) && !strings.ContainsFunc(v.Text, func(c rune) bool { return c > 0xff })
	case form == "big-decimal" && isDecimal(v):
		return bigDecimalOf(v.Text)
	case form == "decimal" && isDecimal(v):
		return t.decimalOf(v.Text)
	case form == "decimal": // Only such a long number is printed as base64.
		b, ok = walk.BytesOf(v)
		return b, ok && min(len(b), t.precision()) > maxDecimal
	case form == "uuid":
		b, _ = hex.DecodeString(strings.ReplaceAll(v.Text, "-", ""))
		return b, v.Is(jsontree.String) && walk.UUIDForm.MatchString(v.Text)
	case form == "duration":
		for _, name := range []string{"months", "days", "milliseconds"} {
			part := v.Get(name)
			if part == nil {
				return nil, false
			}
			n, ok := integerOf("", part)
			if !ok || n != int64(uint32(n)) {
				return nil, false
			}
			b = binary.LittleEndian.AppendUint32(b, uint32(n))
		}
		return b, len(v.Items) == 3
	}
	return walk.BytesOf(v)
}

// decimalOf returns a number without its point, in two's complement. It does not round.
func (t *node) decimalOf(number string) (b []byte, ok bool) {
	digits, power := jsontree.Decimal(number)
	zeros := power + int64(t.scale)
	if digits == "0" {
		zeros = 0
	}
	const digitsPerByte = 3 // at most
	most := min(t.precision(), digitsPerByte*maxDecimal)
	if zeros < 0 || int64(len(strings.TrimPrefix(digits, "-")))+zeros > int64(most) {
		return nil, false
	}
	size := 0
	if t.kind == kindFixed {
		size = t.size
	}
	return twosComplement(digits+strings.Repeat("0", int(zeros)), size), true
}

// twosComplement returns a whole number in at least size bytes.
func twosComplement(digits string, size int) []byte {
	n, _ := new(big.Int).SetString(digits, 10)
	negative := n.Sign() < 0
	if negative {
		n.Not(n)
	}
	b := n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	for i := range b {
		if negative {
			b[i] = ^b[i]
		}
	}
	return b
}

// wanted describes the JSON of the types whose description does not depend on their definition.
var wanted = map[kind]string{
	kindNull: "null", kindBoolean: "true or false", kindInt: "a whole number of 32 bits",
	kindLong: "a whole number of 64 bits", kindFloat: "a number (float)", kindDouble: "a number",
	kindBytes: "bytes in base64", kindString: "a string", kindArray: "an array", kindMap: "an object",
}

// wanted describes the JSON of a type for an error.
func (t *node) wanted() string {
	var choices []string
	switch form := t.form(); {
	case form == "decimal":
		return fmt.Sprintf("a number with at most %d digits before the point and %d behind it", t.precision()-t.scale,
			t.scale)
	case form != "":
		return fmt.Sprintf("a %s such as %s", form, t.appendLeafExample(nil))
	case t.kind == kindRecord:
		return fmt.Sprintf("an object (%s)", t.name.short)
	case t.kind == kindFixed:
		return fmt.Sprintf("%d bytes in base64", t.size)
	case t.kind == kindEnum:
		for _, symbol := range t.symbols {
			choices = append(choices, symbol.String())
		}
	case t.kind == kindUnion:
		for _, branch := range t.branches {
			choices = append(choices, branch.wanted())
		}
	default:
		return wanted[t.kind]
	}
	return walk.OrList(choices)
}

// appendLeafExample appends JSON for a type that contains no other types.
func (t *node) appendLeafExample(out []byte) []byte {
	switch form := t.form(); {
	case form == "decimal":
		return append(out, '0')
	case form == "big-decimal":
		return append(out, "1.5"...)
	case form == "uuid":
		return jsontree.AppendString(out, walk.ExampleUUID)
	case form == "duration":
		return append(out, `{"months":0,"days":1,"milliseconds":0}`...)
	case form != "":
		return walk.ExampleTime.AppendFormat(out, timeTypes[form].layout)
	case t.kind == kindFixed:
		size := min(t.size, walk.MaxExample) // a larger one does not fit, and the example is refused
		return appendBase64(out, bytes.Repeat([]byte{0}, size))
	case t.kind == kindEnum && len(t.symbols) > 0:
		return jsontree.AppendString(out, t.symbols[0].Text)
	case t.kind == kindBytes:
		return appendBase64(out, []byte(walk.ExampleText))
	case t.kind == kindString:
		return jsontree.AppendString(out, walk.ExampleText)
	case t.kind == kindBoolean:
		return append(out, "true"...)
	case t.kind == kindInt, t.kind == kindLong:
		return append(out, '1')
	case t.kind == kindFloat, t.kind == kindDouble:
		return append(out, "1.5"...)
	}
	return append(out, "null"...)
}
