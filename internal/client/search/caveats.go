package search

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"chronik/internal/base/rawjson"
	"chronik/internal/client/adminapi"
)

// obstacle is a reason why a filter cannot check a record in full.
type obstacle int

const (
	noObstacle obstacle = iota
	undecodable
	noDecoder
	noFields
	noKeyFields
	obstacles // their number
)

// CauseNoDecoder is the cause of a caveat that a Decoder removes.
const CauseNoDecoder = "Records that seem to have a schema, and were searched as bytes"

var causes = [obstacles]string{
	undecodable: "Records that cannot be decoded",
	noDecoder:   CauseNoDecoder,
	noFields:    "Records without fields, because their value is no JSON object",
	noKeyFields: "Records whose key has no fields, because it is no JSON object",
}

// withoutFields returns the obstacle of a key or value that cannot have a field. A tombstone is no surprise.
func withoutFields(part int, text []byte) obstacle {
	if c := rawjson.FirstByte(text); text == nil || c == '{' || c == '[' {
		return noObstacle
	}
	return [2]obstacle{PartKey: noKeyFields, PartValue: noFields}[part]
}

// count adds a record to the caveats. The next page of a search may check it again, which does not count.
func (f *Filter) count(c *candidate) {
	span, ok := f.counted[c.partition]
	if !ok {
		span = [2]int64{math.MaxInt64, -1}
	}
	if c.Offset >= span[0] && c.Offset <= span[1] {
		return
	}
	f.counted[c.partition] = [2]int64{min(span[0], c.Offset), max(span[1], c.Offset)}
	d := &f.caveats[c.problem]
	if d.Records == 0 {
		d.Partition, d.Offset = c.partition, c.Offset
	}
	d.Records++
}

// Caveats returns the caveats about the records so far.
func (f *Filter) Caveats() []adminapi.Caveat {
	var out []adminapi.Caveat
	for i, d := range f.caveats {
		if d.Records > 0 {
			d.Cause = causes[i]
			out = append(out, d)
		}
	}
	return out
}

// probed is the number of records in which a filter looks for fields that have the names of a record's own parts.
const probed = 10

// lookForNames notes the fields and headers that a record has, whether or not the terms have come to them.
func (f *Filter) lookForNames(c *candidate) {
	f.checked++
	if f.checked > probed {
		f.reserved = nil
	}
	if len(f.unseen)+len(f.reserved) == 0 {
		return
	}
	// A key or value that the conditions have not needed causes no warning, even if it cannot be decoded here.
	problem, err := c.problem, c.decoder.Err()
	defer func() {
		c.problem = problem
		if c.decoder != nil {
			c.decoder.err = err
		}
	}()
	f.unseen = slices.DeleteFunc(f.unseen, func(s *subject) bool { return s.in(c) })
	f.reserved = slices.DeleteFunc(f.reserved, func(s *subject) bool {
		value, hidden := c.contentOf(PartValue, true), newField(reading{name: s.fullPath})
		if !hidden.in(value.text, value.schema.Aliases()) {
			return false
		}
		f.warnings = append(f.warnings, fmt.Sprintf("In a condition, %s means %s. For the field of that name in the "+
			"value, write value.%[1]s.", s.text, meanings[s.kind]))
		return true
	})
}

// Warnings returns sentences about conditions that may not mean what their author has meant.
func (f *Filter) Warnings() []string {
	all := slices.Clone(f.warnings)
	for _, k := range f.kinds {
		if k.warning != "" {
			all = append(all, k.warning)
		}
	}
	return all
}

// ownNames has advice for the names that parts of a record have in the output of 'chronik consume --json'.
var ownNames = map[string]string{
	"timestamp": "the time of the record, write time", "headers": "a header, write header.NAME",
}

// Unseen returns a sentence for each field and header of Where that no record so far has. With "or" and "not", the
// filter may have found records anyway.
func (f *Filter) Unseen() []string {
	var out []string
	for _, s := range f.unseen {
		text := fmt.Sprintf("No record has the field %q.", s.text)
		if s.kind == ofHeader {
			text = fmt.Sprintf("No record has the header %q.", s.path)
		}
		if name, _, _ := strings.Cut(s.text, "."); ownNames[name] != "" {
			text += " For " + ownNames[name] + "."
		}
		if !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return out
}

// Absent returns a sentence for each key, header, field, value and text that no record so far has. The first sentence
// is the reason why the filter has found nothing. Advice may follow a sentence.
func (f *Filter) Absent() []string { return append(f.Unseen(), f.terms.absent("No record")...) }

func (all allOf) absent(who string) []string {
	var out []string
	for _, t := range all {
		out = append(out, t.absent(who)...)
		who = "No record that meets the other conditions"
	}
	return out
}

func (n *simpleTerm) absent(who string) []string {
	switch {
	case n.met:
		return nil
	case n.about != nil:
		return []string{who + " " + n.lack + withExample(n.about.example)}
	}
	return []string{who + " " + n.lack}
}

// withExample returns the sentence that shows a value. The web console looks for its words.
func withExample(value string) string {
	if value == "" {
		return ""
	}
	return " One record has " + value + "."
}

// caseAdvice returns the advice for a text or expression in which the case of letters counts.
func caseAdvice(text, remedy string) string {
	if strings.ToLower(text) == strings.ToUpper(text) || strings.Contains(text, "(?i") {
		return ""
	}
	return " The comparison is case-sensitive: " + remedy + " ignores it."
}

func (c *fieldCondition) absent(who string) []string  { return c.lacks(who, "field") }
func (c *headerCondition) absent(who string) []string { return c.lacks(who, "header") }

func (c *condition) lacks(who, kind string) []string {
	var out []string
	likely := c.readings[len(c.readings)-1]
	if !c.named {
		out = append(out, fmt.Sprintf("%s has the %s %q.", who, kind, likely.name))
	}
	if !c.met && likely.value != nil {
		text := fmt.Sprintf("%s has exactly the value %q in the %s %q.", who, likely.value, kind, likely.name)
		out = append(out, text+withExample(c.example))
	}
	return out
}
