package adminapi

import (
	"encoding/json"
	"io"

	"chronik/internal/schema"
)

// SearchRecords reads or searches the records of a topic. A record must meet all conditions: `where`, `key`,
// `contains`, `regex`, `field` and `header`. One request reads a limited amount. To continue, repeat it with `next`
// until the response has `end`.
// Permission: Read on the topic.
type SearchRecords struct {
	Op[*Records] `route:"GET /v1/topics/{topic}/records" needs:"acls"`

	Topic string `path:"topic"`
	// Read only this partition.
	Partition *int32 `query:"partition" default:"-1"`
	// Where to begin. It is `earliest`, `latest`, an offset, a time such as `2026-12-24T18:00:00Z`, or a duration
	// before now such as `2h`. `latest` returns the newest records. The default is `earliest` with a condition, and
	// `latest` without one. With `order=newest`, it is where the search stops.
	From string `query:"from"`
	// The field `next` of the previous response.
	Next string `query:"next"`
	// The highest number of records in the response.
	Limit *int `query:"limit" min:"1" max:"500" default:"50"`
	// Cut keys and values after so many bytes. It is at most 1000000, or 64 MiB with `limit=1`.
	MaxBytes json.Number `query:"max_bytes" default:"1000"`
	// Return only the records that are new since `next`. It excludes `from`.
	Live bool `query:"live"`
	// Add the JSON of keys and values that have a schema.
	Decode bool `query:"decode"`
	// The key of the wanted records. It also finds an integer, and the JSON of a key with a schema.
	Key *string `query:"key"`
	// The exact bytes of the key, in base64. It excludes `key`.
	KeyBase64 *string `query:"key_base64"`
	// A text in the key, in the value, or in the value of a header.
	Contains string `query:"contains"`
	// A regular expression for the key, the value, or the value of a header.
	Regex string `query:"regex"`
	// Plain text, or conditions such as `status = PAID and total > 990`. docs/reference/record-formats.md#search-syntax describes them.
	Where string `query:"where"`
	// `newest` reads backwards from the end, and `next` then leads to older records. `oldest` reads forwards. It
	// excludes `live`.
	Order string `query:"order"`
	// With `order=newest`, begin before this offset, time or duration in place of the end.
	Before string `query:"before"`
	// `csv` or `jsonl`. The response has the whole records in `text`, as `chronik consume --decode` prints them with
	// `--csv` or `--json`. Only the response without `next` has the first line of CSV.
	Export string `query:"export"`
	// A field of a value that is JSON or has a schema, as `customer.name=Ada`. A path alone means that it exists.
	Fields []string `query:"field"`
	// A header, as `NAME=VALUE`. A name alone means that it exists.
	Headers []string `query:"header"`
	// A name as in `where`. Each record gets its text in `cells`. With `export=csv`, it is a column.
	Columns []string `query:"column"`
}

// SendRecord sends a record. The body has at most 4 MiB. An unknown field or parameter is an error. JSON that does not
// fit its schema sends nothing, and the error names the field. The form differs from that of `GET`: here `key` and
// `value` are text, and there they are base64, which belongs in `key_base64` and `value_base64`.
// Permission: Write on the topic, and Read to find the key of a tombstone. A schema of another topic needs Describe on
// that one.
type SendRecord struct {
	Op[*Sent] `route:"POST /v1/topics/{topic}/records" needs:"acls"`

	Topic string `path:"topic"`
	// The parts that are JSON and get a schema: `key`, `value` or `key,value`. The schema is that of the body, or that
	// of the original bytes, or the newest version of `TOPIC-key` or `TOPIC-value`.
	Encode string `query:"encode"`
	// The field `ticket` of a dry run. For five minutes, the request can then be repeated at any node, and writes the
	// record once. It is refused if the topic, the record or its partitions are not those of the dry run.
	Ticket string `query:"ticket"`
	// The partition for the record. Without it, the key chooses the partition. A tombstone for a compacted topic goes
	// to each partition that has its key.
	Partition   *int32    `query:"partition" default:"-1"`
	DryRun      bool      `query:"dry_run"`
	Uncommitted bool      `query:"uncommitted"`
	Body        io.Reader `body:"true"`
}

// SendRecordAgain sends a stored record once more. In a compacted topic, the response has a warning if the copy
// overwrites a newer value or a tombstone of its key. So has that of a dry run.
// Permission: Read on the topic, and Write on the topic that gets the copy.
type SendRecordAgain struct {
	Op[*Sent] `route:"POST /v1/topics/{topic}/records/again" needs:"acls"`

	Topic string `path:"topic"`
	// The partition of the record.
	Partition *int32 `query:"partition" required:""`
	// Another topic for the copy, in which the key chooses the partition. Without it, the partition stays.
	To          string `query:"to"`
	DryRun      bool   `query:"dry_run"`
	Uncommitted bool   `query:"uncommitted"`
	// The offset of the record.
	Offset *int64 `query:"offset" required:""`
	// The field `ticket` of a dry run. For five minutes, the request can then be repeated at any node, and writes the
	// record once. It is refused if the topic, the record or its partitions are not those of the dry run.
	Ticket string `query:"ticket"`
}

// GetTopicSchemas shows the schemas of a topic's keys and values, with their fields and examples. They are the newest
// versions of the subjects `TOPIC-key` and `TOPIC-value`.
// Permission: Describe on the topic.
type GetTopicSchemas struct {
	Op[*TopicSchemas] `route:"GET /v1/topics/{topic}/schemas" needs:"acls"`

	Topic string `path:"topic"`
	// The id of another schema for the key.
	KeySchemaID *int32 `query:"key_schema_id" min:"1" default:"0"`
	// The id of another schema for the value.
	ValueSchemaID *int32 `query:"value_schema_id" min:"1" default:"0"`
	// The Protobuf message of the key. The default is the first one.
	KeyMessage string `query:"key_message"`
	// The Protobuf message of the value. The default is the first one.
	ValueMessage string `query:"value_message"`
}

// GetSchemaFields shows the fields of a schema, and an example.
// Permission: Describe on the topic of the subject.
type GetSchemaFields struct {
	Op[*schema.Shape] `route:"GET /v1/subjects/{subject}/versions/{version}/fields" needs:"acls"`

	Subject string `path:"subject"`
	Version string `path:"version"`
	Message string `query:"message"` // The Protobuf message. The default is the first one.
}

// ReadRegistry reads from the schema registry. The node answers any GET request of Confluent's API here, also without
// `registry.listen`. An example is `/v1/registry/subjects`. docs/develop/schemas.md describes that API.
// Permission: The same as at the address of the registry.
type ReadRegistry struct {
	Op[Raw] `route:"GET /v1/registry/" needs:"acls"`
}

// WriteRegistry registers or checks a schema. A node with `registry.listen` answers any POST request of Confluent's API
// here. An example is `/v1/registry/subjects/orders-value/versions`.
// Permission: The same as at the address of the registry.
type WriteRegistry struct {
	Op[Raw] `route:"POST /v1/registry/" needs:"acls" audit:"none"`
}
