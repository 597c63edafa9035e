// Package schema parses, prints and compares schemas of Avro, JSON Schema and Protobuf, and decodes values with them.
// It does no I/O. The first file of each format explains its rules.
package schema
