package records

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/rawjson"
	"chronik/internal/client/search"
	"chronik/internal/schema"
	"chronik/internal/schema/schemaclient"
)

// subjectTime limits the question whether a topic has a subject. The answer is only needed for a warning.
const subjectTime = 3 * time.Second

// maxCheckedIDs limits the questions about ids, because other bytes can look like any number of them.
const maxCheckedIDs = 100

// withEncodeHint returns an error about a key or value that is sent as bytes.
func withEncodeHint(name, format string, args ...any) error {
	return hint.With(api.Errorf(api.ErrInput, format, args...), fmt.Sprintf("--encode %[1]s sends %[1]s_decoded with "+
		"its schema; without the fields that end in _decoded and _schema_id, the bytes are sent as they are", name))
}

// differs returns the error of a field that contradicts the bytes of a key or value.
func differs(name string, id schemaclient.Origin, format string, args ...any) error {
	if !id.InHeader {
		return withEncodeHint(name, format, args...)
	}
	return hint.With(api.Errorf(api.ErrInput, format, args...), fmt.Sprintf("without the header __%[1]s_schema_id, "+
		"--encode %[1]s sends %[1]s_decoded with the id of its schema in front of the data", name))
}

var partNames = [2]string{search.PartKey: "key", search.PartValue: "value"}

// SchemaCheck prepares records for the schemas of their topic. It encodes the parts of Encoding, and compares the
// others with their schemas. Only one goroutine may use a SchemaCheck.
type SchemaCheck struct {
	Encoding Encoding
	// InBody says that the user chooses schemas in the body of a request, and not with flags.
	InBody bool

	topic    string
	registry *schemaclient.Client
	decoder  *schemaclient.Decoder
	encoder  *schemaclient.Encoder
	// missing is the reason why there is no registry.
	missing error
	// asked: the registry was asked for the subject of the keys, or of the values.
	asked [2]bool
	// lacks says for the ids in keys and in values whether the subject lacks them. noSubject ends these questions.
	lacks     [2]map[int32]bool
	noSubject [2]bool
}

// encodeOption returns the way in which the user asks for a part to be encoded.
func (c *SchemaCheck) encodeOption(name string) string {
	if c.InBody {
		return "encode=" + name
	}
	return "--encode " + name
}

// option returns the way in which the user chooses the subject, the version or the message of a part.
func (c *SchemaCheck) option(part int, name, value string) string {
	if c.InBody {
		return fmt.Sprintf(`"%s_%s":%q`, partNames[part], name, value)
	}
	return fmt.Sprintf("--%s-%s %s", partNames[part], name, value)
}

// NewSchemaCheck returns the check for a topic. If the registry is nil, missing is the reason.
func NewSchemaCheck(topic string, registry *schemaclient.Client, missing error) *SchemaCheck {
	return &SchemaCheck{
		topic: topic, registry: registry, missing: missing, lacks: [2]map[int32]bool{{}, {}},
		decoder: schemaclient.NewDecoder(registry), encoder: schemaclient.NewEncoder(registry),
	}
}

// Check encodes a record, and adds the warnings about it. It returns an error if JSON does not fit its schema, and if
// the record would be sent without a change of a field that describes its bytes.
func (c *SchemaCheck) Check(ctx context.Context, g *Input) error {
	for part, to := range [2]*[]byte{search.PartKey: &g.Key, search.PartValue: &g.Value} {
		b := *to
		if c.Encoding[part] != nil {
			if err := c.encode(ctx, g, part, to); err != nil {
				return err
			}
			continue
		}
		if g.decoded[part].id != nil || g.decoded[part].json != nil {
			if err := c.compare(ctx, g, part); err != nil {
				return err
			}
		}
		if c.registry != nil && !c.asked[part] && len(b) > 0 {
			c.lookUp(ctx, g, part, b)
		}
		c.checkID(ctx, g, part, b)
	}
	return nil
}

// compare compares the bytes of a key or value with the fields that describe them.
func (c *SchemaCheck) compare(ctx context.Context, g *Input, part int) error {
	name, given, encoded := partNames[part], g.decoded[part], partOf(g.Record, part)
	id, err := encoded.Origin()
	switch ok := err == nil; {
	case !ok && given.id == nil && string(given.json) == "null":
		return nil
	case !ok && given.json == nil:
		g.warn("%s_schema_id has no effect without %s", name, c.encodeOption(name))
		return nil
	case !ok:
		return withEncodeHint(name, "%s_decoded has no effect without %s", name, c.encodeOption(name))
	case given.id != nil && id.ID != schema.ID{Number: *given.id}:
		return differs(name, id, "%[1]s_schema_id is %[2]d, but the bytes of the %[1]s have the schema %[3]v", name,
			*given.id, id.ID)
	case given.json == nil:
		return nil
	}
	var text []byte
	err = c.missing
	if c.registry != nil {
		text, _, err = c.decoder.Decode(ctx, c.topic+"-"+name, encoded)
	}
	switch {
	case err == nil && rawjson.Equal(text, given.json):
		return nil
	case err == nil && isRounded(text, given.json):
		return differs(name, id, "%s_decoded differs from the bytes in the last digits of a number, as after jq", name)
	case err == nil && !shareAField(text, given.json):
		err = fmt.Errorf("the schema %v of this registry has other fields", id.ID)
	case err == nil:
		return differs(name, id, "%[1]s_decoded differs from the bytes of the %[1]s", name)
	}
	return differs(name, id, "%[1]s_decoded cannot be compared with the bytes of the %[1]s, so a change in it would be "+
		"lost: %[2]s", name, schemaclient.Printable(err.Error()))
}

// isRounded reports whether given is the decoded JSON after a program such as jq has rounded its numbers.
func isRounded(decoded, given []byte) bool {
	var value any
	if json.Unmarshal(decoded, &value) != nil {
		return false
	}
	rounded, err := json.Marshal(value)
	return err == nil && rawjson.Equal(rounded, given)
}

// shareAField returns false for two objects without a common field. The registry of another cluster may have another
// schema with the same id.
func shareAField(a, b []byte) bool {
	var x, y map[string]json.RawMessage
	if json.Unmarshal(a, &x) != nil || json.Unmarshal(b, &y) != nil || len(x) == 0 || len(y) == 0 {
		return true
	}
	for name := range x {
		if y[name] != nil {
			return true
		}
	}
	return false
}

// namesSchema reports whether the key or value b of a record has the id of a schema, in its bytes or in a header.
func namesSchema(r *kgo.Record, part int, b []byte) bool {
	_, _, hasID := schema.Split(b)
	return hasID || slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == search.IDHeaders[part] })
}

// LacksSchema reports whether the part "key" or "value" of a record has bytes that name no schema.
func LacksSchema(r *kgo.Record, name string) bool {
	part := slices.Index(partNames[:], name)
	b := [2][]byte{search.PartKey: r.Key, search.PartValue: r.Value}[part]
	return len(b) > 0 && !namesSchema(r, part, b)
}

// lookUp adds a warning to a record whose key or value names no schema, if its topic has a subject for that part.
func (c *SchemaCheck) lookUp(ctx context.Context, g *Input, part int, b []byte) {
	name := partNames[part]
	if namesSchema(g.Record, part, b) {
		return
	}
	c.asked[part] = true
	ctx, cancel := context.WithTimeout(ctx, subjectTime)
	defer cancel()
	subject := c.topic + "-" + name
	if versions, _ := c.registry.Versions(ctx, subject, false); len(versions) > 0 { // many clusters have no registry
		form := "has no id of a schema"
		if rawjson.LooksLikeJSON(b) {
			form = "is plain JSON"
		}
		g.warn("the %s %s, but the topic has the subject %s. Consumers that use its schema cannot read "+
			"such a record. With %s, JSON is sent with the schema", name, form, subject, c.encodeOption(name))
	}
}

// checkID adds a warning to a record whose key or value has the id of a schema, if the topic has a subject for that
// part, and the subject lacks the schema.
func (c *SchemaCheck) checkID(ctx context.Context, g *Input, part int, b []byte) {
	id, _, hasID := schema.Split(b)
	if !hasID || c.registry == nil || c.noSubject[part] {
		return
	}
	lacks, known := c.lacks[part][id]
	if !known && len(c.lacks[part]) < maxCheckedIDs {
		lacks = c.subjectLacks(ctx, part, id)
		c.lacks[part][id] = lacks
	}
	if lacks {
		name, subject := partNames[part], c.topic+"-"+partNames[part]
		g.warn("the %s has the schema %d, which the subject %s lacks. Consumers of the topic may fail to read such a "+
			"record. With %s and %s, its JSON is sent with the schema of the topic", name, id, subject,
			c.encodeOption(name), c.option(part, "subject", subject))
	}
}

// subjectLacks asks the registry. Without an answer, it returns false.
func (c *SchemaCheck) subjectLacks(ctx context.Context, part int, id int32) bool {
	ctx, cancel := context.WithTimeout(ctx, subjectTime)
	defer cancel()
	subject := c.topic + "-" + partNames[part]
	newest, err := c.registry.ByVersion(ctx, schemaclient.SubjectVersion{Subject: subject, Version: schemaclient.Latest})
	if err != nil || newest.ID == id {
		c.noSubject[part] = err != nil
		return false
	}
	places, err := c.registry.Places(ctx, id)
	return err == nil && !slices.ContainsFunc(places, func(p schemaclient.SubjectVersion) bool {
		_, name := schema.SplitSubject(p.Subject) // the URL of the registry may name a context
		return name == subject
	})
}
