package schemaclient

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/schema"
	"chronik/internal/schema/avro"
	"chronik/internal/schema/formats"
)

const (
	// maxImports and maxImportBytes limit the references of one schema, as the registry does (rule G14).
	maxImports     = 1000
	maxImportBytes = 16 << 20

	// maxCached and maxCachedBytes limit the number of a decoder's schemas, and the size of their texts.
	maxCached      = 10_000
	maxCachedBytes = 32 << 20

	// retryAfter is how long a decoder remembers a failure, so that it does not send a request for each record.
	retryAfter = 30 * time.Second
)

// VersionFinder finds the schemas that references name.
type VersionFinder interface {
	// ByVersion returns a version of a subject, also a soft-deleted one.
	ByVersion(ctx context.Context, p SubjectVersion) (*Schema, error)
}

// Finder finds the schemas of records. Client is one.
type Finder interface {
	VersionFinder
	// ByID returns the schema with an id. subject is a hint, which the schema need not belong to.
	ByID(ctx context.Context, id int32, subject string) (*Schema, error)
	// ByGUID returns the schema with a guid.
	ByGUID(ctx context.Context, guid string) (*Schema, error)
}

// loader collects one schema with all that it imports.
type loader struct {
	finder VersionFinder
	seen   map[SubjectVersion]*schema.Source // nil while the imports of that version are loaded
	bytes  int
}

// Load parses a schema with its references.
func Load(ctx context.Context, finder VersionFinder, s *Schema) (schema.Schema, error) {
	return (&loader{finder: finder}).load(ctx, s)
}

// Warnings returns a sentence for each declaration of a schema that readers ignore. A schema that cannot be loaded has
// none, because its registration names the reason.
func Warnings(ctx context.Context, finder VersionFinder, s *Schema) []string {
	if s.Format() != schema.Avro {
		return nil
	}
	parsed, err := Load(ctx, finder, s)
	if err != nil {
		return nil
	}
	warnings := avro.Warnings(parsed)
	for i, text := range warnings {
		warnings[i] = Printable(text)
	}
	return warnings
}

func (l *loader) load(ctx context.Context, s *Schema) (schema.Schema, error) {
	l.seen = map[SubjectVersion]*schema.Source{}
	src, err := l.source(ctx, s)
	if err != nil {
		return nil, err
	}
	return formats.Parse(src)
}

func (l *loader) source(ctx context.Context, s *Schema) (*schema.Source, error) {
	l.bytes += len(s.Text)
	if l.bytes > maxImportBytes {
		return nil, fmt.Errorf("the schema and its references are larger than %d MiB", maxImportBytes>>20)
	}
	src := &schema.Source{Format: s.Format(), Text: s.Text}
	for _, ref := range s.References {
		imported, err := l.imported(ctx, ref.Target(s.Subject))
		if err != nil {
			return nil, err
		}
		src.Imports = append(src.Imports, schema.Import{Name: ref.Name, Source: imported})
	}
	return src, nil
}

// imported loads each version once, because the number of ways to it can grow exponentially.
func (l *loader) imported(ctx context.Context, p SubjectVersion) (*schema.Source, error) {
	switch src, seen := l.seen[p]; {
	case src != nil:
		return src, nil
	case seen:
		return nil, fmt.Errorf("the references form a cycle with %s", p)
	case len(l.seen) >= maxImports:
		return nil, fmt.Errorf("the schema has more than %d references", maxImports)
	}
	l.seen[p] = nil
	s, err := l.finder.ByVersion(ctx, p)
	if err != nil {
		return nil, fmt.Errorf("the reference to %s: %w", p, err)
	}
	src, err := l.source(ctx, s)
	l.seen[p] = src
	return src, err
}

// ErrNoID means that no serializer of a registry has written a key or value.
var ErrNoID = errors.New("it does not begin with the id of a schema")

// ErrBadHeader means that the header for the schema of a key or value has something else.
var ErrBadHeader = errors.New("the header for its schema has no valid id")

// Decoder turns keys and values into JSON. Only one goroutine may use it at a time.
type Decoder struct {
	finder Finder
	cache  map[cacheKey]*Loaded
	bytes  int
	// outage is the last failure of the whole registry. Without it, each id would wait for its own timeout.
	outage *Loaded
}

type cacheKey struct {
	id      schema.ID
	subject string
}

// Loaded is a schema, or the failure to load it.
type Loaded struct {
	schema     schema.Schema
	isProtobuf bool
	aliases    map[string][]string
	err        error
	at         time.Time
}

func (l *Loaded) valid() bool { return l != nil && (l.err == nil || time.Since(l.at) < retryAfter) }

// Aliases returns the other names of the fields in the schema's JSON. A nil schema has none.
func (l *Loaded) Aliases() map[string][]string {
	if l == nil {
		return nil
	}
	return l.aliases
}

// NewDecoder returns a decoder that gets its schemas from finder.
func NewDecoder(finder Finder) *Decoder {
	return &Decoder{finder: finder, cache: map[cacheKey]*Loaded{}}
}

// Encoded is a key or value of a record.
type Encoded struct {
	Data []byte
	// Header is the value of the header that can have the id of its schema, or nil.
	Header []byte
}

// Origin says which schema a key or value names, and where.
type Origin struct {
	schema.ID
	InHeader bool
}

// split returns the id, the bytes that follow it in the header, and the payload. Deserializers prefer the header, too.
func (e Encoded) split() (o Origin, indexes, payload []byte, err error) {
	if e.Data == nil {
		return o, nil, nil, ErrNoID
	}
	if indexes, o.InHeader = o.Cut(e.Header); o.InHeader {
		return o, indexes, e.Data, nil
	}
	if id, payload, ok := schema.Split(e.Data); ok && id >= 0 {
		return Origin{ID: schema.ID{Number: id}}, nil, payload, nil
	}
	if e.Header != nil {
		return Origin{InHeader: true}, nil, nil, ErrBadHeader
	}
	return o, nil, nil, ErrNoID
}

// Origin returns the schema that the key or value names. The errors are ErrNoID and ErrBadHeader.
func (e Encoded) Origin() (Origin, error) {
	o, _, _, err := e.split()
	return o, err
}

// Decode returns a key or value as one line of JSON, and the id of its schema. subject is usually TOPIC-key or
// TOPIC-value. After an error other than ErrNoID and ErrBadHeader, the id is set too.
func (d *Decoder) Decode(ctx context.Context, subject string, e Encoded) (text []byte, o Origin, err error) {
	text, _, o, err = d.decode(ctx, nil, subject, e, nil)
	return text, o, err
}

// buffered is a schema that can decode into the memory of a buffer.
type buffered interface {
	DecodeFields(buffer, payload []byte, fields *avro.Fields) ([]byte, error)
}

// DecodeInto is Decode, but the text may have the memory of buffer, if that is not nil. It returns the schema in
// place of its id. Unless fields is nil, the text may lack the other fields.
func (d *Decoder) DecodeInto(ctx context.Context, buffer []byte, subject string, e Encoded, fields *avro.Fields,
) (text []byte, found *Loaded, err error) {
	text, found, _, err = d.decode(ctx, buffer, subject, e, fields)
	return text, found, err
}

func (d *Decoder) decode(ctx context.Context, buffer []byte, subject string, e Encoded, fields *avro.Fields,
) (text []byte, _ *Loaded, _ Origin, _ error) {
	o, indexes, payload, err := e.split()
	if err != nil {
		return nil, nil, o, err
	}
	found := d.find(ctx, cacheKey{o.ID, subject})
	if o.InHeader && found.isProtobuf {
		payload = schema.AppendMessage(nil, indexes, payload)
	}

	err = found.err
	if s, ok := found.schema.(buffered); ok && err == nil && buffer != nil {
		text, err = s.DecodeFields(buffer, payload, fields)
	} else if err == nil {
		text, err = found.schema.Decode(payload)
	}
	if err == nil {
		return text, found, o, nil
	}

	// An application may have copied the headers of one record to another, which has its id in front.
	if o.InHeader {
		if text, found, o, err := d.decode(ctx, buffer, subject, Encoded{Data: e.Data}, fields); err == nil {
			return text, found, o, nil
		}
	}
	return nil, nil, o, fmt.Errorf("schema %v: %w", o.ID, err)
}

func (d *Decoder) lookUp(ctx context.Context, key cacheKey) (*Schema, error) {
	if key.id.IsGUID {
		return d.finder.ByGUID(ctx, key.id.String())
	}
	return d.finder.ByID(ctx, key.id.Number, key.subject)
}

func (d *Decoder) find(ctx context.Context, key cacheKey) *Loaded {
	if found := d.cache[key]; found.valid() {
		return found
	}
	if d.outage.valid() {
		return d.outage
	}
	found, l := &Loaded{}, &loader{finder: d.finder}
	s, err := d.lookUp(ctx, key)
	if err == nil {
		found.isProtobuf = s.Format() == schema.Protobuf
		found.schema, err = l.load(ctx, s)
	}
	if err != nil {
		found = &Loaded{err: err, at: time.Now()}
	}
	if s, ok := found.schema.(schema.Aliased); ok {
		found.aliases = s.Aliases()
	}
	switch {
	case ctx.Err() != nil: // the next caller may have more time
	case unavailable(err):
		d.outage = found
	default:
		if len(d.cache) >= maxCached || d.bytes+l.bytes > maxCachedBytes {
			clear(d.cache)
			d.bytes = 0
		}
		d.cache[key] = found
		d.bytes += l.bytes
	}
	return found
}
