package jsonschema

import (
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// maxTitle bounds the copy of a title for each record. No subject is as long.
const maxTitle = 2 << 10

// AppendName implements walk.Checker. The name is the title of the schema.
func (s *parsedSchema) AppendName(to, _ []byte) []byte {
	return append(to, s.title[:min(len(s.title), maxTitle)]...)
}

// Check implements walk.Checker. It accepts the same documents as Encode.
func (s *parsedSchema) Check(payload []byte, work *walk.Budget) error {
	v, err := jsontree.ParseInput(payload)
	if err != nil || s.checked == nil {
		return err
	}
	c := validator{parsedSchema: s, work: *work, noWarnings: true}
	err = c.document(s.checked, v, nil)
	*work = c.work - walk.Budget(min(c.patternWork, maxPatternWork)/walk.BytesPerStep)
	return walk.AsViolation(err)
}
