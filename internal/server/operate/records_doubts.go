package operate

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chronik/internal/storage/record"
)

// obstacle is a reason why a filter cannot check a record in full.
type obstacle int

const (
	noObstacle obstacle = iota
	undecodable
	noDecoder
	idInHeader
	noFields
	obstacles // their number
)

// CauseNoDecoder is the cause of a doubt that a Decoder removes.
const CauseNoDecoder = "Records that seem to have a schema, and were searched as bytes"

var causes = [obstacles]string{
	undecodable: "Records that cannot be decoded",
	noDecoder:   CauseNoDecoder,
	idInHeader:  "Records that cannot be decoded, because the id of their schema is in a header",
	noFields:    "Records without fields, because their value is no JSON object",
}

// withoutFields returns noFields for a value that cannot have a field. A tombstone is no surprise.
func withoutFields(value []byte) obstacle {
	if c := firstByte(value); value == nil || c == '{' || c == '[' {
		return noObstacle
	}
	return noFields
}

// behindHeader returns idInHeader for a key or value that only the schema in a header can decode. That of JSON Schema
// is plain JSON.
func behindHeader(r *record.Record, part int, b []byte) obstacle {
	named := slices.ContainsFunc(r.Headers, func(h record.HeaderField) bool { return h.Key == idHeaders[part] })
	if !named || len(b) == 0 || looksLikeJSON(b) && json.Valid(b) {
		return noObstacle
	}
	return idInHeader
}

// Doubt counts the records that a filter could not check in full for one cause, and names the first one.
type Doubt struct {
	Cause     string `json:"cause"`
	Records   int64  `json:"records"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// String returns the doubt as a warning.
func (d Doubt) String() string {
	return fmt.Sprintf("%s: %d. The first is at offset %d of partition %d.", d.Cause, d.Records, d.Offset, d.Partition)
}

func (d *Doubt) add(partition int32, offset int64) {
	if d.Records == 0 {
		d.Partition, d.Offset = partition, offset
	}
	d.Records++
}

// Doubts returns the doubts about the records so far.
func (f *Filter) Doubts() []Doubt {
	var out []Doubt
	for i, d := range f.doubts {
		if d.Records > 0 {
			d.Cause = causes[i]
			out = append(out, d)
		}
	}
	return out
}

// Absent returns a sentence for each key, header, field, value and text that no record so far has. The filter checks
// them in this order, so the first sentence is the reason why it has found nothing. Advice may follow a sentence.
func (f *Filter) Absent() []string {
	var out []string
	subject := "No record"
	const others = "No record that meets the other conditions"
	if f.key != nil {
		if !f.keyMet {
			out = append(out, fmt.Sprintf("%s has the key %q.", subject, f.key.content))
		}
		subject = others
	}
	for _, c := range f.headers {
		out, subject = slices.Concat(out, c.absent(subject, "header")), others
	}
	for _, c := range f.fields {
		out, subject = slices.Concat(out, c.absent(subject, "field")), others
	}
	if text := string(f.contains.text); text != "" {
		if !f.textMet {
			out = append(out, fmt.Sprintf("%s has the text %q.", subject, text)+
				caseAdvice(text, "the regular expression (?i)"+regexp.QuoteMeta(text)))
		}
		subject = others
	}
	if f.regex != nil && !f.regexMet {
		out = append(out, subject+" matches the regular expression."+caseAdvice(f.regexText, "(?i) at the beginning"))
	}
	return out
}

// caseAdvice returns the advice for a text or expression in which the case of letters counts.
func caseAdvice(text, remedy string) string {
	if strings.ToLower(text) == strings.ToUpper(text) || strings.Contains(text, "(?i") {
		return ""
	}
	return " The case of letters counts: " + remedy + " ignores it."
}

func (c *condition) absent(subject, kind string) []string {
	var out []string
	likely := c.readings[len(c.readings)-1]
	if !c.named {
		out = append(out, fmt.Sprintf("%s has the %s %q.", subject, kind, likely.name))
	}
	if !c.met && likely.value != nil {
		text := fmt.Sprintf("%s has exactly the value %q in the %s %q.", subject, likely.value, kind, likely.name)
		if c.example != "" {
			text += " One record has " + c.example + "." // the web console looks for these words
		}
		out = append(out, text)
	}
	return out
}
