// Package schemaregistry is the schema registry: it answers Confluent's HTTP API from the topic _schemas.
//
// The topic is the state, in the format of other registries (docs/formats/schemas.md). So a copy of the topic is a
// complete migration. The leader of its partition keeps an index of it, the view, and answers all requests. Package
// schemalink brings them there.
//
// # Why ids are unique
//
// A write takes one lock, reads the log to its end, decides, appends one batch and waits until that is applied. No
// other record can come between the reading and the append:
//
//   - The lock is held until the outcome of the append is known, also if the client has given up.
//   - The batch is appended only in the term in which the view was read. A new leader has applied all earlier entries.
//   - The topic has one writer. Producers write it until the takeover, and the gate refuses them afterwards.
//
// A topic without records belongs to the first that writes. So a new cluster needs no takeover.
//
// Parsing and comparing may take long, so they happen before the lock is taken. If the subject, its settings or a
// reference have changed in between, the registration begins again.
//
// # Where to look
//
//	names, record, view          subjects and contexts; keys and values; the index
//	registry, term, write        leaderships; reading the log; the lock, the takeover and the gate
//	routes, errors, access       the table of requests; their error codes; the rights
//	read, register, delete       requests for schemas
//	parse, compare               references and equal schemas; compatibility levels
//	settings, state              config and mode; Chronik's own requests
package schemaregistry
