package operate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/schema"
	"chronik/internal/schema/schemaclient"
)

// Encoding has the schemas for the key and for the value. A part with nil is sent as bytes. What a choice leaves open
// comes from the record, and then from the subject of the topic.
type Encoding [2]*schemaclient.Choice

// EncodingOf reads a list such as "key,value".
func EncodingOf(list string) (e Encoding, err error) {
	for name := range strings.FieldsFuncSeq(list, func(c rune) bool { return c == ',' }) {
		part := slices.Index(partNames[:], name)
		if part < 0 {
			return e, api.Errorf(api.ErrInput, "%q cannot be encoded: want key, value or key,value", name)
		}
		e[part] = &schemaclient.Choice{}
	}
	return e, nil
}

// IDs returns the ids of the schemas in an encoded record, and 0 for a part without one.
func (e Encoding) IDs(r *kgo.Record) (key, value int32) {
	if e[partKey] != nil {
		key, _, _ = schema.Split(r.Key)
	}
	if e[partValue] != nil {
		value, _, _ = schema.Split(r.Value)
	}
	return key, value
}

func choosesSchema(c schemaclient.Choice) bool { return c.Subject != "" || c.Version != 0 || c.ID != 0 }

// choice returns the schema for a part of a record. b has the bytes of the original, or is nil.
func (c *SchemaCheck) choice(part int, given givenDecoded, b []byte) schemaclient.Choice {
	choice := *c.Encoding[part]
	message := cmp.Or(choice.Message, given.choice.Message)
	switch {
	case choosesSchema(choice):
	case choosesSchema(given.choice):
		choice = given.choice
	case given.id != nil:
		choice.ID = *given.id
	default:
		choice.ID, _, _ = schema.Split(b)
	}
	choice.Subject, choice.Message = cmp.Or(choice.Subject, c.topic+"-"+partNames[part]), message
	return choice
}

// CheckChoices returns an error unless the registry has the schemas for records that do not name their own.
func (c *SchemaCheck) CheckChoices(ctx context.Context) error {
	for part, choice := range c.Encoding {
		if choice == nil {
			continue
		}
		if err := c.encoder.Check(ctx, c.choice(part, givenDecoded{}, nil)); err != nil {
			return explainChoice(err, part)
		}
	}
	return nil
}

func explainChoice(err error, part int) error {
	if errors.Is(err, api.ErrNotFound) {
		return hint.With(err, fmt.Sprintf("'chronik schema list' shows the subjects, and --%s-subject chooses one",
			partNames[part]))
	}
	return err
}

// encode replaces the bytes of a key or value by those for its JSON. Null stays null.
func (c *SchemaCheck) encode(ctx context.Context, g *Given, part int, b *[]byte) error {
	name, given := partNames[part], g.decoded[part]
	edit := schemaclient.Edit{Name: name, JSON: given.text, Original: *b}
	id, _, hasID := schema.Split(*b)
	switch {
	case given.hasJSON() || given.json != nil && hasID:
		edit.JSON, edit.MayBeRounded = given.json, true
	case given.text != nil:
	case *b == nil:
		return nil
	case g.isObject && namesSchema(g.Record, part, *b) && !json.Valid(*b):
		if choice := c.choice(part, given, *b); choice.ID != id || choice.Message != "" {
			g.warn("the %[1]s is encoded already, and keeps its schema. Only %[1]s_decoded can get another one", name)
		}
		return nil
	default:
		edit.JSON, edit.Original = *b, nil
	}
	if slices.ContainsFunc(g.Headers, func(h kgo.RecordHeader) bool { return h.Key == idHeaders[part] }) {
		return api.Errorf(api.ErrInput, "the header %s names a schema, and the %s gets the id of its schema in front "+
			"of its data: remove the header", idHeaders[part], name)
	}
	encoded, warnings, err := c.encoder.Encode(ctx, c.choice(part, given, edit.Original), edit)
	*b, g.Warnings = encoded, append(g.Warnings, warnings...)
	return explainChoice(err, part)
}

// TopicSchemas has the schemas for the records of a topic.
type TopicSchemas struct {
	// Key and Value are null if the topic has no subject for them, or if Warnings has another reason.
	Key      *schemaclient.SchemaShape `json:"key"`
	Value    *schemaclient.SchemaShape `json:"value"`
	Warnings []string                  `json:"warnings,omitempty"`
}

// SchemasOf describes the newest schemas of a topic, or those with the ids of the choices.
func SchemasOf(ctx context.Context, registry schemaclient.Finder, topic string, key, value schemaclient.Choice,
) *TopicSchemas {
	all, encoder := &TopicSchemas{}, schemaclient.NewEncoder(registry)
	describe := func(name string, choice schemaclient.Choice) *schemaclient.SchemaShape {
		choice.Subject = topic + "-" + name
		shape, err := encoder.Describe(ctx, choice)
		if err != nil && (choice.ID != 0 || !errors.Is(err, api.ErrNotFound)) {
			all.Warnings = append(all.Warnings, fmt.Sprintf("the schema of the %s: %v", name, err))
		}
		return shape
	}
	all.Key, all.Value = describe("key", key), describe("value", value)
	return all
}
