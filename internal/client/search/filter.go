package search

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/rawjson"
	"chronik/internal/client/adminapi"
	"chronik/internal/schema/avro"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/storage/record"
)

// Conditions select records by their content. A record must meet all of them. An empty one is no condition.
type Conditions struct {
	// Key is the key of the wanted records; nil: each key is right. It also finds an integer, and the JSON of a key
	// with a schema, unless ExactKey is set.
	Key      []byte
	ExactKey bool
	// Contains is a text in the key, the value or the value of a header. Regex is a regular expression for the same.
	Contains, Regex string
	// Fields are those of a value that is JSON or has a schema: "customer.name=Ada", or only the path of a field that
	// must exist.
	Fields []string
	// Headers are "name=value", or only the name.
	Headers []string
	// Where is plain text, or conditions in the language of where.go.
	Where string
}

// Limits of conditions.
const (
	maxConditions     = 20
	maxConditionBytes = 4096
)

// Filter checks Conditions. The web console and 'chronik consume' both use it, so they find the same records. It also
// notes why it finds none (caveats.go). Only one goroutine may use it.
type Filter struct {
	// RegexTimeout limits the time of a regular expression for one record. 0: only the context limits it.
	RegexTimeout time.Duration

	terms allOf
	// paths are those of the fields that the terms read in the key and in the value.
	paths    [2]avro.Fields
	hasRegex bool
	current  candidate

	// unseen are the fields and headers of Where that no record so far has, and reserved are its other names.
	unseen, reserved []*subject
	checked          int64
	warnings         []string
	kinds            []*kindCheck
	caveats          [obstacles]adminapi.Caveat
	// counted has the lowest and the highest offset in each partition that caveats has counted.
	counted map[int32][2]int64
}

// term is a condition, or a combination of conditions.
type term interface {
	holds(c *candidate) bool
	// absent returns sentences about what no record so far has. who is their subject.
	absent(who string) []string
}

// allOf is a term that holds if all its terms hold.
type allOf []term

func (all allOf) holds(c *candidate) bool {
	for _, t := range all {
		if !t.holds(c) {
			return false
		}
	}
	return true
}

// simpleTerm is a term with a sentence for the case that no record meets it.
type simpleTerm struct {
	test func(c *candidate) bool
	// lack follows the subject of the sentence.
	lack string
	met  bool
	// about is the subject of the comparison, if the term is one.
	about *subject
}

func (n *simpleTerm) holds(c *candidate) bool {
	found := n.test(c)
	n.met = n.met || found
	return found
}

// candidate is the record that a filter checks. It decodes a key or value when a term first needs it.
type candidate struct {
	*record.Record
	ctx       context.Context
	partition int32
	decoder   *Decoder
	// whole has the key and the value as text. fields has the same, but perhaps only with the fields of the paths.
	whole, fields [2]content
	paths         *[2]avro.Fields
	// problem is the first reason why the record was not checked in full.
	problem  obstacle
	matching matching
	err      error
	digits   [20]byte
}

// content is a key or value as JSON with its schema, or else as its bytes.
type content struct {
	text    []byte
	schema  *schemaclient.Loaded
	problem obstacle
	known   bool
}

func (c *candidate) bytesOf(part int) []byte {
	if part == PartKey {
		return c.Key
	}
	return c.Value
}

// contentOf returns a key or value. With onlyFields, it may lack the fields that no term names.
func (c *candidate) contentOf(part int, onlyFields bool) *content {
	got, paths := &c.whole[part], (*avro.Fields)(nil)
	if onlyFields && !got.known {
		got, paths = &c.fields[part], &c.paths[part]
	}
	if !got.known {
		got.text, got.schema, got.problem = c.decoder.textOf(c.ctx, part, PartOf(c.Record, part), paths)
		got.known = true
	}
	return got
}

// noteProblem notes a reason why the record is not checked in full.
func (c *candidate) noteProblem(problem obstacle) { c.problem = cmp.Or(c.problem, problem) }

// texts appends the value, the key and the values of the headers.
func (c *candidate) texts(all [][]byte) [][]byte {
	for _, part := range []int{PartValue, PartKey} {
		got := c.contentOf(part, false)
		c.noteProblem(got.problem)
		all = append(all, got.text)
	}
	for _, h := range c.Headers {
		all = append(all, h.Value)
	}
	return all
}

// hasField reports whether in finds a field in the key or the value.
func (c *candidate) hasField(part int, in func(text []byte, aliases map[string][]string) bool) bool {
	got := c.contentOf(part, true)
	if in(got.text, got.schema.Aliases()) {
		return true
	}
	c.noteProblem(cmp.Or(got.problem, withoutFields(part, got.text)))
	return false
}

// condition is a condition for a field or a header. named and met are set by the first record that has its name, and by
// the first one that meets it.
type condition struct {
	readings   []reading
	named, met bool
	// example is a value of the field that does not meet the condition, in quotes.
	example string
}

type headerCondition struct{ condition }

type fieldCondition struct {
	condition
	// whole has a field for each reading, and names the same without the value.
	whole, names []field
}

// ParseConditions returns the filter of the conditions; nil if there is none.
func ParseConditions(c Conditions) (*Filter, error) {
	isEmpty := func(text string) bool { return text == "" }
	all := slices.DeleteFunc(slices.Concat([]string{c.Contains, c.Regex}, c.Fields, c.Headers), isEmpty)
	switch {
	case len(all) == 0 && c.Key == nil && strings.TrimSpace(c.Where) == "":
		return nil, nil
	case len(all) > maxConditions:
		return nil, api.Errorf(api.ErrInput, "there are %d conditions, and at most %d are allowed", len(all),
			maxConditions)
	case slices.ContainsFunc(all, func(text string) bool { return len(text) > maxConditionBytes }):
		return nil, api.Errorf(api.ErrInput, "a condition is longer than %d bytes", maxConditionBytes)
	}
	f := &Filter{counted: map[int32][2]int64{}}
	// The terms that need the least work come first.
	if c.Key != nil {
		k := newKey(c.Key, c.ExactKey)
		f.terms = append(f.terms, &simpleTerm{test: k.in, lack: fmt.Sprintf("has the key %q.", k.content)})
	}
	for _, text := range slices.DeleteFunc(slices.Clone(c.Headers), isEmpty) {
		readings, err := parseCondition(text, "header", "trace=abc", strings.TrimSpace)
		if err != nil {
			return nil, err
		}
		f.terms = append(f.terms, &headerCondition{condition{readings: readings}})
	}
	for _, text := range slices.DeleteFunc(slices.Clone(c.Fields), isEmpty) {
		one, err := parseField(text)
		if err != nil {
			return nil, err
		}
		for _, r := range one.readings {
			f.paths[PartValue].Add(r.name)
		}
		f.terms = append(f.terms, &one)
	}
	if err := f.addWhere(c.Where, time.Now()); err != nil {
		return nil, err
	}
	if c.Contains != "" {
		f.terms = append(f.terms, textTerm(c.Contains, "the regular expression (?i)"+regexp.QuoteMeta(c.Contains)))
	}
	if c.Regex != "" {
		e, err := newExpression(c.Regex)
		if err != nil {
			return nil, err
		}
		f.terms = append(f.terms, &simpleTerm{
			test: func(c *candidate) bool { return f.match(e, c.texts(make([][]byte, 0, 8))...) },
			lack: "matches the regular expression." + caseAdvice(c.Regex, "(?i) at the beginning"),
		})
		f.hasRegex = true
	}
	return f, nil
}

// OlderThan returns the filter for the records before a time.
func OlderThan(t time.Time) *Filter {
	limit := t.UnixMilli()
	return &Filter{terms: allOf{&simpleTerm{test: func(c *candidate) bool { return c.Timestamp < limit }}}}
}

// textTerm returns the term for a text in the key, the value or the value of a header. anyCase tells the user how to
// ignore the case of its letters.
func textTerm(text, anyCase string) term {
	p := newPhrase(text)
	return &simpleTerm{
		test: func(c *candidate) bool { return slices.ContainsFunc(c.texts(make([][]byte, 0, 8)), p.in) },
		lack: fmt.Sprintf("has the text %q.", text) + caseAdvice(text, anyCase),
	}
}

// match reports whether a regular expression matches one of the texts of the current record.
func (f *Filter) match(e *expression, texts ...[]byte) (found bool) {
	c := &f.current
	if c.err == nil {
		found, c.err = e.inAny(c.ctx, texts, &c.matching)
	}
	return found
}

func parseField(text string) (c fieldCondition, err error) {
	const example = "customer.name=Ada"
	if strings.HasPrefix(strings.TrimSpace(text), "=") {
		return c, api.Errorf(api.ErrInput, "field %q: want a path and a value, such as %s", text, example)
	}
	c.readings, err = parseCondition(text, "field", example, plainPath)
	for _, r := range c.readings {
		c.whole = append(c.whole, newField(r))
		c.names = append(c.names, newField(reading{name: r.name}))
	}
	return c, err
}

// Matches reports whether a record of a partition meets the conditions. A key or value that the decoder knows counts as
// its JSON, and each other one as its bytes. The error is ErrSlowRegex or that of the context.
func (f *Filter) Matches(ctx context.Context, partition int32, r *record.Record, d *Decoder) (bool, error) {
	c := &f.current
	*c = candidate{Record: r, ctx: ctx, partition: partition, decoder: d, paths: &f.paths}
	c.matching.regexTimeout = f.RegexTimeout
	found := f.terms.holds(c)
	f.lookForNames(c)
	if err := cmp.Or(c.err, ctx.Err()); err != nil {
		return false, err
	}
	if c.problem != noObstacle {
		f.count(c)
	}
	return found, nil
}

// MayBeSlow reports whether the last call of Matches may have run a regular expression or used a schema.
func (f *Filter) MayBeSlow(d *Decoder) bool { return f.hasRegex || d.worked() }

func (c *fieldCondition) holds(r *candidate) bool { return r.hasField(PartValue, c.in) }

func (c *fieldCondition) in(text []byte, aliases map[string][]string) bool {
	if anyIn(c.whole, text, aliases) {
		c.named, c.met = true, true
		return true
	}
	for i := 0; i < len(c.names) && !c.met && c.example == ""; i++ {
		values := c.names[i].valuesIn(text, aliases)
		c.named = c.named || len(values) > 0
		c.example = exampleOf(values)
	}
	return false
}

// exampleOf returns the first of some values of JSON in quotes; "" if there is none, or if it is null.
func exampleOf(values [][]byte) string {
	if len(values) == 0 || string(values[0]) == "null" {
		return ""
	}
	return fmt.Sprintf("%.100q", rawjson.Unquote(string(values[0])))
}

func anyIn(fields []field, text []byte, aliases map[string][]string) bool {
	for i := range fields {
		if fields[i].in(text, aliases) {
			return true
		}
	}
	return false
}

func (c *headerCondition) holds(r *candidate) bool {
	for _, got := range r.Headers {
		for _, want := range c.readings {
			if got.Key != want.name {
				continue
			}
			c.named = true
			if want.value == nil || (got.Value != nil && bytes.Equal(got.Value, want.value)) {
				c.met = true
				return true
			}
		}
	}
	return false
}
