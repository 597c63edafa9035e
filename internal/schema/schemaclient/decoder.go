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
	ByVersion(ctx context.Context, p Place) (*Schema, error)
}

// Finder finds the schemas of records. Client is one.
type Finder interface {
	VersionFinder
	// ByID returns the schema with an id. subject is a hint, which the schema need not belong to.
	ByID(ctx context.Context, id int32, subject string) (*Schema, error)
}

// loader collects one schema with all that it imports.
type loader struct {
	finder VersionFinder
	seen   map[Place]*schema.Source // nil while the imports of that version are loaded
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
	l.seen = map[Place]*schema.Source{}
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
func (l *loader) imported(ctx context.Context, p Place) (*schema.Source, error) {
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

// Decoder turns keys and values into JSON. Only one goroutine may use it at a time.
type Decoder struct {
	finder Finder
	cache  map[cacheKey]*Loaded
	bytes  int
	// outage is the last failure of the whole registry. Without it, each id would wait for its own timeout.
	outage *Loaded
}

type cacheKey struct {
	id      int32
	subject string
}

// Loaded is a schema, or the failure to load it.
type Loaded struct {
	schema  schema.Schema
	aliases map[string][]string
	err     error
	at      time.Time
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

// Decode returns a key or value as one line of JSON, and the id of its schema. subject is usually TOPIC-key or
// TOPIC-value. After an error other than ErrNoID, the id is set too.
func (d *Decoder) Decode(ctx context.Context, subject string, value []byte) (text []byte, id int32, err error) {
	text, _, err = d.DecodeInto(ctx, nil, subject, value, nil)
	if !errors.Is(err, ErrNoID) {
		id, _, _ = schema.Split(value)
	}
	return text, id, err
}

// buffered is a schema that can decode into the memory of a buffer.
type buffered interface {
	DecodeFields(buffer, payload []byte, fields *avro.Fields) ([]byte, error)
}

// DecodeInto is Decode, but the text may have the memory of buffer, if that is not nil. It returns the schema in
// place of its id. Unless fields is nil, the text may lack the other fields.
func (d *Decoder) DecodeInto(ctx context.Context, buffer []byte, subject string, value []byte, fields *avro.Fields,
) (text []byte, _ *Loaded, err error) {
	id, payload, ok := schema.Split(value)
	if !ok || id < 0 {
		return nil, nil, ErrNoID
	}
	found := d.find(ctx, cacheKey{id, subject})
	err = found.err
	if s, ok := found.schema.(buffered); ok && err == nil && buffer != nil {
		text, err = s.DecodeFields(buffer, payload, fields)
	} else if err == nil {
		text, err = found.schema.Decode(payload)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("schema %d: %w", id, err)
	}
	return text, found, nil
}

func (d *Decoder) find(ctx context.Context, key cacheKey) *Loaded {
	if found := d.cache[key]; found.valid() {
		return found
	}
	if d.outage.valid() {
		return d.outage
	}
	found, l := &Loaded{}, &loader{finder: d.finder}
	s, err := d.finder.ByID(ctx, key.id, key.subject)
	if err == nil {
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
