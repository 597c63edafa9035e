//go:build long

package schemas

import (
	"context"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"chronik/internal/base/testkit"
)

const (
	avroFormat  = "AVRO"
	jsonFormat  = "JSON"
	protoFormat = "PROTOBUF"
)

// A layout has the schemas of an order in one format. An order imports the schema of its price.
type layout struct {
	importName, importText string
	text                   string // takes the type of the id and the notes
	note                   string // takes a name and a number
	number                 string // the name of the type
}

var layouts = map[string]layout{
	avroFormat: {
		importName: "shop.Money",
		importText: `{"type": "record", "name": "Money", "namespace": "shop", "doc": "An amount, such as 5 €.",
			"fields": [{"name": "amount", "type": "double"}, {"name": "currency", "type": "string"}]}`,
		text: `{"type": "record", "name": "Order", "namespace": "shop",
			"fields": [{"name": "id", "type": "%s"}, {"name": "price", "type": "shop.Money"}%s]}`,
		note:   `, {"name": "%[1]s", "type": "string", "default": ""}`,
		number: "double",
	},
	jsonFormat: {
		importName: "money.json",
		importText: `{"$id": "money.json", "type": "object", "required": ["amount", "currency"],
			"properties": {"amount": {"type": "number"}, "currency": {"type": "string"}}}`,
		text: `{"title": "Order", "type": "object", "additionalProperties": false, "required": ["id", "price"],
			"properties": {"id": {"type": "%s"}, "price": {"$ref": "money.json"}%s}}`,
		note:   `, "%[1]s": {"type": "string"}`,
		number: "number",
	},
	protoFormat: {
		importName: "shop/money.proto",
		importText: `syntax = "proto3"; package shop; message Money { double amount = 1; string currency = 2; }`,
		text: `syntax = "proto3"; package shop; import "shop/money.proto";
			message Order { %s id = 1; Money price = 2;%s }`,
		note:   ` string %s = %d;`,
		number: "double",
	},
}

// order returns the command that writes a version of a library's own topic. Each version adds a field with the
// library's name, so that it needs a new id. An id that is no string makes it incompatible with the other versions.
func order(library, format string, version int, id any) command {
	l := layouts[format]
	c := command{Topic: library + "-" + strings.ToLower(format), Format: format}
	c.ImportName, c.ImportText = l.importName, l.importText
	c.Value = map[string]any{"id": id, "price": map[string]any{"amount": float64(version) + 0.5, "currency": "€"}}
	var notes strings.Builder
	for n := 1; n <= version; n++ {
		name := fmt.Sprint(strings.ReplaceAll(library, "-", ""), n)
		fmt.Fprintf(&notes, l.note, name, 2+n)
		c.Value[name] = fmt.Sprint("note ", n)
	}
	idType := l.number
	if _, ok := id.(string); ok {
		idType = "string"
	}
	c.Text = fmt.Sprintf(l.text, idType, &notes)
	if format == protoFormat {
		file := testkit.Must(compile(c.Text, c.ImportName, c.ImportText))
		c.Descriptors = testkit.Must(proto.Marshal(&descriptorpb.FileDescriptorSet{
			File: []*descriptorpb.FileDescriptorProto{
				protodesc.ToFileDescriptorProto(file.Imports().Get(0)), protodesc.ToFileDescriptorProto(file),
			},
		}))
	}
	return c
}

// compile does the work of protoc.
func compile(text, importName, importText string) (protoreflect.FileDescriptor, error) {
	const name = "shop/order.proto"
	texts := protocompile.SourceAccessorFromMap(map[string]string{name: text, importName: importText})
	compiler := protocompile.Compiler{
		Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: texts}),
	}
	files, err := compiler.Compile(context.Background(), name)
	if err != nil {
		return nil, err
	}
	return files[0], nil
}
