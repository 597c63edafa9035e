package schemaclient

import "chronik/internal/schema"

// SchemaShape is schema.Shape.
type SchemaShape = schema.Shape
