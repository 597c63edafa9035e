package schema

// This file encodes the Avro types that contain no other types.

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

var uuidForm = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// form returns the logical type if it is known and fits the type, or else "".
func (t *avroType) form() string {
	fits := false
	switch t.logical {
	case "decimal":
		fits = t.scale <= maxAvroDecimal && (t.kind == avroBytes || t.size > 0 && t.size <= maxAvroDecimal)
	case "big-decimal":
		fits = t.kind == avroBytes
	case "uuid":
		fits = t.kind == avroString || t.kind == avroFixed && t.size == 16
	case "duration":
		fits = t.kind == avroFixed && t.size == 12
	default:
		times, known := avroTimes[t.logical]
		fits = known && times.kind == t.kind
	}
	if !fits {
		return ""
	}
	return t.logical
}

// precision returns the number of digits of a decimal.
func (t *avroType) precision() int {
	n, _ := avroCount((&jsonValue{kind: jsonObject, items: t.props}).get("precision"))
	return n
}

// leaf appends v, and reports whether it fits.
func (e *avroEncoder) leaf(t *avroType, v *jsonValue) bool {
	form := t.form()
	if e.inDefault {
		form = ""
	}
	switch t.kind {
	case avroNull:
		return v.is(jsonNull)
	case avroBoolean:
		e.out = append(e.out, byte(strings.Count(v.text, "true")))
		return v.is(jsonBool)
	case avroInt, avroLong:
		n, ok := avroIntegerOf(form, v)
		e.out = binary.AppendVarint(e.out, n)
		return ok && t.holdsNumber(n)
	case avroFloat:
		f, ok := floatOf(v, 32)
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
		return ok
	case avroDouble:
		f, ok := floatOf(v, 64)
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
		return ok
	case avroString:
		e.text(v.text)
		return v.is(jsonString) && (form == "" || uuidForm.MatchString(v.text))
	case avroEnum:
		i := slices.IndexFunc(t.symbols, func(symbol *jsonValue) bool { return symbol.text == v.text })
		e.long(i)
		return v.is(jsonString) && i >= 0
	case avroBytes, avroFixed:
		b, ok := e.bytesOf(t, form, v)
		if t.kind == avroBytes {
			e.long(len(b))
		}
		e.out = append(e.out, b...)
		return ok && t.holdsBytes(b)
	default:
		return false
	}
}

// avroIntegerOf returns a whole number, or the number for a date or time of the logical type form.
func avroIntegerOf(form string, v *jsonValue) (n int64, ok bool) {
	if v.is(jsonNumber) {
		n, err := strconv.ParseInt(jsonOneSpelling(v.text), 10, 64)
		return n, err == nil
	}
	times, known := avroTimes[form]
	if !known || !v.is(jsonString) {
		return 0, false
	}
	// The parser accepts any digits after the seconds if the layout has none.
	layout, _, _ := strings.Cut(strings.Trim(times.layout, `"`), ".")
	if strings.HasPrefix(form, "timestamp") {
		layout = time.RFC3339
	}
	when, err := time.Parse(layout, standardTime(v.text))
	if strings.HasPrefix(form, "time-") {
		when = when.AddDate(1970, 0, 0)
	}
	nanos := big.NewInt(when.Unix())
	nanos.Add(nanos.Mul(nanos, big.NewInt(1e9)), big.NewInt(int64(when.Nanosecond())))
	units, rest := nanos.QuoRem(nanos, big.NewInt(int64(times.unit)), new(big.Int))
	return units.Int64(), err == nil && units.IsInt64() && rest.Sign() == 0
}

// bytesOf returns the content of the types bytes and fixed.
func (e *avroEncoder) bytesOf(t *avroType, form string, v *jsonValue) (b []byte, ok bool) {
	switch {
	case e.inDefault:
		for _, c := range v.text {
			b = append(b, byte(c))
		}
		return b, v.is(jsonString) && !strings.ContainsFunc(v.text, func(c rune) bool { return c > 0xff })
	case form == "big-decimal" && isDecimal(v):
		return bigDecimalOf(v.text)
	case form == "decimal" && isDecimal(v):
		return t.decimalOf(v.text)
	case form == "decimal": // Only such a long number is printed as base64.
		b, ok = bytesOf(v)
		return b, ok && min(len(b), t.precision()) > maxAvroDecimal
	case form == "uuid":
		b, _ = hex.DecodeString(strings.ReplaceAll(v.text, "-", ""))
		return b, v.is(jsonString) && uuidForm.MatchString(v.text)
	case form == "duration":
		for _, name := range []string{"months", "days", "milliseconds"} {
			part := v.get(name)
			if part == nil {
				return nil, false
			}
			n, ok := avroIntegerOf("", part)
			if !ok || n != int64(uint32(n)) {
				return nil, false
			}
			b = binary.LittleEndian.AppendUint32(b, uint32(n))
		}
		return b, len(v.items) == 3
	}
	return bytesOf(v)
}

// decimalOf returns a number without its point, in two's complement. It does not round.
func (t *avroType) decimalOf(number string) (b []byte, ok bool) {
	digits, power := jsonDecimal(number)
	zeros := power + int64(t.scale)
	if digits == "0" {
		zeros = 0
	}
	const digitsPerByte = 3 // at most
	most := min(t.precision(), digitsPerByte*maxAvroDecimal)
	if zeros < 0 || int64(len(strings.TrimPrefix(digits, "-")))+zeros > int64(most) {
		return nil, false
	}
	size := 0
	if t.kind == avroFixed {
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

// avroWanted describes the JSON of the types whose description does not depend on their definition.
var avroWanted = map[avroKind]string{
	avroNull: "null", avroBoolean: "true or false", avroInt: "a whole number of 32 bits",
	avroLong: "a whole number of 64 bits", avroFloat: "a number (float)", avroDouble: "a number",
	avroBytes: "bytes in base64", avroString: "a string", avroArray: "an array", avroMap: "an object",
}

// wanted describes the JSON of a type for an error.
func (t *avroType) wanted() string {
	var choices []string
	switch form := t.form(); {
	case form == "decimal":
		return fmt.Sprintf("a number with at most %d digits before the point and %d behind it", t.precision()-t.scale,
			t.scale)
	case form != "":
		return fmt.Sprintf("a %s such as %s", form, t.appendLeafExample(nil))
	case t.kind == avroRecord:
		return fmt.Sprintf("an object (%s)", t.name.short)
	case t.kind == avroFixed:
		return fmt.Sprintf("%d bytes in base64", t.size)
	case t.kind == avroEnum:
		for _, symbol := range t.symbols {
			choices = append(choices, symbol.String())
		}
	case t.kind == avroUnion:
		for _, branch := range t.branches {
			choices = append(choices, branch.wanted())
		}
	default:
		return avroWanted[t.kind]
	}
	return orList(choices)
}

// appendLeafExample appends JSON for a type that contains no other types.
func (t *avroType) appendLeafExample(out []byte) []byte {
	switch form := t.form(); {
	case form == "decimal":
		return append(out, '0')
	case form == "big-decimal":
		return append(out, "1.5"...)
	case form == "uuid":
		return appendJSONString(out, exampleUUID)
	case form == "duration":
		return append(out, `{"months":0,"days":1,"milliseconds":0}`...)
	case form != "":
		return exampleTime.AppendFormat(out, avroTimes[form].layout)
	case t.kind == avroFixed:
		size := min(t.size, maxExample) // a larger one does not fit, and the example is refused
		return appendBase64(out, bytes.Repeat([]byte{0}, size))
	case t.kind == avroEnum && len(t.symbols) > 0:
		return appendJSONString(out, t.symbols[0].text)
	case t.kind == avroBytes:
		return appendBase64(out, []byte(exampleText))
	case t.kind == avroString:
		return appendJSONString(out, exampleText)
	case t.kind == avroBoolean:
		return append(out, "true"...)
	case t.kind == avroInt, t.kind == avroLong:
		return append(out, '1')
	case t.kind == avroFloat, t.kind == avroDouble:
		return append(out, "1.5"...)
	}
	return append(out, "null"...)
}
