package operate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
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
}

// Limits of conditions.
const (
	maxConditions     = 20
	maxConditionBytes = 4096
)

// Filter checks Conditions. The web console and 'chronik consume' both use it, so they find the same records. It also
// notes why it finds none (records_doubts.go). Only one goroutine may use it.
type Filter struct {
	// RegexTimeout limits the time of the regular expression for one record. 0: only the context limits it.
	RegexTimeout time.Duration

	key       *key
	contains  phrase
	regex     *expression
	regexText string
	fields    []fieldCondition
	headers   []headerCondition

	keyMet, textMet, regexMet bool
	doubts                    [obstacles]Doubt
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
	case len(all) == 0 && c.Key == nil:
		return nil, nil
	case len(all) > maxConditions:
		return nil, api.Errorf(api.ErrInput, "there are %d conditions, and at most %d are allowed", len(all),
			maxConditions)
	case slices.ContainsFunc(all, func(text string) bool { return len(text) > maxConditionBytes }):
		return nil, api.Errorf(api.ErrInput, "a condition is longer than %d bytes", maxConditionBytes)
	}
	f := &Filter{contains: newPhrase(c.Contains), regexText: c.Regex}
	if c.Key != nil {
		f.key = newKey(c.Key, c.ExactKey)
	}
	for _, text := range slices.DeleteFunc(slices.Clone(c.Fields), isEmpty) {
		one, err := parseField(text)
		if err != nil {
			return nil, err
		}
		f.fields = append(f.fields, one)
	}
	for _, text := range slices.DeleteFunc(slices.Clone(c.Headers), isEmpty) {
		readings, err := parseCondition(text, "header", "trace=abc", strings.TrimSpace)
		if err != nil {
			return nil, err
		}
		f.headers = append(f.headers, headerCondition{condition{readings: readings}})
	}
	var err error
	if c.Regex != "" {
		f.regex, err = newExpression(c.Regex)
	}
	return f, err
}

func parseField(text string) (c fieldCondition, err error) {
	const example = "customer.name=Ada"
	if strings.HasPrefix(strings.TrimSpace(text), "=") {
		return c, api.Errorf(api.ErrInput, "field %q: want a path and a value, such as %s", text, example)
	}
	c.readings, err = parseCondition(text, "field", example, plainPath)
	for _, r := range c.readings {
		c.whole, c.names = append(c.whole, newField(r)), append(c.names, newField(reading{name: r.name}))
	}
	return c, err
}

// Matches reports whether a record of a partition meets the conditions. A key or value that the decoder knows counts as
// its JSON, and each other one as its bytes. The error is ErrSlowRegex or that of the context.
func (f *Filter) Matches(ctx context.Context, partition int32, r *record.Record, d *Decoder) (bool, error) {
	found, problem, err := f.compare(ctx, r, d)
	if problem != noObstacle && err == nil {
		f.doubts[problem].add(partition, r.Offset)
	}
	return found, err
}

func (f *Filter) compare(ctx context.Context, r *record.Record, d *Decoder) (bool, obstacle, error) {
	if f.key != nil {
		if found, problem := f.key.is(ctx, r.Key, d); !found {
			return false, cmp.Or(behindHeader(r, partKey, r.Key), problem), ctx.Err()
		}
		f.keyMet = true
	}
	for i := range f.headers {
		if !f.headers[i].in(r.Headers) {
			return false, noObstacle, nil
		}
	}
	hasText := len(f.contains.text) > 0 || f.regex != nil
	if !hasText && len(f.fields) == 0 {
		return true, noObstacle, nil
	}
	value, loaded, problem := d.textOf(ctx, partValue, r.Value)
	problem = cmp.Or(behindHeader(r, partValue, r.Value), problem)
	for i := range f.fields {
		if !f.fields[i].in(value, loaded.Aliases()) {
			return false, cmp.Or(problem, withoutFields(value)), ctx.Err()
		}
	}
	if !hasText {
		return true, noObstacle, nil
	}
	keyText, _, keyProblem := d.textOf(ctx, partKey, r.Key)
	problem = cmp.Or(problem, behindHeader(r, partKey, r.Key), keyProblem)
	texts := append(make([][]byte, 0, 8), value, keyText)
	for _, h := range r.Headers {
		texts = append(texts, h.Value)
	}
	if !slices.ContainsFunc(texts, f.contains.in) {
		return false, problem, ctx.Err()
	}
	f.textMet = true
	if f.regex == nil {
		return true, problem, nil
	}
	found, err := f.regex.inAny(ctx, texts, f.RegexTimeout)
	f.regexMet = f.regexMet || found
	return found, problem, err
}

func (c *fieldCondition) in(text []byte, aliases map[string][]string) bool {
	if anyIn(c.whole, text, aliases) {
		c.named, c.met = true, true
		return true
	}
	for i := 0; i < len(c.names) && !c.met && c.example == ""; i++ {
		value, found := c.names[i].valueIn(text, aliases)
		c.named = c.named || found
		if found && string(value) != "null" {
			c.example = fmt.Sprintf("%.100q", unquote(string(value)))
		}
	}
	return false
}

func anyIn(fields []field, text []byte, aliases map[string][]string) bool {
	for i := range fields {
		if fields[i].in(text, aliases) {
			return true
		}
	}
	return false
}

func (c *headerCondition) in(headers []record.HeaderField) bool {
	for _, got := range headers {
		for _, want := range c.readings {
			if got.Key != want.name {
				continue
			}
			c.named = true
			if want.value == nil || got.Value != nil && bytes.Equal(got.Value, want.value) {
				c.met = true
				return true
			}
		}
	}
	return false
}
