//go:build long

package schemas

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// An encodedField has the JSON that Chronik gets, and the values that Python and Go must read. Go's is that of Python
// if it is empty, and Python's is that of the JSON.
type encodedField struct{ name, json, python, golang string }

var avroFields = []encodedField{
	{"nothing", `null`, "", ""},
	{"yes", `true`, "", ""},
	{"small", `-2147483648`, "", ""},
	{"big", `9223372036854775807`, "", ""},
	{"single", `1.5`, "", ""},
	{"twice", `-0.1`, "", ""},
	{"raw", `"AP8="`, `"00ff"`, ""},
	{"text", `"Zoë \"😀\""`, "", ""},
	{"state", `"PAID"`, "", ""},
	{"hash", `"YWI="`, `"6162"`, ""},
	{"list", `[null,-5,"x","NEW",{"amount":1.28}]`, `[null,-5,"x","NEW",{"amount":"1.28"}]`, ""},
	{"prices", `{"a":{"amount":-123456789012345678901234.56}}`, `{"a":{"amount":"-123456789012345678901234.56"}}`, ""},
	{"rate", `-1.281`, `"-1.281"`, ""},
	{"id", `"123e4567-e89b-12d3-a456-426614174000"`, "", ""},
	{"guid", `"123e4567-e89b-12d3-a456-426614174000"`, `"123e4567e89b12d3a456426614174000"`, ""},
	{
		"span", `{"months":1,"days":2,"milliseconds":3}`, `"32 days, 0:00:00.003000"`,
		`{"Months":1,"Days":2,"Milliseconds":3}`,
	},
	{"day", `"1969-12-31"`, "", `"1969-12-31T00:00:00Z"`},
	{"clockMillis", `"14:30:00.25"`, `"14:30:00.250000"`, `"14h30m0.25s"`},
	{"clockMicros", `"23:59:59.999999"`, "", `"23h59m59.999999s"`},
	{"atMillis", `"2026-03-01T15:30:00.25+01:00"`, `"2026-03-01 14:30:00.250000+00:00"`, `"2026-03-01T14:30:00.25Z"`},
	{"atMicros", `"1969-12-31T23:59:59.000001Z"`, `"1969-12-31 23:59:59.000001+00:00"`, `"1969-12-31T23:59:59.000001Z"`},
	{"atNanos", `"2001-09-09T01:46:40.000000001Z"`, `1000000000000000001`, `"2001-09-09T01:46:40.000000001Z"`},
	{"localMillis", `"2026-03-01T14:30:00.25"`, `"2026-03-01 14:30:00.250000"`, `"2026-03-01T14:30:00.25Z"`},
	{"localMicros", `"2026-03-01T14:30:00.000001"`, `"2026-03-01 14:30:00.000001"`, `"2026-03-01T14:30:00.000001Z"`},
	{"localNanos", `"2001-09-09T01:46:40.000000001"`, `1000000000000000001`, `"2001-09-09T01:46:40.000000001Z"`},
	{"missing", "", `"default"`, ""},
	{"link", `{"next":{"next":null}}`, "", ""},
}

var protoFields = []encodedField{
	{"twice", `"-Infinity"`, "", ""},
	{"single", `1.5`, "", ""},
	{"yes", `true`, "", ""},
	{"someText", `"Zoë"`, "", ""},
	{"raw", `"AP8="`, "", ""},
	{"i32", `-2147483648`, "", ""},
	{"i64", `-9223372036854775808`, `"-9223372036854775808"`, ""},
	{"u32", `4294967295`, "", ""},
	{"u64", `"18446744073709551615"`, "", ""},
	{"s32", `-1`, "", ""},
	{"s64", `"-9007199254740993"`, "", ""},
	{"f32", `4294967295`, "", ""},
	{"f64", `"18446744073709551615"`, "", ""},
	{"sf32", `-2`, "", ""},
	{"sf64", `"-3"`, "", ""},
	{"state", `1`, `"PAID"`, ""},
	{"numbers", `[1,-1]`, "", ""},
	{"inners", `[{"name":"a"},{}]`, "", ""},
	{"prices", `{"-7":{"cents":"250"}}`, "", ""},
	{"cash", `false`, "", ""},
	{"zero", `0`, "", ""},
	{"any", `{"@type":"type.googleapis.com/shop.Money","cents":"1"}`, "", ""},
	{"span", `"-1.500s"`, "", ""},
	{"mask", `"someText,inners.name"`, "", ""},
	{"free", `{"a":[null,true,1.5,"x",{}]}`, "", ""},
	{"at", `"2026-03-01T15:30:00.25+01:00"`, `"2026-03-01T14:30:00.250Z"`, ""},
	{"boxed", `"0"`, "", ""},
}

var jsonFields = []encodedField{
	{"nothing", `null`, "", ""},
	{"yes", `false`, "", ""},
	{"big", `9007199254740993`, "", ""},
	{"part", `0.25`, "", ""},
	{"text", `"Zoë\n"`, "", ""},
	{"at", `"2026-03-01T14:30:00Z"`, "", ""},
	{"state", `"NEW"`, "", ""},
	{"list", `["x",{"cents":1}]`, "", ""},
	{"prices", `{"a":{"cents":2}}`, "", ""},
}

// objectOf returns the JSON of an object whose fields have the values that pick returns.
func objectOf(fields []encodedField, pick func(encodedField) string) string {
	var members []string
	for _, f := range fields {
		if value := pick(f); value != "" {
			members = append(members, fmt.Sprintf("%q:%s", f.name, value))
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

// TestEncoded checks that confluent-kafka and franz-go read what 'chronik produce --encode' has sent: a value with all
// types of each format, and the example that Chronik makes.
func TestEncoded(t *testing.T) {
	if !slices.Contains(strings.Fields(os.Getenv("CHRONIK_TEST_CLIENTS")), python) {
		t.Skip("needs other programs: make compat WHAT=schemas")
	}
	cluster := harness.Start(t, harness.Options{Nodes: 1})
	url := registryURLs(cluster)[0]
	for i, c := range []struct {
		format, ending, reference, message string
		indexes                            []int
		fields                             []encodedField
	}{
		{avroFormat, "avsc", "shop.Money", "", nil, avroFields},
		{jsonFormat, "json", "money.json", "", nil, jsonFields},
		{protoFormat, "proto", "money.proto", "shop.All", []int{0}, protoFields},
		{protoFormat, "proto", "money.proto", "shop.All.Inner", []int{0, 0}, []encodedField{{"name", `"a"`, "", ""}}},
		{protoFormat, "proto", "money.proto", "shop.Second", []int{1}, []encodedField{{"sum", `{"cents":"1"}`, "", ""}}},
	} {
		topic, money := fmt.Sprint("encoded", i), "money."+c.ending
		cluster.CreateTopic(topic, 1)
		cluster.Must("schema", "register", money, "testdata/encoded/"+money, "--registry", url)
		cluster.Must("schema", "register", topic+"-value", "testdata/encoded/all."+c.ending, "--registry", url,
			"--reference", c.reference+"="+money)
		show := []string{"schema", "show", topic + "-value", "--example", "--registry", url}
		produce := []string{"produce", topic, "--encode", "value", "--registry", url}
		if c.message != "" {
			show, produce = append(show, "--message", c.message), append(produce, "--value-message", c.message)
		}
		input := objectOf(c.fields, func(f encodedField) string { return f.json }) + cluster.Must(show...)
		_, err := cluster.CLIInput(input, produce...)
		testkit.NoErr(t, err)
		var records []*kgo.Record
		for consumer := cluster.Client(kgo.ConsumeTopics(topic)); len(records) < 2; {
			fetches := consumer.PollFetches(t.Context())
			testkit.NoErr(t, fetches.Err())
			records = append(records, fetches.Records()...)
		}
		r := encodedReader{t: t, url: url, topic: topic, format: c.format, message: c.message, indexes: c.indexes}
		wantFields(t, topic+" in Python", r.python(records[0].Value),
			objectOf(c.fields, func(f encodedField) string { return cmp.Or(f.python, f.json) }))
		wantFields(t, topic+" in Go", r.franz(records[0].Value),
			objectOf(c.fields, func(f encodedField) string { return cmp.Or(f.golang, f.python, f.json) }))
		t.Logf("the example of %s:\n%s%s", topic, r.python(records[1].Value), r.franz(records[1].Value))
	}
}

// wantFields compares two objects. All digits of their numbers count.
func wantFields(t *testing.T, what string, got []byte, want string) {
	t.Helper()
	var objects [2]map[string]any
	for i, text := range []string{string(got), want} {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		testkit.NoErr(t, decoder.Decode(&objects[i]))
	}
	for _, name := range slices.Sorted(maps.Keys(objects[1])) {
		if !reflect.DeepEqual(objects[0][name], objects[1][name]) {
			t.Errorf("%s: %s is %v, want %v", what, name, objects[0][name], objects[1][name])
		}
	}
	if len(objects[0]) != len(objects[1]) {
		t.Errorf("%s: got %s, want %s", what, got, want)
	}
}

// encodedReader reads the values of a topic with other libraries, and returns them as JSON.
type encodedReader struct {
	t                           *testing.T
	url, topic, format, message string
	indexes                     []int
}

// descriptors replaces the code that protoc generates.
func (r encodedReader) descriptors() *descriptorpb.FileDescriptorSet {
	text := func(name string) string { return string(testkit.Must(os.ReadFile("testdata/encoded/" + name))) }
	set, seen := &descriptorpb.FileDescriptorSet{}, map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(file protoreflect.FileDescriptor) {
		for i := range file.Imports().Len() {
			add(file.Imports().Get(i).FileDescriptor)
		}
		if !seen[file.Path()] {
			seen[file.Path()], set.File = true, append(set.File, protodesc.ToFileDescriptorProto(file))
		}
	}
	add(testkit.Must(compile(text("all.proto"), "money.proto", text("money.proto"))))
	return set
}

func (r encodedReader) python(value []byte) []byte {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "../.venv-schemas/bin/python", "python/read.py")
	cmd.Stdin = bytes.NewReader(testkit.Must(json.Marshal(map[string]any{
		"url": r.url, "topic": r.topic, "format": r.format, "message": r.message, "bytes": value,
		"descriptors": testkit.Must(proto.Marshal(r.descriptors())),
	})))
	var messages strings.Builder
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		r.t.Fatalf("Python cannot read %s: %v\n%s", r.topic, err, &messages)
	}
	return out
}

func (r encodedReader) franz(value []byte) []byte {
	r.t.Helper()
	id, _, err := new(sr.ConfluentHeader).DecodeID(value)
	testkit.NoErr(r.t, err)
	if r.format == protoFormat { // The serde refuses a value whose indexes are not those of the registered message.
		types := dynamicpb.NewTypes(testkit.Must(protodesc.NewFiles(r.descriptors())))
		m := testkit.Must(types.FindMessageByName(protoreflect.FullName(r.message))).New().Interface()
		serde := sr.NewSerde()
		serde.Register(id, m, sr.Index(r.indexes...),
			sr.DecodeFn(func(b []byte, into any) error { return proto.Unmarshal(b, into.(proto.Message)) }))
		testkit.NoErr(r.t, serde.Decode(value, m))
		return testkit.Must(protojson.MarshalOptions{Resolver: types}.Marshal(m))
	}
	registry := testkit.Must(sr.NewClient(sr.URLs(r.url), sr.HTTPClient(newHTTPClient(r.t))))
	var read map[string]any
	testkit.NoErr(r.t, testkit.Must(franzSerde(r.t.Context(), registry, id)).Decode(value, &read))
	return testkit.Must(json.Marshal(plainGo(read)))
}

// plainGo replaces the types that JSON lacks by texts.
func plainGo(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name := range v {
			v[name] = plainGo(v[name])
		}
	case []any:
		for i := range v {
			v[i] = plainGo(v[i])
		}
	case []byte, [16]byte:
		return fmt.Sprintf("%x", v)
	case *big.Rat:
		digits, _ := v.FloatPrec()
		return v.FloatString(digits)
	case time.Duration:
		return v.String()
	}
	return value
}
