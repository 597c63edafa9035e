// Package schema declares what a parsed schema of any format can do. It also has the names of subjects, and the header
// of a value. It has no parser, so it is cheap to import.
//
// The other packages of this area use it. Only the last three do I/O.
//
//	jsontree          JSON as a tree that keeps the order of members
//	walk              the limits and messages that the formats share
//	avro              parses, prints and compares schemas of Avro, and decodes and encodes values with them
//	jsonschema        the same for JSON Schema
//	protobuf          the same for Protobuf
//	formats           chooses one of these three
//	registry          the schema registry: it answers Confluent's HTTP API from the topic _schemas
//	registry/router   takes the HTTP requests on any node, and brings them to the leader of _schemas
//	schemaclient      the client of any schema registry, for the commands and the web console
package schema
