package avro

// Decode prints a value for people, not in Avro's own JSON encoding:
//
//	record               an object with the fields in the order of the schema
//	union                the value, without the name of its type
//	bytes, fixed         base64, as in the JSON of Protobuf
//	float, double        a number, or "NaN", "Infinity", "-Infinity"
//	decimal              a number with all digits of its scale: 12.30
//	date, time           "2026-03-01", "14:30:00.250"
//	timestamp            "2026-03-01T14:30:00.250Z"; a local timestamp has no Z
//	uuid                 "123e4567-e89b-12d3-a456-426614174000"
//	duration             {"months":1,"days":2,"milliseconds":3}
//
// A value outside the range of its logical type is printed like its underlying type.

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"time"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
)

// Limits of the JSON for one value. Nulls and empty records take no bytes in the payload, so a few bytes can claim any
// number of them. Each value adds to the JSON, so these limits also bound the time.
const (
	outputBase    = 1 << 20
	outputPerByte = 256
	// maxDecimal bounds the bytes and the scale of a decimal, because its conversion takes more than linear time.
	maxDecimal = 1000
)

var errShort = errors.New("the value ends too early")

type decoder struct {
	in    []byte
	out   []byte
	limit int
	way   []string // the fields around an error, the innermost first
	// only has the fields that are printed; nil: all.
	only *Fields
}

func newDecoder(buffer, payload []byte) decoder {
	limit := min(jsontree.MaxOutput, outputBase+outputPerByte*len(payload))
	return decoder{in: payload, out: buffer[:0], limit: limit}
}

func (s *parsedSchema) Decode(payload []byte) ([]byte, error) {
	return s.DecodeInto(make([]byte, 0, 64+min(2*len(payload), outputBase)), payload)
}

// DecodeInto is Decode with the memory of buffer for the result. A search decodes millions of values with one buffer.
func (s *parsedSchema) DecodeInto(buffer, payload []byte) ([]byte, error) {
	d := newDecoder(buffer, payload)
	var err error
	if s.root.kind == kindBytes { // Confluent's serializers write such a value without its length.
		err = d.binary(s.root, int64(len(payload)))
	} else {
		err = d.value(s.root, 0)
	}
	if err == nil {
		err = d.checkSize()
	}
	if err != nil {
		at := s.place()
		for _, name := range slices.Backward(d.way) {
			at = at.To(".", name)
		}
		return nil, at.Errorf("%w", err)
	}
	if len(d.in) > 0 {
		return nil, fmt.Errorf("the value ends after %d of %d bytes", len(payload)-len(d.in), len(payload))
	}
	return d.out, nil
}

func (d *decoder) checkSize() error {
	if len(d.out) > d.limit {
		return fmt.Errorf("the value needs more than %d bytes as JSON", d.limit)
	}
	return nil
}

func (d *decoder) long() (int64, error) {
	n, size := binary.Varint(d.in)
	switch {
	case size == 0:
		return 0, errShort
	case size < 0:
		return 0, errors.New("a number has more than 64 bits")
	}
	d.in = d.in[size:]
	return n, nil
}

func (d *decoder) take(n int64) ([]byte, error) {
	if n < 0 {
		return nil, fmt.Errorf("the length %d is negative", n)
	}
	if n > int64(len(d.in)) {
		return nil, errShort
	}
	b := d.in[:n]
	d.in = d.in[n:]
	return b, nil
}

func (d *decoder) value(t *node, depth int) error {
	if depth > schema.MaxDepth {
		return fmt.Errorf("the value has more than %d levels", schema.MaxDepth)
	}
	if err := d.checkSize(); err != nil {
		return err
	}
	switch t.kind {
	case kindNull:
		d.out = append(d.out, "null"...)
		return nil
	case kindBoolean:
		return d.boolean()
	case kindFloat:
		return d.float(32)
	case kindDouble:
		return d.float(64)
	case kindString:
		return d.text()
	case kindFixed:
		return d.binary(t, int64(t.size))
	case kindRecord:
		return d.record(t, depth)
	case kindArray:
		return d.blocks(t, "[]", depth)
	case kindMap:
		only := d.only
		d.only = nil // a path may end at one of its keys
		err := d.blocks(t, "{}", depth)
		d.only = only
		return err
	default:
		return d.numbered(t, depth)
	}
}

// numbered decodes the types that begin with a number.
func (d *decoder) numbered(t *node, depth int) error {
	n, err := d.long()
	switch {
	case err != nil:
		return err
	case t.kind == kindBytes:
		return d.binary(t, n)
	case t.kind == kindUnion:
		if n < 0 || n >= int64(len(t.branches)) {
			return fmt.Errorf("the union has no type with the index %d", n)
		}
		return d.value(t.branches[n], depth)
	case t.kind == kindEnum:
		if n < 0 || n >= int64(len(t.symbols)) {
			return fmt.Errorf("%s has no symbol with the index %d", t, n)
		}
		d.out = jsontree.AppendString(d.out, t.symbols[n].Text)
	case t.kind == kindInt && n != int64(int32(n)):
		return fmt.Errorf("%d does not fit into an int", n)
	default:
		d.out = appendInteger(d.out, t, n)
	}
	return nil
}

func (d *decoder) boolean() error {
	b, err := d.take(1)
	if err != nil {
		return err
	}
	if b[0] > 1 {
		return fmt.Errorf("the byte %d is not a boolean", b[0])
	}
	d.out = strconv.AppendBool(d.out, b[0] == 1)
	return nil
}

func (d *decoder) float(bits int) error {
	b, err := d.take(int64(bits / 8))
	if err != nil {
		return err
	}
	f := float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))
	if bits == 64 {
		f = math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		d.out = append(d.out, `"NaN"`...)
	case math.IsInf(f, 1):
		d.out = append(d.out, `"Infinity"`...)
	case math.IsInf(f, -1):
		d.out = append(d.out, `"-Infinity"`...)
	case size != 0 && (size < 1e-6 || size >= 1e21):
		d.out = strconv.AppendFloat(d.out, f, 'e', -1, bits)
	default:
		d.out = strconv.AppendFloat(d.out, f, 'f', -1, bits)
	}
	return nil
}

func (d *decoder) text() error {
	n, err := d.long()
	if err != nil {
		return err
	}
	b, err := d.take(n)
	if isPlainASCII(b) { // most texts need neither a copy nor escapes
		d.out = append(append(append(d.out, '"'), b...), '"')
	} else {
		d.out = jsontree.AppendString(d.out, string(b))
	}
	return err
}

func isPlainASCII(b []byte) bool {
	for _, c := range b {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

// binary decodes n bytes of the type bytes or fixed.
func (d *decoder) binary(t *node, n int64) error {
	b, err := d.take(n)
	switch {
	case err != nil:
		return err
	case t.logical == "decimal" && n > 0 && max(len(b), t.scale) <= maxDecimal:
		d.out = appendDecimal(d.out, b, t.scale)
	case t.logical == "uuid" && t.kind == kindFixed && n == 16:
		d.out = fmt.Appendf(d.out, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	case t.logical == "duration" && t.kind == kindFixed && n == 12:
		part := binary.LittleEndian.Uint32
		d.out = fmt.Appendf(d.out, `{"months":%d,"days":%d,"milliseconds":%d}`, part(b), part(b[4:]), part(b[8:]))
	default:
		d.out = append(base64.StdEncoding.AppendEncode(append(d.out, '"'), b), '"')
	}
	return nil
}

func (d *decoder) record(t *node, depth int) error {
	d.out = append(d.out, '{')
	only := d.only
	for i := range t.fields {
		f := &t.fields[i]
		if only != nil && slices.Contains(only.last, f.name) {
			d.only = nil
		}
		var err error
		if d.only == nil || slices.Contains(only.inner, f.name) {
			// A name needs no escapes.
			d.out = append(append(append(jsontree.AppendComma(d.out), '"'), f.name...), '"', ':')
			err = d.value(f.typ, depth+1)
		} else {
			err = d.skip(f.typ, depth+1)
		}
		if err != nil {
			d.way = append(d.way, f.name)
			return err
		}
		d.only = only
	}
	d.out = append(d.out, '}')
	return nil
}

// blocks decodes an array or a map.
func (d *decoder) blocks(t *node, brackets string, depth int) error {
	d.out = append(d.out, brackets[0])
	for {
		count, err := d.blockCount()
		if err != nil || count == 0 {
			d.out = append(d.out, brackets[1])
			return err
		}
		for range count {
			if err := d.item(t, depth); err != nil {
				return err
			}
		}
	}
}

// blockCount reads the beginning of a block, and returns the number of its items.
func (d *decoder) blockCount() (int64, error) {
	count, err := d.long()
	if count < 0 { // The size of the block follows, for readers that skip it.
		count = -max(count, -math.MaxInt64)
		_, err = d.long()
	}
	return count, err
}

func (d *decoder) item(t *node, depth int) error {
	d.out = jsontree.AppendComma(d.out)
	if t.kind == kindMap {
		if err := d.text(); err != nil {
			return err
		}
		d.out = append(d.out, ':')
	}
	return d.value(t.element, depth+1)
}

// appendDecimal prints a big-endian number in two's complement with scale digits behind the point.
func appendDecimal(out, b []byte, scale int) []byte {
	n := new(big.Int).SetBytes(b)
	if b[0] >= 0x80 {
		n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))), n)
		out = append(out, '-')
	}
	digits := n.String()
	if scale == 0 {
		return append(out, digits...)
	}
	return append(out, jsontree.WithPoint(digits, scale)...)
}

// timeTypes describes the logical types for dates and times.
var timeTypes = map[string]struct {
	kind   kind
	unit   time.Duration
	layout string
}{
	"date":                   {kindInt, 24 * time.Hour, `"2006-01-02"`},
	"time-millis":            {kindInt, time.Millisecond, `"15:04:05.000"`},
	"time-micros":            {kindLong, time.Microsecond, `"15:04:05.000000"`},
	"timestamp-millis":       {kindLong, time.Millisecond, `"2006-01-02T15:04:05.000Z"`},
	"timestamp-micros":       {kindLong, time.Microsecond, `"2006-01-02T15:04:05.000000Z"`},
	"timestamp-nanos":        {kindLong, time.Nanosecond, `"2006-01-02T15:04:05.000000000Z"`},
	"local-timestamp-millis": {kindLong, time.Millisecond, `"2006-01-02T15:04:05.000"`},
	"local-timestamp-micros": {kindLong, time.Microsecond, `"2006-01-02T15:04:05.000000"`},
	"local-timestamp-nanos":  {kindLong, time.Nanosecond, `"2006-01-02T15:04:05.000000000"`},
}

func appendInteger(out []byte, t *node, n int64) []byte {
	form, ok := timeTypes[t.logical]
	if !ok || form.kind != t.kind {
		return strconv.AppendInt(out, n, 10)
	}
	when := timeOf(n, form.unit)
	if when.Year() < 1 || when.Year() > 9999 || !t.holdsNumber(n) {
		return strconv.AppendInt(out, n, 10)
	}
	return when.AppendFormat(out, form.layout)
}
