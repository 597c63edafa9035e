package walk

// Checker is a parsed schema that can check the values of producers. The schemas of all formats are.
type Checker interface {
	// Check returns why a payload does not fit the schema, or nil. It takes its steps from work. The error may quote
	// the payload. It is a *Violation if its place is known.
	Check(payload []byte, work *Budget) error
	// AppendName appends the full name of a payload's type, as serializers use it for subjects. It appends nothing if
	// the type has no name.
	AppendName(to, payload []byte) []byte
}

// Ambiguous is a Checker whose payloads name their types in a way on which serializers disagree.
type Ambiguous interface {
	// OtherReading returns a copy of the payload that names the other type that its serializer may have meant. It
	// returns nil if there is none.
	OtherReading(payload []byte) []byte
}

// Violation is an error of Check with its place. Field and Rule have only names from the schema, so they may be shown
// to those who must not read the payload. Err may quote it.
type Violation struct {
	// Field is the path of the field. It is empty for a whole JSON document.
	Field string
	// Rule is the keyword of JSON Schema that the field breaks. It is empty in the other formats.
	Rule string
	Err  error
}

func (v *Violation) Error() string { return v.Err.Error() }

func (v *Violation) Unwrap() error { return v.Err }
