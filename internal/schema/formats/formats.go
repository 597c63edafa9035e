// Package formats parses a schema of any format. A package that imports it links the Protobuf compiler.
package formats

import (
	"fmt"

	"chronik/internal/schema"
	"chronik/internal/schema/avro"
	"chronik/internal/schema/jsonschema"
	"chronik/internal/schema/protobuf"
)

// Parse parses a schema. It reads only src, never a file or a connection (rule G13).
func Parse(src *schema.Source) (schema.Schema, error) {
	switch src.Format {
	case schema.Avro:
		return avro.Parse(src)
	case schema.JSON:
		return jsonschema.Parse(src)
	case schema.Protobuf:
		return protobuf.Parse(src)
	}
	return nil, fmt.Errorf("unknown schema type %q: want AVRO, JSON or PROTOBUF", src.Format)
}
