package validation

import (
	"fmt"

	"chronik/internal/schema/schemaclient"
)

// cause continues a sentence about a key or a value. It has no bytes of the record (rule 8).
type cause string

const (
	noID         cause = "does not begin with the id of a schema"
	badHeader    cause = "has no valid id in the header for its schema"
	unknownID    cause = "names a schema that the registry does not have"
	otherSubject cause = "names a schema that is not registered under its subject"
	deleted      cause = "names a schema that was deleted"
	unparsable   cause = "names a schema that cannot be parsed"
	noName       cause = "has a type without a name, which the subject name strategy needs"
	mismatch     cause = "does not fit its schema"
)

// fault is the reason why a record is not valid.
type fault struct {
	part   string // key or value
	cause  cause
	about  question
	detail error
}

// summary is the text for operators.
func (f *fault) summary() string { return fmt.Sprintf("the %s %s", f.part, f.cause) }

// Error is the text for the producer.
func (f *fault) Error() string {
	text := f.summary()
	switch subject := f.about.subject(); {
	case f.cause == noID || f.cause == badHeader:
	case subject == "":
		text += fmt.Sprintf(" (id %s)", f.about.id)
	default:
		text += fmt.Sprintf(" (id %s, subject %.300q)", f.about.id, subject)
	}
	if f.detail != nil {
		text += fmt.Sprintf(": %.300s", schemaclient.Printable(f.detail.Error()))
	}
	return text
}
