package validation

import (
	"errors"
	"fmt"
	"strings"

	"chronik/internal/schema/schemaclient"
	"chronik/internal/schema/walk"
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

// describe returns the cause with the subject, and with the id of the schema if that is wanted.
func (f *fault) describe(withID bool) string {
	text := fmt.Sprintf("the %s %s", f.part, f.cause)
	if f.cause == noID || f.cause == badHeader {
		return text
	}

	var facts []string
	if withID {
		facts = append(facts, fmt.Sprint("id ", f.about.id))
	}
	if subject := f.about.subject(); subject != "" {
		facts = append(facts, fmt.Sprintf("subject %.300q", subject))
	}
	if len(facts) == 0 {
		return text
	}
	return text + " (" + strings.Join(facts, ", ") + ")"
}

// summary is the text for operators. It has only what the registry has, too: an unknown id may be the first bytes of
// any content (rule 8).
func (f *fault) summary() string {
	text := f.describe(f.cause != unknownID)
	v, ok := errors.AsType[*walk.Violation](f.detail)
	if !ok {
		return text
	}

	place := "the document"
	if v.Field != "" {
		place = fmt.Sprintf("the field %.200s", schemaclient.Printable(v.Field))
	}
	if v.Rule == "" {
		return fmt.Sprintf("%s: %s is invalid", text, place)
	}
	return fmt.Sprintf("%s: %s breaks the rule %q", text, place, v.Rule)
}

// Error is the text for the producer.
func (f *fault) Error() string {
	text := f.describe(true)
	if f.detail != nil {
		text += fmt.Sprintf(": %.300s", schemaclient.Printable(f.detail.Error()))
	}
	return text
}
