// Package schema parses, prints and compares schemas of Avro, JSON Schema and Protobuf, and decodes and encodes values
// with them. It does no I/O. The first file of each format explains its rules.
//
// The other packages of this area use it:
//
//	registry          the schema registry: it answers Confluent's HTTP API from the topic _schemas
//	registry/router   takes the HTTP requests on any node, and brings them to the leader of _schemas
//	schemaclient      the client of any schema registry, for the commands and the web console
package schema
