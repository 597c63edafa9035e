package protobuf

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema/walk"
)

func TestCheck(t *testing.T) {
	const (
		newer = proto3 + `message A { string s = 1; repeated fixed32 n = 2; A a = 3; map<string, int32> m = 4; }`
		older = `syntax = "proto2"; message A { optional string s = 1; optional group G = 2 { required int32 n = 3; } }`
	)
	for _, c := range []struct {
		text, payload string
		valid         bool
	}{
		{newer, "\x00", true},
		{newer, "\x00\x0a\x01x\x12\x04abcd\x15abcd\x22\x05\x0a\x01k\x10\x01", true},
		{newer, "\x00\x78\x01", true}, // an unknown field
		{newer, "", false},
		{newer, "\x02\x02", false},
		{newer, "\x00\x0a\x05x", false},
		{newer, "\x00\x12\x03abc", false},
		{newer, "\x00\x1a\x03\x0a\x01\xff", false},
		{newer, "\x00\x22\x02\x08\x01", false},
		{newer, "\x00" + strings.Repeat("\x78\x01", 200), false},
		{older, "\x00\x0a\x01\xff\x13\x18\x01\x14", true},
		{older, "\x00\x13\x14", false},
	} {
		err := mustParse(t, c.text).Check([]byte(c.payload), new(walk.Budget(1000)))
		if !c.valid {
			testkit.GoldenErr(t, fmt.Sprintf("payload %.20q", c.payload), err)
		} else if err != nil {
			t.Errorf("%x: %v", c.payload, err)
		}
	}
}
