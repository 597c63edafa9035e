package protobuf

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"chronik/internal/schema"
)

// repeat repeats a text with the numbers from 1 to n in the place of #.
func repeat(n int, text string) string {
	var all strings.Builder
	for i := range n {
		all.WriteString(strings.ReplaceAll(text, "#", strconv.Itoa(i+1)))
	}
	return all.String()
}

// nest returns n messages, of which each is the field with this number in the one before.
func nest(n int, number protowire.Number, inner []byte) []byte {
	for range n {
		inner = protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), inner)
	}
	return inner
}

const treeOption = `import "google/protobuf/descriptor.proto"; message T { optional T t = 1; repeated T r = 2; }
	extend google.protobuf.FileOptions { optional T o = 5000; }`

func TestLevels(t *testing.T) {
	deep := func(n int, open, end string) string { return strings.Repeat(open, n) + strings.Repeat(end, n) }
	mustParse(t, deep(31, "message A {", "}"))
	mustParse(t, treeOption+"option (o) = {"+deep(50, "t {", "}")+"};")
	wantRefusal(t, "32 messages", deep(32, "message A {", "}"))
	wantRefusal(t, "messages", deep(schema.MaxDepth+1, "message A {", "}"))
	for _, level := range []string{"{", "<", "[", ".t"} {
		wantRefusal(t, level, strings.Repeat(level, 1<<20)) // the compiler would report its syntax
	}
	wantRefusal(t, "option", treeOption+"option (o) = {"+deep(schema.MaxDepth, "t <", ">")+"};")
	wantRefusal(t, "option", treeOption+"option (o)"+strings.Repeat(".t", schema.MaxDepth)+" = {};")
	wantRefusal(t, "option", treeOption+"option (o)"+strings.Repeat(".t", 60)+" = {"+deep(60, "t {", "}")+"};")

	// Brackets in comments and strings neither add levels nor hide them.
	many := strings.Repeat("{", 200)
	mustParse(t, "// "+many+"\n/* "+many+` */ option java_package = "\"`+many+`" '`+many+"';")
	wantRefusal(t, "comments", treeOption+"option (o) = {"+deep(schema.MaxDepth, "t { /* } */ // }\n", "}")+"};")

	file := &descriptorpb.FileDescriptorProto{MessageType: []*descriptorpb.DescriptorProto{{}}}
	file.MessageType[0].ProtoReflect().SetUnknown(nest(schema.MaxDepth, 3, nil))
	wantRefusal(t, "messages of a descriptor", encode(t, file))

	file = proto.CloneOf(mustParse(t, treeOption).proto)
	file.Options = new(descriptorpb.FileOptions)
	file.Options.ProtoReflect().SetUnknown(nest(1, 5000, nest(schema.MaxDepth, 1, nil)))
	wantRefusal(t, "option of a descriptor", encode(t, file))

	last := importOf("0", "message A {}")
	for i := range schema.MaxDepth {
		last = importOf(strconv.Itoa(i+1), `import "`+last.Name+`";`, last)
	}
	wantRefusal(t, "imports", `import "`+last.Name+`";`, last)
}

// ladder returns a text and its imports. Each of the two files of a level imports both files of the one before.
func ladder(levels int, kind string) (text string, imports []schema.Import) {
	text = proto3
	for i := range levels {
		a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
		imports = []schema.Import{importOf(a, text, imports...), importOf(b, text, imports...)}
		text = fmt.Sprintf(`%s import %s "%s"; import %s "%s";`, proto3, kind, a, kind, b)
	}
	return text, imports
}

// TestLoadsEachImportOnce checks rule G14.
func TestLoadsEachImportOnce(t *testing.T) {
	text, imports := ladder(30, "")
	if s := mustParse(t, text, imports...); s.files.NumFiles() != 61 {
		t.Errorf("the schema has %d files, want 61", s.files.NumFiles())
	}
}

// TestLimitsPathsOfPublicImports checks rule G14.
func TestLimitsPathsOfPublicImports(t *testing.T) {
	fields := "message A {" + repeat(500, "int32 f# = #;") + "}"
	text, imports := ladder(8, "public")
	mustParse(t, text+fields, imports...)
	text, imports = ladder(16, "public")
	wantRefusal(t, "16 levels", text+fields, imports...)
	if !t.Failed() { // without the limit, this would take minutes
		text, imports = ladder(30, "public")
		wantRefusal(t, "30 levels", text+"message A { Unknown a = 1; }", imports...)
	}
}

func TestLargeSchemas(t *testing.T) {
	fields := repeat(10, "string a_field_with_a_name_of_many_words_as_generators_make_them_#_and_more = #;\n")
	text := proto3 + repeat(1300, "message A# {\n"+fields+"}\n")
	if s := mustParse(t, text); len(text) < 1<<20 || s.desc.Messages().Len() != 1300 {
		t.Errorf("%d bytes have %d messages", len(text), s.desc.Messages().Len())
	}

	word := strings.Repeat("x", 300)
	wantRefusal(t, "long word", "message "+word+word+" {}")
	wantRefusal(t, "long word in a descriptor", encode(t, &descriptorpb.FileDescriptorProto{
		Name: new("a"), Service: []*descriptorpb.ServiceDescriptorProto{{Name: new(word + word)}},
	}))
	wantRefusal(t, "long full name", "message "+word+" { enum "+word+" { A = 0; } }")
	wantRefusal(t, "large enum", "enum E {"+repeat(15000, "A# = #;")+"}")
	wantRefusal(t, "extension ranges", "message A { extensions "+
		repeat(1000, "#,")+`2000 [(o) = "`+word+`"]; }`)
}

func TestLimitsTheCanonicalText(t *testing.T) {
	name := strings.Repeat("X", 500)
	file := proto.CloneOf(mustParse(t, `import "google/protobuf/descriptor.proto"; enum E { `+name+` = 0; }
		extend google.protobuf.FileOptions { repeated E o = 5000; }`).proto)
	file.Options = new(descriptorpb.FileOptions)
	file.Options.ProtoReflect().SetUnknown(nest(1, 5000, make([]byte, 40_000))) // a byte for each name
	wantRefusal(t, "error", encode(t, file))
}

func TestScanBreaksLongLines(t *testing.T) {
	text := "message A {" + repeat(300, `optional double f# = # [default = 1.5e-3, json_name = "a, #"];`) + "}"
	broken, _, err := scan(text)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(broken) {
		if len(line) > longLine+20 {
			t.Fatalf("a line has %d bytes", len(line))
		}
	}
	if got := mustParse(t, text).Text(); strings.Count(got, "default = 0.0015,\n    json_name = \"a, ") != 300 {
		t.Errorf("the options have changed:\n%s", got)
	}
}
