package schemaclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// Choice names the schema for a key or value: by its ID, or else by Subject and Version.
type Choice struct {
	// Subject gives its context to an ID.
	Subject string
	// Version is 0 or Latest for the newest one.
	Version int32
	ID      int32
	// Message is a name of a Protobuf message, or empty for the default.
	Message string
}

// String returns the choice as messages name it.
func (c Choice) String() string {
	switch {
	case c.ID != 0:
		return fmt.Sprintf("schema %d", c.ID)
	case c.Version > 0:
		return SubjectVersion{c.Subject, c.Version}.String()
	}
	return "subject " + Printable(c.Subject)
}

// Encoder turns JSON into keys and values. It asks once for each choice, so the newest version of a subject stays the
// same one. Only one goroutine may use it at a time.
type Encoder struct {
	finder Finder
	cache  map[Choice]*chosen
	bytes  int
	// missing has the schemas of originals that the registry lacks.
	missing map[Choice]bool
}

// chosen is the schema of a choice.
type chosen struct {
	*Schema
	parsed schema.Schema
	name   string // for messages
	// rules are the names of the rules of its data contract, and encrypts says that one of them encrypts.
	rules    []string
	encrypts bool
}

// NewEncoder returns an encoder that gets its schemas from finder.
func NewEncoder(finder Finder) *Encoder {
	return &Encoder{finder: finder, cache: map[Choice]*chosen{}, missing: map[Choice]bool{}}
}

func (e *Encoder) find(ctx context.Context, c Choice) (*chosen, error) {
	c.Message = ""
	if found := e.cache[c]; found != nil {
		return found, nil
	}
	found, l := &chosen{name: c.String()}, &loader{finder: e.finder}
	var err error
	if c.ID != 0 {
		found.Schema, err = e.finder.ByID(ctx, c.ID, c.Subject)
	} else {
		found.Schema, err = e.finder.ByVersion(ctx, SubjectVersion{c.Subject, cmp.Or(c.Version, Latest)})
	}
	if err == nil {
		found.parsed, err = l.load(ctx, found.Schema)
	}
	switch {
	case HasCode(err, CodeNoSubject, CodeNoVersion, CodeNoSchema) && found.Schema == nil:
		return nil, api.Errorf(api.ErrNotFound, "the registry has no %s", c)
	case StatusOf(err) == http.StatusForbidden:
		return nil, api.Errorf(api.ErrForbidden, "%s: %v", c, err)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", c, err)
	case c.ID != 0:
		found.ID, found.Subject, found.Version = c.ID, "", 0
	case found.Version > 0:
		found.name = found.Place().String()
	}
	if err := found.readRules(); err != nil {
		return nil, fmt.Errorf("the rules of %s: %w", found.name, err)
	}
	if len(e.cache) >= maxCached || e.bytes+l.bytes > maxCachedBytes {
		clear(e.cache)
		e.bytes = 0
	}
	e.cache[c] = found
	e.bytes += l.bytes
	return found, nil
}

// readRules finds the rules that a serializer executes when it writes.
func (s *chosen) readRules() error {
	var set struct {
		DomainRules, EncodingRules []struct {
			Name, Type, Mode string
			Disabled         bool
		}
	}
	if len(s.RuleSet) > 0 {
		if err := json.Unmarshal(s.RuleSet, &set); err != nil {
			return err
		}
	}
	for _, rule := range slices.Concat(set.DomainRules, set.EncodingRules) {
		if !rule.Disabled && rule.Mode != "READ" {
			s.rules = append(s.rules, Printable(rule.Name))
			s.encrypts = s.encrypts || strings.HasPrefix(rule.Type, "ENCRYPT")
		}
	}
	return nil
}

// message returns the full name of a Protobuf message, and "" for the other formats.
func (s *chosen) message(name string, payload []byte) (string, error) {
	p, ok := s.parsed.(schema.Proto)
	switch {
	case !ok && name != "":
		return "", api.Errorf(api.ErrInput, "%s has the format %s, and only Protobuf has messages", s.name, s.Format())
	case !ok:
		return "", nil
	}
	name, err := p.Message(name, payload)
	if err != nil {
		return "", api.Errorf(api.ErrInput, "%s: %v", s.name, err)
	}
	return name, nil
}

// Check returns an error unless the registry has the schema and the message of a choice.
func (e *Encoder) Check(ctx context.Context, c Choice) error {
	s, err := e.find(ctx, c)
	if err == nil {
		_, err = s.message(c.Message, nil)
	}
	return err
}

// Describe returns the fields of a schema, and an example.
func (e *Encoder) Describe(ctx context.Context, c Choice) (*schema.Shape, error) {
	s, err := e.find(ctx, c)
	if err != nil {
		return nil, err
	}
	shape := &schema.Shape{Subject: s.Subject, Version: s.Version, ID: s.ID, Format: s.Format()}
	if p, ok := s.parsed.(schema.Proto); ok {
		shape.Messages = p.Messages()
	}
	// A file with only enums has no message, and the warning about its example says so.
	if shape.Message, err = s.message(c.Message, nil); err != nil && c.Message != "" {
		return nil, err
	}
	shape.Fields = append([]schema.Field{}, s.parsed.Fields(shape.Message)...)
	if len(shape.Fields) == schema.MaxFields {
		shape.Warnings = append(shape.Warnings, fmt.Sprintf("only the first %d fields are listed", schema.MaxFields))
	}
	example, err := s.parsed.Example(shape.Message)
	var indented bytes.Buffer
	if err == nil {
		err = json.Indent(&indented, example, "", "  ")
	}
	if err != nil {
		shape.Warnings = append(shape.Warnings, Printable(err.Error()))
	}
	shape.Example = indented.String()
	if indented.Len() > maxIndented {
		shape.Example = string(example)
	}
	return shape, nil
}

// maxIndented is the size above which an example has one line, because the spaces of deep levels add up.
const maxIndented = 1 << 20

// Edit is the JSON for a key or value.
type Edit struct {
	// Name is "key" or "value".
	Name string
	JSON []byte
	// Original has the bytes from which JSON was decoded before its change, or is nil.
	Original []byte
	// MayBeRounded says that a program such as jq may have written JSON.
	MayBeRounded bool
}

// MismatchError means that JSON does not fit its schema.
type MismatchError struct {
	error
	// DefaultMessage is the Protobuf message, if nothing has chosen it and the schema has others.
	DefaultMessage string
	// FoundArray means that the JSON has an array where the schema wants something else.
	FoundArray bool
}

// Unwrap returns the cause.
func (e MismatchError) Unwrap() error { return e.error }

// Encode returns a key or value with the id of its schema. JSON that was not changed gives the bytes of its original.
func (e *Encoder) Encode(ctx context.Context, c Choice, edit Edit) (value []byte, warnings []string, err error) {
	s, err := e.find(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	old, err := e.original(ctx, c.Subject, edit.Original)
	if err != nil {
		return nil, nil, err
	}
	opt := schema.EncodeOptions{Message: c.Message}
	if opt.Message == "" && s.Format() == schema.Protobuf {
		opt.Message = old.message
	}
	isDefault := opt.Message == ""
	if opt.Message, err = s.message(opt.Message, nil); err != nil {
		return nil, nil, err
	}
	if old.json != nil && old.ID == s.ID && old.message == opt.Message {
		if bytes.Equal(old.json, edit.JSON) || jsontree.Equal(old.json, edit.JSON) {
			return edit.Original, nil, nil
		}
		opt.Original = old.payload
	} else if old.json != nil && old.Format() == schema.Avro && s.Format() == schema.Avro {
		opt.Original, opt.OriginalSchema = old.payload, old.parsed
	}
	if err := s.refusal(edit, old.json); err != nil {
		return nil, nil, err
	}
	payload, warnings, err := s.parsed.Encode(edit.JSON, opt)
	if syntax, ok := errors.AsType[schema.SyntaxError](err); ok {
		cause := syntax.Error()
		if at, ok := errors.AsType[*jsontree.PlaceError](syntax.Err); ok {
			cause = at.Detail
		}
		return nil, nil, api.Errorf(api.ErrInput, "the %s is not JSON: %s", edit.Name, cause)
	}
	if err != nil {
		mismatch := MismatchError{
			error: api.Errorf(api.ErrInput, "the %s does not fit %s: %s", edit.Name, s.name, Printable(err.Error())),
		}
		if p, ok := s.parsed.(schema.Proto); ok && isDefault && len(p.Messages()) > 1 {
			mismatch.DefaultMessage = opt.Message
		}
		if cause, ok := errors.AsType[*walk.Mismatch](err); ok {
			mismatch.FoundArray = cause.Found.Is(jsontree.Array)
		}
		return nil, nil, mismatch
	}
	if len(s.rules) > 0 {
		warnings = append(warnings, fmt.Sprintf("Chronik does not execute the rules of %s: %s", s.name,
			strings.Join(s.rules, ", ")))
	}
	for i, text := range warnings {
		warnings[i] = fmt.Sprintf("in the %s, %s", edit.Name, Printable(text))
	}
	return schema.Join(s.ID, payload), warnings, nil
}

// refusal returns the reason why JSON is not sent even if it fits. before is the JSON of the original, or nil.
func (s *chosen) refusal(edit Edit, before []byte) error {
	if s.encrypts {
		return api.Errorf(api.ErrConflict, "%s has a rule that encrypts data, and Chronik would send the %s as clear "+
			"text: use a serializer that has the keys", s.name, edit.Name)
	}
	if !edit.MayBeRounded || before == nil {
		return nil
	}
	if path, found := jsontree.RoundedField(before, edit.JSON); found {
		return api.Errorf(api.ErrInput, "%s has lost digits of the original's number, as after jq: restore them, or "+
			"remove the bytes of the original", Printable(strings.TrimSuffix(edit.Name+"_decoded."+path, ".")))
	}
	return nil
}

// original is a key or value with its JSON. It has none if it cannot be decoded.
type original struct {
	*chosen
	message       string
	payload, json []byte
}

func (e *Encoder) original(ctx context.Context, subject string, value []byte) (original, error) {
	id, payload, ok := schema.Split(value)
	c := Choice{Subject: subject, ID: id}
	if !ok || id <= 0 || e.missing[c] {
		return original{}, nil
	}
	s, err := e.find(ctx, c)
	if errors.Is(err, api.ErrNotFound) { // The record may come from a cluster with another registry.
		e.missing[c] = true
		return original{}, nil
	}
	if err != nil {
		return original{}, fmt.Errorf("the original: %w", err)
	}
	old := original{chosen: s, payload: payload}
	if old.json, err = s.parsed.Decode(payload); err == nil { // An edit may replace a corrupt value.
		old.message, _ = s.message("", payload)
	}
	return old, nil
}
