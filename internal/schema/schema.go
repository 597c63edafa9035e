package schema

import (
	"encoding/base64"
	"encoding/binary"
	"strings"
	"time"
)

// Format is the language of a schema, with the name that it has in a registry.
type Format string

// The formats.
const (
	Avro     Format = "AVRO"
	JSON     Format = "JSON"
	Protobuf Format = "PROTOBUF"
)

// Formats lists all formats.
var Formats = []Format{JSON, Protobuf, Avro}

// MaxDepth limits the levels of a schema and of a value (rule G14).
const MaxDepth = 1000

// Source is the text of a schema with the schemas that it imports. Imports have no cycles. A Source that is imported
// several times is parsed once.
type Source struct {
	Format  Format
	Text    string
	Imports []Import
}

// Import is a schema that another one refers to by this name.
type Import struct {
	Name string
	*Source
}

// Schema is a parsed schema. Several goroutines may use it at the same time.
type Schema interface {
	// Text returns the canonical text, which clients get.
	Text() string
	// Normalized returns the canonical text with a fixed order of everything whose order has no meaning.
	Normalized() string
	// Reads returns the reasons why this schema cannot read data that another one of its format has written. Each
	// reason names its place. With lenient, JSON Schema also allows the unsafe changes of the policy LENIENT.
	Reads(writer Schema, lenient bool) []string
	// Decode returns a value as one line of JSON. payload is the result of Split.
	Decode(payload []byte) ([]byte, error)
	// Encode returns the payload for JSON in the form of Decode. The warnings name what was not checked or is lost.
	Encode(text []byte, opt EncodeOptions) (payload []byte, warnings []string, err error)
	// Example returns JSON that Encode accepts. message is as in EncodeOptions.
	Example(message string) ([]byte, error)
	// Fields lists at most MaxFields fields of the values, each one before those within it.
	Fields(message string) []Field
}

// Expander is a schema whose imports can be written out: that of Avro.
type Expander interface {
	// Expanded returns the canonical text of the same schema without imports.
	Expanded() string
}

// Proto has the further forms of a Protobuf schema.
type Proto interface {
	// Serialized returns the FileDescriptorProto in base64. Parse accepts this form, too.
	Serialized() string
	// WithoutExtensions returns the canonical text without extensions, their ranges and custom options. The options of
	// Confluent stay.
	WithoutExtensions() string
	// WithMaps returns the canonical text of the .proto file, also if a serializer has sent maps as messages.
	WithMaps() string
	// Messages returns the full names of the messages that a record can have. The first one is the default.
	Messages() []string
	// Message returns the full name for a name of a message. If name is empty, it returns that of the payload, and
	// without a payload the default.
	Message(name string, payload []byte) (string, error)
}

// Split returns the id of the schema with which a key or value was written, and the bytes behind it. ok is false if the
// value does not begin like those of the serializers: with a zero and four bytes of the id.
func Split(value []byte) (id int32, payload []byte, ok bool) {
	if len(value) < 5 || value[0] != 0 {
		return 0, nil, false
	}
	return int32(binary.BigEndian.Uint32(value[1:])), value[5:], true
}

// Join is the opposite of Split.
func Join(id int32, payload []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), payload...)
}

// DefaultContext is the context of a subject that names none. A context is a registry of its own, with its own ids and
// settings. Its subjects are written ":.CONTEXT:name". The subject with the empty name has the settings of the whole
// context.
const DefaultContext = "."

// SplitSubject returns the context of a subject, and its name there.
func SplitSubject(subject string) (context, name string) {
	if !strings.HasPrefix(subject, ":.") {
		return DefaultContext, subject
	}
	context, name, _ = strings.Cut(subject[1:], ":")
	return context, name
}

// ContextOf returns the context of a subject.
func ContextOf(subject string) string {
	context, _ := SplitSubject(subject)
	return context
}

// Qualify returns the full name of a subject. It lies in the context, unless it names another one.
func Qualify(context, subject string) string {
	for strings.HasPrefix(subject, ":.") {
		context, subject = SplitSubject(subject)
		if context != DefaultContext {
			break
		}
	}
	if context == DefaultContext {
		return subject
	}
	return ":" + context + ":" + subject
}

// MaxFields limits a list of fields. A small schema can have any number of them, because it can use a type many times.
const MaxFields = 2000

// Field is a field of the values of a schema.
type Field struct {
	// Path has the names of the decoded JSON. items[].sku is in the elements of an array, and prices.*.amount in the
	// values of a map.
	Path string `json:"path"`
	// Type is a description for people.
	Type string `json:"type"`
	// Required means that JSON with the object around the field needs the field, too.
	Required bool `json:"required"`
	// Default is JSON.
	Default string `json:"default,omitempty"`
	Doc     string `json:"doc,omitempty"`
	// Symbols are the first values of an enum.
	Symbols []string `json:"symbols,omitempty"`
	// Kinds is the type for programs.
	Kinds Kinds `json:"-"`
	// TimeUnit is what a number counts in a field that takes both instants and integers.
	TimeUnit time.Duration `json:"-"`
}

// Shape describes the values of a schema.
type Shape struct {
	// Subject and Version are missing if the schema was chosen by its id.
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id"`
	Format  Format `json:"format"`
	// Message is the Protobuf message that Example and Fields describe. Messages are all that a record can have.
	Message  string   `json:"message,omitempty"`
	Messages []string `json:"messages,omitempty"`
	// Example is JSON that fits the schema. If none was found, it is empty, and Warnings has the reason.
	Example  string   `json:"example"`
	Fields   []Field  `json:"fields"`
	Warnings []string `json:"warnings,omitempty"`
}

// EncodeOptions has the choices that the JSON of a value does not make.
type EncodeOptions struct {
	// Message is a name of a Protobuf message. Without it, that of Original counts, or else the first one.
	Message string
	// Original is the payload whose JSON was edited, or nil. It decides between the branches of Avro's unions.
	Original []byte
	// OriginalSchema is the Avro schema of Original, if that is another one.
	OriginalSchema Schema
}

// SyntaxError means that the input of Encode is not JSON.
type SyntaxError struct{ Err error }

func (e SyntaxError) Error() string { return e.Err.Error() }

// Aliased is a schema whose fields have other names in JSON than in its text: that of Protobuf.
type Aliased interface {
	// Aliases returns the names in the text of the schema, by the names that Decode writes for them.
	Aliases() map[string][]string
}

// DecodeSerialized decodes the form of Proto.Serialized. No valid .proto file can be taken for it, because each
// has a semicolon, a brace or a comment.
func DecodeSerialized(text string) (binary []byte, ok bool) {
	text = strings.Trim(text, "\ufeff \t\r\n=")
	if strings.HasPrefix(text, "/") {
		return nil, false
	}
	binary, err := base64.RawStdEncoding.DecodeString(text)
	return binary, err == nil && len(binary) > 0
}
