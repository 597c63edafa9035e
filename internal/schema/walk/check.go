package walk

// Checker is a parsed schema that can check the values of producers. The schemas of all formats are.
type Checker interface {
	// Check returns why a payload does not fit the schema, or nil. It takes its steps from work. The error may quote
	// the payload.
	Check(payload []byte, work *Budget) error
	// AppendName appends the full name of a payload's type, as serializers use it for subjects. It appends nothing if
	// the type has no name.
	AppendName(to, payload []byte) []byte
}
