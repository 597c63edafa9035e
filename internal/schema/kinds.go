package schema

// Kinds is the set of the kinds of JSON that a field takes. It gives types to input that has only texts, such as CSV.
type Kinds uint16

// The kinds.
const (
	KindNull Kinds = 1 << iota
	KindBoolean
	KindInteger
	KindFloat     // a number that may be rounded
	KindDecimal   // a number of which each digit counts
	KindText      // any string
	KindFormatted // a string with a form: a symbol, a UUID, base64
	KindDate      // a string with a date, and maybe with a local time
	KindInstant   // a string with a date, a time and a zone
	KindNested    // an object or an array

	KindNumber = KindInteger | KindFloat | KindDecimal
)

// Has reports whether the set has one of these kinds.
func (k Kinds) Has(some Kinds) bool { return k&some != 0 }
