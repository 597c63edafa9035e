package walk

// This file has what the examples and the lists of fields of the three formats share.

import (
	"fmt"
	"strings"
	"time"

	"chronik/internal/schema"
)

// MaxFieldText limits each text about a field, for the same reason.
const MaxFieldText = 1000

// MaxSymbols limits the symbols of a field.
const MaxSymbols = 100

// FieldList collects fields. T identifies a type.
type FieldList[T comparable] struct {
	Fields []schema.Field
	listed map[[2]string]bool
	open   map[T]bool
	visits int
}

// NewFieldList returns an empty list.
func NewFieldList[T comparable]() *FieldList[T] {
	return &FieldList[T]{listed: map[[2]string]bool{}, open: map[T]bool{}}
}

// Within calls list for a type, unless the type is within itself or the list is full.
func (l *FieldList[T]) Within(t T, path string, list func()) {
	if l.open[t] || len(path) > MaxFieldText || l.Full() {
		return
	}
	l.visits++
	l.open[t] = true
	list()
	delete(l.open, t)
}

// Full reports whether the list has reached a limit.
func (l *FieldList[T]) Full() bool {
	return len(l.Fields) >= schema.MaxFields || l.visits >= 10*schema.MaxFields
}

// Add adds a field, unless another branch has the same one.
func (l *FieldList[T]) Add(f schema.Field) {
	l.visits++
	for _, text := range []*string{&f.Path, &f.Type, &f.Default, &f.Doc} {
		*text = Shorten(*text)
	}
	f.Symbols = f.Symbols[:min(len(f.Symbols), MaxSymbols)]
	for i, symbol := range f.Symbols {
		f.Symbols[i] = fmt.Sprintf("%.100s", symbol)
	}
	if key := [2]string{f.Path, f.Type}; !l.listed[key] && len(l.Fields) < schema.MaxFields {
		l.listed[key] = true
		l.Fields = append(l.Fields, f)
	}
}

// Shorten cuts a text after MaxFieldText bytes.
func Shorten(text string) string {
	if len(text) <= MaxFieldText {
		return text
	}
	return strings.ToValidUTF8(text[:MaxFieldText], "") + "..."
}

// PathTo returns the path of a field within another one.
func PathTo(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "." + name
}

// The values in examples.
const (
	ExampleText = "text"
	ExampleUUID = "123e4567-e89b-12d3-a456-426614174000"
)

// ExampleTime is the time in examples.
var ExampleTime = time.Date(2026, 1, 15, 12, 0, 0, 0, time.UTC)

// Limits of an example.
const (
	// FullExample is the number of values after which an example gets only what the schema demands.
	FullExample = 500
	MaxExample  = 1 << 20 // bytes
)

// CheckedExample returns an example if the schema accepts it.
func CheckedExample(s schema.Schema, message string, text []byte) ([]byte, error) {
	if len(text) > MaxExample {
		return nil, fmt.Errorf("an example needs more than %d MiB", MaxExample>>20)
	}
	if _, _, err := s.Encode(text, schema.EncodeOptions{Message: message}); err != nil {
		return nil, fmt.Errorf("no example was found that fits the schema: %w", err)
	}
	return text, nil
}
