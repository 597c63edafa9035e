package records

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/rawjson"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/search"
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
	if e[search.PartKey] != nil {
		key, _, _ = schema.Split(r.Key)
	}
	if e[search.PartValue] != nil {
		value, _, _ = schema.Split(r.Value)
	}
	return key, value
}

func choosesSchema(c schemaclient.Choice) bool { return c.Subject != "" || c.Version != 0 || c.ID != 0 }

// choice returns the schema for a part of a record. b has the bytes of the original, or is nil.
func (c *SchemaCheck) choice(part int, given inputSchema, b []byte) schemaclient.Choice {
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
	choice.Subject = cmp.Or(choice.Subject, c.topic+"-"+partNames[part])
	choice.Message = message
	return choice
}

// CheckChoices returns an error unless the registry has the schemas for records that do not name their own.
func (c *SchemaCheck) CheckChoices(ctx context.Context) error {
	for part, choice := range c.Encoding {
		if choice == nil {
			continue
		}
		if err := c.encoder.Check(ctx, c.choice(part, inputSchema{}, nil)); err != nil {
			return explainChoice(err, part)
		}
	}
	return nil
}

// Shapes describes the schemas for records that do not name their own. A part that is not encoded has none.
func (c *SchemaCheck) Shapes(ctx context.Context) (key, value *schema.Shape, err error) {
	var shapes [2]*schema.Shape
	for part, choice := range c.Encoding {
		if choice == nil {
			continue
		}
		if shapes[part], err = c.encoder.Describe(ctx, c.choice(part, inputSchema{}, nil)); err != nil {
			return nil, nil, explainChoice(err, part)
		}
	}
	return shapes[search.PartKey], shapes[search.PartValue], nil
}

func explainChoice(err error, part int) error {
	if errors.Is(err, api.ErrNotFound) {
		return hint.With(err, fmt.Sprintf("'chronik schema list' shows the subjects, and --%s-subject chooses one",
			partNames[part]))
	}
	return err
}

// encode replaces the bytes of a key or value by those for its JSON. Null stays null.
func (c *SchemaCheck) encode(ctx context.Context, g *Input, part int, b *[]byte) error {
	name, given := partNames[part], g.decoded[part]
	edit := schemaclient.Edit{Name: name, JSON: given.text, Original: *b}
	id, _, hasID := schema.Split(*b)
	origin, _ := partOf(g.Record, part).Origin()
	switch {
	case origin.InHeader && given.hasJSON() && !choosesSchema(*c.Encoding[part]) && !choosesSchema(given.choice):
		return c.compare(ctx, g, part) // the bytes stay, because an encoder writes no header
	case given.hasJSON() || (given.json != nil && hasID):
		edit.JSON, edit.MayBeRounded = given.json, true
	case given.text != nil:
	case *b == nil:
		return nil
	case g.isObject && namesSchema(g.Record, part, *b) && !json.Valid(*b):
		if choice := c.choice(part, given, *b); choice.ID != id || choice.Message != "" {
			g.warn("the %[1]s is encoded already, and keeps its schema. Only %[1]s_decoded can get another one", name)
		}
		c.checkID(ctx, g, part, *b)
		return nil
	default:
		edit.JSON, edit.Original = *b, nil
	}
	if slices.ContainsFunc(g.Headers, func(h kgo.RecordHeader) bool { return h.Key == search.IDHeaders[part] }) {
		return api.Errorf(api.ErrInput, "the header %s names a schema, and the %s gets the id of its schema in front "+
			"of its data: remove the header", search.IDHeaders[part], name)
	}
	choice := c.choice(part, given, edit.Original)
	keepsID := choice.ID != 0 && c.Encoding[part].ID == 0
	encoded, warnings, err := c.encoder.Encode(ctx, choice, edit)
	if mismatch, is := errors.AsType[schemaclient.MismatchError](err); is {
		return c.explainMismatch(mismatch, part, keepsID && (hasID || g.stored), rawjson.FirstByte(edit.JSON) == '[')
	}
	if err != nil && !g.isObject && EncodingHint(edit.JSON) != "" {
		return hint.With(err, EncodingHint(edit.JSON))
	}
	*b = encoded
	g.Warnings = append(g.Warnings, warnings...)
	if keepsID {
		c.checkID(ctx, g, part, encoded)
	}
	return explainChoice(err, part)
}

// explainMismatch names the way to another schema or message, if the user has not chosen the one that does not fit.
func (c *SchemaCheck) explainMismatch(err schemaclient.MismatchError, part int, keepsSchema, isArray bool) error {
	subject := c.topic + "-" + partNames[part]
	newest := c.option(part, "version", "latest")
	if c.InBody {
		newest = c.option(part, "subject", subject)
	}
	switch {
	case !c.InBody && isArray && err.FoundArray:
		return hint.With(err, "an array counts as one record; jq -c '.[]' prints its elements")
	case err.DefaultMessage != "":
		return fmt.Errorf("%w. It is read as the first message, %s, and %s chooses another one", err,
			err.DefaultMessage, c.option(part, "message", "NAME"))
	case keepsSchema:
		return fmt.Errorf("%w. The record keeps the schema of its original, and %s takes the newest version of %s",
			err, newest, subject)
	}
	return err
}

// EncodingHint returns advice for a text that is not JSON because of its encoding, and "" for other texts.
func EncodingHint(text []byte) string {
	switch {
	case bytes.IndexByte(text, 0) >= 0:
		return "the input has zeros, as UTF-16 has: --encoding utf-16le or utf-16be converts text of that kind"
	case !utf8.Valid(text):
		return "--encoding windows-1252 converts text of that kind"
	}
	return ""
}

// SchemasOf describes the newest schemas of a topic, or those with the ids of the choices.
func SchemasOf(ctx context.Context, registry schemaclient.Finder, topic string, key, value schemaclient.Choice,
) *adminapi.TopicSchemas {
	all, encoder := &adminapi.TopicSchemas{}, schemaclient.NewEncoder(registry)
	describe := func(name string, choice schemaclient.Choice) *schema.Shape {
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
