package schema

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protoRepeat repeats a text with the numbers from 1 to n in the place of #.
func protoRepeat(n int, text string) string {
	var all strings.Builder
	for i := range n {
		all.WriteString(strings.ReplaceAll(text, "#", strconv.Itoa(i+1)))
	}
	return all.String()
}

// protoNest returns n messages, of which each is the field with this number in the one before.
func protoNest(n int, number protowire.Number, inner []byte) []byte {
	for range n {
		inner = protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), inner)
	}
	return inner
}

const protoTreeOption = `import "google/protobuf/descriptor.proto"; message T { optional T t = 1; repeated T r = 2; }
	extend google.protobuf.FileOptions { optional T o = 5000; }`

func TestProtoLevels(t *testing.T) {
	const want = "the schema has more than 100 levels"
	deep := func(n int, open, end string) string { return strings.Repeat(open, n) + strings.Repeat(end, n) }
	protoMust(t, deep(31, "message A {", "}"))
	protoMust(t, protoTreeOption+"option (o) = {"+deep(50, "t {", "}")+"};")
	protoRefused(t, "nesting depth must be less than 32", deep(32, "message A {", "}"))
	protoRefused(t, want, deep(MaxDepth+1, "message A {", "}"))
	for _, level := range []string{"{", "<", "[", ".t"} {
		protoRefused(t, want, strings.Repeat(level, 1<<20)) // the compiler would report its syntax
	}
	protoRefused(t, want, protoTreeOption+"option (o) = {"+deep(MaxDepth, "t <", ">")+"};")
	protoRefused(t, want, protoTreeOption+"option (o)"+strings.Repeat(".t", MaxDepth)+" = {};")
	protoRefused(t, want, protoTreeOption+"option (o)"+strings.Repeat(".t", 60)+" = {"+deep(60, "t {", "}")+"};")

	// Brackets in comments and strings neither add levels nor hide them.
	many := strings.Repeat("{", 200)
	protoMust(t, "// "+many+"\n/* "+many+` */ option java_package = "\"`+many+`" '`+many+"';")
	protoRefused(t, want, protoTreeOption+"option (o) = {"+deep(MaxDepth, "t { /* } */ // }\n", "}")+"};")

	file := &descriptorpb.FileDescriptorProto{MessageType: []*descriptorpb.DescriptorProto{{}}}
	file.MessageType[0].ProtoReflect().SetUnknown(protoNest(MaxDepth, 3, nil))
	protoRefused(t, "at most 100 levels", protoEncode(t, file))

	file = proto.CloneOf(protoMust(t, protoTreeOption).proto)
	file.Options = new(descriptorpb.FileOptions)
	file.Options.ProtoReflect().SetUnknown(protoNest(1, 5000, protoNest(MaxDepth, 1, nil)))
	protoRefused(t, want, protoEncode(t, file))

	last := protoImport("0", "message A {}")
	for i := range MaxDepth {
		last = protoImport(strconv.Itoa(i+1), `import "`+last.Name+`";`, last)
	}
	protoRefused(t, "the imports have more than 1000 levels", `import "`+last.Name+`";`, last)
}

// protoLadder returns a text and its imports. Each of the two files of a level imports both files of the one before.
func protoLadder(levels int, kind string) (text string, imports []Import) {
	text = proto3
	for i := range levels {
		a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
		imports = []Import{protoImport(a, text, imports...), protoImport(b, text, imports...)}
		text = fmt.Sprintf(`%s import %s "%s"; import %s "%s";`, proto3, kind, a, kind, b)
	}
	return text, imports
}

// TestProtoLoadsEachImportOnce checks rule G14.
func TestProtoLoadsEachImportOnce(t *testing.T) {
	text, imports := protoLadder(30, "")
	if s := protoMust(t, text, imports...); s.files.NumFiles() != 61 {
		t.Errorf("the schema has %d files, want 61", s.files.NumFiles())
	}
}

// TestProtoLimitsPathsOfPublicImports checks rule G14.
func TestProtoLimitsPathsOfPublicImports(t *testing.T) {
	const want = "too many paths of public imports"
	fields := "message A {" + protoRepeat(500, "int32 f# = #;") + "}"
	text, imports := protoLadder(8, "public")
	protoMust(t, text+fields, imports...)
	text, imports = protoLadder(16, "public")
	protoRefused(t, want, text+fields, imports...)
	if !t.Failed() { // without the limit, this would take minutes
		text, imports = protoLadder(30, "public")
		protoRefused(t, want, text+"message A { Unknown a = 1; }", imports...)
	}
}

func TestProtoLargeSchemas(t *testing.T) {
	fields := protoRepeat(10, "string a_field_with_a_name_of_many_words_as_generators_make_them_#_and_more = #;\n")
	text := proto3 + protoRepeat(1300, "message A# {\n"+fields+"}\n")
	if s := protoMust(t, text); len(text) < 1<<20 || s.desc.Messages().Len() != 1300 {
		t.Errorf("%d bytes have %d messages", len(text), s.desc.Messages().Len())
	}

	word := strings.Repeat("x", 300)
	protoRefused(t, "a word has more than 512", "message "+word+word+" {}")
	protoRefused(t, "a word has more than 512", protoEncode(t, &descriptorpb.FileDescriptorProto{
		Name: new("a"), Service: []*descriptorpb.ServiceDescriptorProto{{Name: new(word + word)}},
	}))
	protoRefused(t, "the full name of a type has more than 512", "message "+word+" { enum "+word+" { A = 0; } }")
	protoRefused(t, "with 15000 members is too large", "enum E {"+protoRepeat(15000, "A# = #;")+"}")
	protoRefused(t, "too many extension ranges share their options", "message A { extensions "+
		protoRepeat(1000, "#,")+`2000 [(o) = "`+word+`"]; }`)
}

func TestProtoLimitsTheCanonicalText(t *testing.T) {
	name := strings.Repeat("X", 500)
	file := proto.CloneOf(protoMust(t, `import "google/protobuf/descriptor.proto"; enum E { `+name+` = 0; }
		extend google.protobuf.FileOptions { repeated E o = 5000; }`).proto)
	file.Options = new(descriptorpb.FileOptions)
	file.Options.ProtoReflect().SetUnknown(protoNest(1, 5000, make([]byte, 40_000))) // a byte for each name
	protoRefused(t, "more than 16 MiB", protoEncode(t, file))
}

func TestProtoScanBreaksLongLines(t *testing.T) {
	text := "message A {" + protoRepeat(300, `optional double f# = # [default = 1.5e-3, json_name = "a, #"];`) + "}"
	broken, _, err := protoScan(text)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(broken) {
		if len(line) > protoLongLine+20 {
			t.Fatalf("a line has %d bytes", len(line))
		}
	}
	if got := protoMust(t, text).Text(); strings.Count(got, "default = 0.0015,\n    json_name = \"a, ") != 300 {
		t.Errorf("the options have changed:\n%s", got)
	}
}
