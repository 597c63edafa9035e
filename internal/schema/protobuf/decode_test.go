package protobuf

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/schema/walk"
	"chronik/test/lib/harness/schematest"
)

const valuesSchema = `import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
	import "google/protobuf/struct.proto"; import "google/protobuf/wrappers.proto";
	message V {
		optional V next = 1; optional google.protobuf.Any any = 2; optional google.protobuf.Timestamp at = 3;
		optional string a_text = 4; optional bytes raw = 5; optional sint64 big = 6; optional fixed64 huge = 7;
		optional float small = 8; optional double exact = 9; optional E e = 10; optional bool yes = 11;
		optional google.protobuf.Value json = 12; optional google.protobuf.Int32Value boxed = 13;
		optional group G = 14 { repeated int32 list = 1; map<int32, V> by_number = 2; required int32 must = 3; }
		optional google.protobuf.NullValue nothing = 15;
		extensions 100 to 101;
	}
	enum E { ONE = 1; }
	extend V { optional int32 x = 100; repeated string y = 101; }`

// valueCases has values in the text format with their JSON.
var valueCases = []struct{ value, want string }{
	{``, `{}`},
	{`a_text: "<ä>\n" raw: "\xff" yes: false e: ONE`, `{"aText":"<ä>\n","raw":"/w==","e":"ONE","yes":false}`},
	{`raw: "" big: -5 huge: 18446744073709551615`, `{"raw":"","big":"-5","huge":"18446744073709551615"}`},
	{`small: 0.1 exact: 1e100`, `{"small":0.1,"exact":1e+100}`},
	{`small: nan exact: -inf next { small: inf }`, `{"next":{"small":"Infinity"},"small":"NaN","exact":"-Infinity"}`},
	{`G {}`, `{"g":{"list":[],"byNumber":{}}}`},
	{
		`G { list: [2, 1] by_number { key: 10 } by_number { key: 9 value { yes: true } } }`,
		`{"g":{"list":[2,1],"byNumber":{"9":{"yes":true},"10":{}}}}`,
	},
	{`[y]: "a" [x]: 1 nothing: NULL_VALUE`, `{"nothing":null,"[x]":1,"[y]":["a"]}`},
	{`at { seconds: 86400 } boxed { value: 7 }`, `{"at":"1970-01-02T00:00:00Z","boxed":7}`},
	{`at { seconds: 999999999999 } boxed {}`, `{"at":{"seconds":"999999999999","nanos":0},"boxed":0}`},
	{`json { list_value { values { number_value: 1 } values { string_value: "a b" } } }`, `{"json":[1,"a b"]}`},
	{`any {}`, `{"any":{}}`},
	{`any { [x/V] { yes: true } }`, `{"any":{"@type":"x/V","yes":true}}`},
	{`any { [x/google.protobuf.BoolValue] {} }`, `{"any":{"@type":"x/google.protobuf.BoolValue","value":false}}`},
	{`any { type_url: "x/Unknown" value: "\xff" }`, `{"any":{"@type":"x/Unknown","value":"/w=="}}`},
	{`any { type_url: "x/V" value: "\xff" }`, `{"any":{"@type":"x/V","value":"/w=="}}`},
}

// payloadOf encodes a value of the first message.
func payloadOf(tb testing.TB, s *parsedSchema, value string) []byte {
	tb.Helper()
	m := dynamicpb.NewMessage(s.desc.Messages().Get(0))
	err := prototext.UnmarshalOptions{AllowPartial: true, Resolver: s.types}.Unmarshal([]byte(value), m)
	if err != nil {
		tb.Fatal(err)
	}
	payload, err := proto.MarshalOptions{AllowPartial: true, Deterministic: true}.MarshalAppend([]byte{0}, m)
	if err != nil {
		tb.Fatal(err)
	}
	return payload
}

// wantUndecodable compares the error of Decode with the golden file.
func wantUndecodable(t *testing.T, s *parsedSchema, payload []byte, name string) {
	t.Helper()
	_, err := s.Decode(payload)
	testkit.GoldenErr(t, name, err)
}

// wantJSON checks the result of Decode.
func wantJSON(t *testing.T, s *parsedSchema, payload []byte, want string) {
	t.Helper()
	got, err := s.Decode(payload)
	if err != nil || string(got) != want {
		t.Errorf("%.40x: got %.200s and the error %v, want %s", payload, got, err, want)
	}
}

func TestDecodesValues(t *testing.T) {
	s := mustParse(t, valuesSchema)
	for _, c := range valueCases {
		wantJSON(t, s, payloadOf(t, s, c.value), c.want)
	}
	wantJSON(t, s, []byte{0, 10 << 3, 9}, `{"e":9}`)
	wantUndecodable(t, s, []byte{0, 4<<3 | 2, 5, 'a'}, "a truncated field")

	s = mustParse(t, proto3+`message A { int32 n = 1; string s = 2 [json_name = "S"]; optional int32 o = 3; A a = 4; }`)
	wantJSON(t, s, []byte{0, 9 << 3, 1}, `{"n":0,"S":""}`)
}

func TestMessageIndexes(t *testing.T) {
	const text = proto3 + `message A { bool a = 1; }
		message B { map<int32, int32> b = 1; message C { bool c = 1; message D { bool d = 1; } } }`
	s := mustParse(t, text)
	for payload, want := range map[string]string{
		"\x00":             `{"a":false}`,
		"\x02\x00":         `{"a":false}`,
		"\x02\x02":         `{"b":{}}`,
		"\x04\x02\x02":     `{"c":false}`,
		"\x04\x02\x00":     `{"c":false}`, // from a serializer that does not count the map
		"\x06\x02\x02\x00": `{"d":false}`,
	} {
		wantJSON(t, s, []byte(payload), want)
	}
	for _, payload := range []string{
		"\x02\x04", "\x02\x01", "\x04\x00\x00", "\x02\x80", "", "\x01\x00", "\xfe\xff\xff\xff\xff\xff\xff\xff\x7f\x00",
	} {
		wantUndecodable(t, s, []byte(payload), fmt.Sprintf("payload %q", payload))
	}
	wantUndecodable(t, mustParse(t, "enum E { X = 0; }"), []byte{0}, "only an enum")
	wantJSON(t, mustParse(t, `import public "a";`, importOf("a", text)), []byte{0}, `{"a":false}`)
}

func TestLimitsOfValues(t *testing.T) {
	s := mustParse(t, valuesSchema)
	wantJSON(t, s, append([]byte{0}, nest(schema.MaxDepth-1, 1, nil)...),
		strings.Repeat(`{"next":`, schema.MaxDepth-1)+"{}"+strings.Repeat("}", schema.MaxDepth-1))
	wantUndecodable(t, s, append([]byte{0}, nest(schema.MaxDepth, 1, nil)...), "deep messages")

	// The library reads each Any anew, so its limit of levels does not help here.
	wrap := func(n int, inner []byte) []byte {
		for range n {
			inner = append(nest(1, 1, []byte("/google.protobuf.Any")), nest(1, 2, inner)...)
		}
		return append([]byte{0}, nest(1, 2, inner)...)
	}
	wantUndecodable(t, s, wrap(schema.MaxDepth, nil), "deep Any")
	wantUndecodable(t, s, wrap(70, nest(1, 2, make([]byte, 1<<20))), "large Any")
}

// TestSurvivesAPanic has an entry of a map whose key comes a second time with another wire type.
func TestSurvivesAPanic(t *testing.T) {
	s := mustParse(t, proto3+"message A { map<int32, int32> m = 1; }")
	entry := protowire.AppendFixed32([]byte{1 << 3, 1, 1<<3 | 5}, 1)
	wantUndecodable(t, s, append([]byte{0}, nest(1, 1, entry)...), "value")

	// An import without a source is a bug of the caller, and stands for one of the compiler here.
	wantRefusal(t, "schema", `import "a";`, schema.Import{Name: "a"})
}

// FuzzDecodeProto compares with package protojson, where that has a result.
func FuzzDecodeProto(f *testing.F) {
	testkit.AddCorpus(f)
	s := mustParse(f, valuesSchema)
	for _, c := range valueCases {
		f.Add(payloadOf(f, s, c.value))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		defer testkit.Bound(t, len(payload))()
		_ = s.Check(payload, new(walk.BudgetFor(payload))) // it must end, without a panic
		text, err := s.Decode(payload)
		if err != nil {
			return
		}
		var got, want any
		if err := json.Unmarshal(text, &got); err != nil || bytes.ContainsAny(text, "\r\n") {
			t.Fatalf("%q is not one line of JSON: %v", text, err)
		}
		desc, binary, _ := messageOf(s.desc, payload)
		m, _ := (&jsonWriter{types: s.types}).read(desc, binary)
		other, err := protojson.MarshalOptions{AllowPartial: true, EmitDefaultValues: true, Resolver: s.types}.
			Marshal(m.Interface())
		if err == nil && json.Unmarshal(other, &want) == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("got %s, want %s", text, other)
		}
	})
}

func TestEncodeReadsWhatDecodePrints(t *testing.T) {
	s := mustParse(t, valuesSchema)
	for _, c := range valueCases {
		// Other programs refuse a value without a required field, one whose Any is corrupt, and one out of range.
		if !strings.HasPrefix(c.value, "G ") && !strings.Contains(c.value, `"x/V"`) &&
			!strings.Contains(c.want, `"seconds"`) {
			schematest.WantRoundTrip(t, s, []byte(c.want), nil)
		}
	}
	schematest.WantRoundTrip(t, s, []byte(`{"g":{"list":[2,1],"byNumber":{"9":{"yes":true},"10":{}},"must":0}}`), nil)
}
