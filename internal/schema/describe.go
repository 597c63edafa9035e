package schema

// This file has what the examples and the lists of fields of the three formats share.

import (
	"encoding/base64"
	"fmt"
	"strings"
	"time"
)

// MaxFields limits a list of fields. A small schema can have any number of them, because it can use a type many times.
const MaxFields = 2000

// maxFieldText limits each text about a field, for the same reason.
const maxFieldText = 1000

// maxSymbols limits the symbols of a field.
const maxSymbols = 100

// Field is a field of the values of a schema.
type Field struct {
	// Path has the names of the decoded JSON. items[].sku is in the elements of an array, and prices.*.amount in the
	// values of a map.
	Path string `json:"path"`
	// Type is a description for people.
	Type string `json:"type"`
	// Required means that JSON with the object around the field needs the field, too.
	Required bool `json:"required"`
	// Default is JSON.
	Default string `json:"default,omitempty"`
	Doc     string `json:"doc,omitempty"`
	// Symbols are the first values of an enum.
	Symbols []string `json:"symbols,omitempty"`
}

// fieldList collects fields. T identifies a type.
type fieldList[T comparable] struct {
	fields []Field
	listed map[[2]string]bool
	open   map[T]bool
	visits int
}

func newFieldList[T comparable]() *fieldList[T] {
	return &fieldList[T]{listed: map[[2]string]bool{}, open: map[T]bool{}}
}

// within calls list for a type, unless the type is within itself or the list is full.
func (l *fieldList[T]) within(t T, path string, list func()) {
	if l.open[t] || len(path) > maxFieldText || l.full() {
		return
	}
	l.visits++
	l.open[t] = true
	list()
	delete(l.open, t)
}

func (l *fieldList[T]) full() bool { return len(l.fields) >= MaxFields || l.visits >= 10*MaxFields }

// add adds a field, unless another branch has the same one.
func (l *fieldList[T]) add(f Field) {
	l.visits++
	for _, text := range []*string{&f.Path, &f.Type, &f.Default, &f.Doc} {
		*text = shortened(*text)
	}
	f.Symbols = f.Symbols[:min(len(f.Symbols), maxSymbols)]
	for i, symbol := range f.Symbols {
		f.Symbols[i] = fmt.Sprintf("%.100s", symbol)
	}
	if key := [2]string{f.Path, f.Type}; !l.listed[key] && len(l.fields) < MaxFields {
		l.listed[key], l.fields = true, append(l.fields, f)
	}
}

func shortened(text string) string {
	if len(text) <= maxFieldText {
		return text
	}
	return strings.ToValidUTF8(text[:maxFieldText], "") + "..."
}

func pathTo(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "." + name
}

// The values in examples.
const (
	exampleText = "text"
	exampleUUID = "123e4567-e89b-12d3-a456-426614174000"
)

var exampleTime = time.Date(2026, 1, 15, 12, 0, 0, 0, time.UTC)

// Limits of an example.
const (
	// fullExample is the number of values after which an example gets only what the schema demands.
	fullExample = 500
	maxExample  = 1 << 20 // bytes
)

func appendBase64(out, b []byte) []byte {
	return appendJSONString(out, base64.StdEncoding.EncodeToString(b))
}

// checkedExample returns an example if the schema accepts it.
func checkedExample(s Schema, message string, text []byte) ([]byte, error) {
	if len(text) > maxExample {
		return nil, fmt.Errorf("an example needs more than %d MiB", maxExample>>20)
	}
	if _, _, err := s.Encode(text, EncodeOptions{Message: message}); err != nil {
		return nil, fmt.Errorf("no example was found that fits the schema: %w", err)
	}
	return text, nil
}
