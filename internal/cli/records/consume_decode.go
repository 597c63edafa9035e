package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/client/records"
	"chronik/internal/schema/schemaclient"
)

// maxDecodeWarnings limits the warnings of one command: binary data without a schema can look like many different ids.
const maxDecodeWarnings = 10

// OpenRegistry returns a client of the registry that decodes the records, or nil if the user has not asked for that.
// A registry in the client file is not enough: scripts that use such a file expect the bytes.
func (f *consumeFlags) openRegistry(c *cobra.Command) (*schemaclient.Client, error) {
	if !f.decode && !c.Flags().Changed("registry") {
		return nil, nil
	}
	return (&schema.RegistryFlags{URLs: f.registry, Bootstrap: f.b.Addrs}).Open(c)
}

// decodingFormatter prints the keys and values that have a schema as JSON, and all others as format does.
type decodingFormatter struct {
	ctx     context.Context
	decoder *schemaclient.Decoder
	format  recordFormatter
	// keys and values are false for a part that the format does not print.
	keys, values bool

	errs   io.Writer
	warned map[decodeWarning]bool
}

// decodeWarning is a cause that gets one warning.
type decodeWarning struct {
	part string
	id   int32
}

func (f *consumeFlags) decoding(ctx context.Context, format recordFormatter, finder schemaclient.Finder, errs io.Writer,
) *decodingFormatter {
	layout := strings.ToLower(f.format) // %K and %V are the lengths
	return &decodingFormatter{
		ctx: ctx, decoder: schemaclient.NewDecoder(finder), format: format,
		keys: f.json || strings.Contains(layout, "%k"), values: f.json || strings.Contains(layout, "%v"),
		errs: errs, warned: map[decodeWarning]bool{},
	}
}

// AppendRecord implements recordFormatter.
func (d *decodingFormatter) AppendRecord(b []byte, rec *kgo.Record) []byte {
	var parts records.DecodedParts
	if d.keys {
		parts.KeyDecoded, parts.KeySchemaID = d.asJSON(rec, "key", rec.Key)
	}
	if d.values {
		parts.ValueDecoded, parts.ValueSchemaID = d.asJSON(rec, "value", rec.Value)
	}
	if _, ok := d.format.(jsonFormatter); ok {
		return records.AppendJSON(b, rec, parts)
	}
	shown := *rec
	if parts.KeyDecoded != nil {
		shown.Key = parts.KeyDecoded
	}
	if parts.ValueDecoded != nil {
		shown.Value = parts.ValueDecoded
	}
	return d.format.AppendRecord(b, &shown)
}

// asJSON returns the key or the value of a record as JSON with the id of its schema, or nil.
func (d *decodingFormatter) asJSON(rec *kgo.Record, part string, data []byte) ([]byte, *int32) {
	if len(data) == 0 {
		return nil, nil
	}
	text, id, err := d.decoder.Decode(d.ctx, rec.Topic+"-"+part, data)
	if err == nil {
		return text, &id
	}
	if errors.Is(err, schemaclient.ErrNoID) && part == "key" { // most keys are plain texts or numbers
		return nil, nil
	}
	cause := decodeWarning{part, id}
	if down := (*schemaclient.UnavailableError)(nil); errors.As(err, &down) {
		cause = decodeWarning{}
	}
	if !d.warned[cause] && len(d.warned) < maxDecodeWarnings && d.ctx.Err() == nil {
		d.warned[cause] = true
		ui.Warn(d.errs, fmt.Sprintf("the %s of %s-%d at offset %d and all like it are printed as they are: %s",
			part, rec.Topic, rec.Partition, rec.Offset, schemaclient.Printable(err.Error())))
	}
	return nil, nil
}
