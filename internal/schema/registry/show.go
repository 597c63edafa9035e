package registry

import (
	"slices"

	"chronik/internal/schema"
)

// This file gives a version the form that the client asks for.

// versionAnswer is a version in an answer. Only a tolerant client gets GUID and Deleted.
type versionAnswer struct {
	registered
	GUID    string   `json:"guid,omitempty"`
	Deleted bool     `json:"deleted,omitempty"`
	Aliases []string `json:"aliases,omitempty"`
}

// schemaAnswer is the schema of an id or a guid.
type schemaAnswer struct {
	definition
	GUID  string `json:"guid,omitempty"`
	MaxID int32  `json:"maxId,omitempty"`
}

// shown returns a version as the client asks for it.
func (c *call) shown(v *version) (*versionAnswer, error) { return c.shownAs(v, c.choice("format")) }

func (c *call) shownAs(v *version, format string) (*versionAnswer, error) {
	d, err := c.definitionOf(v)
	if err != nil {
		return nil, err
	}
	r := &versionAnswer{registered: registered{v.subject, v.number, v.id, *d}}
	if c.tolerant {
		r.GUID, r.Deleted = v.guid.String(), v.deleted
	}
	if c.choice("referenceFormat") == "qualified" {
		r.qualifyReferences()
	}
	printer := printerOf(v, format)
	if printer == nil {
		return r, nil
	}
	parsed, err := c.parseVersion(v)
	if err != nil {
		return nil, err
	}
	return r, c.compute(func() { r.Schema = printer(parsed) })
}

// printerOf returns nil if a format leaves the stored text as it is. That includes the formats of other types of
// schemas, because a client names the format before it knows the type.
func printerOf(v *version, format string) func(schema.Schema) string {
	switch {
	case v.format == schema.Avro && format == formatResolved && len(v.references) > 0:
		return func(s schema.Schema) string { return s.(schema.Expander).Expanded() }
	case v.format == schema.Protobuf && format == formatSerialized:
		return func(s schema.Schema) string { return s.(schema.Proto).Serialized() }
	case v.format == schema.Protobuf && format == formatNoExtensions:
		return func(s schema.Schema) string { return s.(schema.Proto).WithoutExtensions() }
	}
	return nil
}

// qualifyReferences writes the subjects of the references with their context.
func (r *registered) qualifyReferences() {
	r.References = slices.Clone(r.References)
	for i, ref := range r.References {
		r.References[i].Subject = ref.target(r.Subject).subject
	}
}

// registration returns the answer to a registration (rule G18). Without a data contract it has no text: the client
// needs none, and old Java clients fail on any field but the id.
func (c *call) registration(v *version, sent *draft) (any, error) {
	format := c.choice("format")
	_, serialized := schema.DecodeSerialized(sent.Schema)
	switch asked := !slices.Contains(noValue, format); {
	case asked:
	case v.contract && serialized: // Python keeps the answer, and can parse only this form
		format = formatSerialized
	case v.contract:
	case c.tolerant:
		return map[string]any{"id": v.id, "version": v.number, "guid": v.guid.String()}, nil
	default:
		return map[string]int32{"id": v.id}, nil
	}
	return c.shownAs(v, format)
}
