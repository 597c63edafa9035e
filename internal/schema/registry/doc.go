// Package registry is the schema registry: it answers Confluent's HTTP API from the topic _schemas.
//
// The topic is the state, in the format of other registries (docs/internals/formats/schemas.md). So a copy of the topic
// is a complete migration. The leader of its partition keeps an index of it, the view, and answers all requests.
// Package router brings them there.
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
// # Rules
//
//   - G1: An append has no deadline, and names its term. The lock is held until it has ended.
//   - G2: Schemas are parsed and compared without the lock. After a change, the request begins again.
//   - G3: All records of a request are one batch.
//   - G4: The view ends with the leadership, and has only committed records.
//   - G5: Loading never parses a schema, and skips a record that it cannot read. Of two schemas with one id, the first
//     counts, unless the client names the subject.
//   - G6: The batch of a permanent deletion also has the highest ids, so no id is used again.
//   - G7: A deletion writes a tombstone for each spelling of the key. Compaction takes them for different keys.
//   - G8: After the takeover, producers write only plain NOOP records.
//   - G9: An id has one text. A subject that gets an existing id also gets its text.
//   - G10: Records have the keys and fields of Confluent 5.5, and newer ones only if a client uses them.
//   - G11: Each answer needs a read index, except a schema that is found by its id.
//   - G12: A node repeats a request whose outcome is unknown, unless it is a deletion (package router).
//   - G13: A parser gets texts only from the request and the registry (package schema).
//   - G14: Each reference is read once for a schema, and references and comparisons have limits. At most half of the
//     cores parse and compare.
//   - G15: A field or parameter that the registry cannot keep or apply is refused, never dropped.
//   - G16: The topic has one partition and is compacted. The takeover corrects the policy, and refuses more partitions.
//   - G17: A subject has at most 10,000 versions.
//   - G18: The answer to a registration has the data contract of its id, also an inherited one. A lookup finds no
//     version with rules for encryption that the request lacks, and a registration inherits them only if it asks to.
//   - G19: A dry run is the request itself, up to the append of its records.
//   - G20: Retention spares the topic. After the takeover, no request deletes it or its records, adds partitions, or
//     changes its policy (packages cleaner and kafka).
//   - G21: If the log start has moved, the registry gives no new id until an operator has named the highest old one.
//   - G22: A client reads a version with Describe on the topic of its subject, on the TOPIC of a subject TOPIC-TYPE, or
//     if it may read an importer. A refusal is recorded with its subject, also if the client gets "not found".
//
// # Where to look
//
//	names, record, view          subjects and contexts; keys and values; the index
//	registry, term, write        leaderships; reading the log; the lock, the takeover and the gate
//	routes, input                the table of requests; their parameters and bodies
//	errors, access               the error codes; the permissions
//	read, register, delete       requests for schemas
//	draft, show                  the schema in a request, and in an answer
//	contract, guid               metadata and rules; the id in the headers of records
//	parse, compare               references and equal schemas; compatibility levels
//	settings, state, loss        config and mode; Chronik's own requests; removed records
//	claims                       the answers for the validation of records
package registry
