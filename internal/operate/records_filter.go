package operate

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"chronik/internal/record"
)

// Conditions select records by their content. A record must meet all of them. An empty one is no condition.
type Conditions struct {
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

// Filter checks Conditions. The web console and 'chronik consume' both use it, so they find the same records.
type Filter struct {
	// Patience limits the time of the regular expression for one record. 0: only the context limits it.
	Patience time.Duration

	contains []byte
	regex    *expression
	fields   []field
	headers  []header
}

// header is a condition. Its value is nil if each value is right.
type header struct {
	name  string
	value []byte
}

// ParseConditions returns the filter of the conditions; nil if there is none.
func ParseConditions(c Conditions) (*Filter, error) {
	all := slices.DeleteFunc(slices.Concat([]string{c.Contains, c.Regex}, c.Fields, c.Headers),
		func(text string) bool { return text == "" })
	switch {
	case len(all) == 0:
		return nil, nil
	case len(all) > maxConditions:
		return nil, Errorf(ErrInput, "there are %d conditions, and at most %d are allowed", len(all), maxConditions)
	case slices.ContainsFunc(all, func(text string) bool { return len(text) > maxConditionBytes }):
		return nil, Errorf(ErrInput, "a condition is longer than %d bytes", maxConditionBytes)
	}
	f := &Filter{contains: []byte(c.Contains)}
	for _, text := range c.Fields {
		if strings.HasPrefix(text, "=") {
			return nil, Errorf(ErrInput, "field %q: want a path and a value, such as customer.name=Ada", text)
		}
		if text != "" {
			f.fields = append(f.fields, newField(text))
		}
	}
	for _, text := range c.Headers {
		if text != "" {
			name, value := nameAndValue(text)
			f.headers = append(f.headers, header{name, value})
		}
	}
	var err error
	if c.Regex != "" {
		f.regex, err = newExpression(c.Regex)
	}
	return f, err
}

// nameAndValue returns the parts of "name=value". Without "=", the value is nil.
func nameAndValue(text string) (string, []byte) {
	if name, value, ok := strings.Cut(text, "="); ok {
		return name, append([]byte{}, value...)
	}
	return text, nil
}

// Matches reports whether a record meets the conditions. A key or value that the decoder knows counts as its JSON, and
// each other one as its bytes. The error is ErrSlowRegex or that of the context.
func (f *Filter) Matches(ctx context.Context, r *record.Record, d *Decoder) (bool, error) {
	for _, want := range f.headers {
		if !slices.ContainsFunc(r.Headers, want.is) {
			return false, nil
		}
	}
	hasText := len(f.contains) > 0 || f.regex != nil
	if !hasText && len(f.fields) == 0 {
		return true, nil
	}
	value := d.textOf(ctx, partValue, r.Value)
	for i := range f.fields {
		if !f.fields[i].in(value) {
			return false, ctx.Err()
		}
	}
	if !hasText {
		return true, nil
	}
	texts := append(make([][]byte, 0, 8), value, d.textOf(ctx, partKey, r.Key))
	for _, h := range r.Headers {
		texts = append(texts, h.Value)
	}
	if !slices.ContainsFunc(texts, func(text []byte) bool { return bytes.Contains(text, f.contains) }) {
		return false, ctx.Err()
	}
	if f.regex == nil {
		return true, nil
	}
	return f.regex.inAny(ctx, texts, f.Patience)
}

func (h header) is(got record.HeaderField) bool {
	return got.Key == h.name && (h.value == nil || got.Value != nil && bytes.Equal(got.Value, h.value))
}
