package protobuf

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/schema/walk"
)

func TestCheck(t *testing.T) {
	const (
		newer = proto3 + `message A { string s = 1; repeated fixed32 n = 2; A a = 3; map<string, int32> m = 4; }`
		older = `syntax = "proto2"; message A { optional string s = 1; optional group G = 2 { required int32 n = 3; } }`
		valid = "<nil>"
	)
	for _, c := range []struct{ text, payload, want string }{
		{newer, "\x00", valid},
		{newer, "\x00\x0a\x01x\x12\x04abcd\x15abcd\x22\x05\x0a\x01k\x10\x01", valid},
		{newer, "\x00\x78\x01", valid}, // an unknown field
		{newer, "", "indexes"},
		{newer, "\x02\x02", "no message with the index 1"},
		{newer, "\x00\x0a\x05x", "A: a field is malformed"},
		{newer, "\x00\x12\x03abc", "A.n: a field is malformed"},
		{newer, "\x00\x1a\x03\x0a\x01\xff", "A.a.s: the string is not valid UTF-8"},
		{newer, "\x00\x22\x02\x08\x01", "A.m.key: want the wire type 2"},
		{newer, "\x00" + strings.Repeat("\x78\x01", 200), "too much work"},
		{older, "\x00\x0a\x01\xff\x13\x18\x01\x14", valid},
		{older, "\x00\x13\x14", "A.g: the required field n is missing"},
	} {
		got := fmt.Sprint(mustParse(t, c.text).Check([]byte(c.payload), new(walk.Budget(1000))))
		if !strings.Contains(got, c.want) {
			t.Errorf("%x: got %s, want %s", c.payload, got, c.want)
		}
	}
}
