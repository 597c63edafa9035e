package schemaclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
)

// memory is a Finder that counts its calls.
type memory struct {
	byID    map[int32]*Schema
	byPlace map[SubjectVersion]*Schema
	err     error
	calls   int
}

func memoryOf(schemas ...*Schema) *memory {
	m := &memory{byID: map[int32]*Schema{}, byPlace: map[SubjectVersion]*Schema{}}
	for _, s := range schemas {
		m.byID[s.ID], m.byPlace[s.Place()] = s, s
	}
	return m
}

func (m *memory) ByID(ctx context.Context, id int32, _ string) (*Schema, error) {
	return m.answer(ctx, m.byID[id])
}

func (m *memory) ByGUID(ctx context.Context, guid string) (*Schema, error) {
	for _, s := range m.byID {
		if s.GUID == guid {
			return m.answer(ctx, s)
		}
	}
	return m.answer(ctx, nil)
}

func (m *memory) ByVersion(ctx context.Context, p SubjectVersion) (*Schema, error) {
	return m.answer(ctx, m.byPlace[p])
}

func (m *memory) answer(ctx context.Context, s *Schema) (*Schema, error) {
	m.calls++
	err := errors.Join(ctx.Err(), m.err)
	if s == nil && err == nil {
		return nil, refusal(CodeNoSchema)
	}
	return s, err
}

func framed(id uint32, payload string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, id), payload...)
}

// wantDecoded checks that the result or the error contains want.
func wantDecoded(t *testing.T, d *Decoder, value []byte, want string) {
	t.Helper()
	text, _, err := d.Decode(t.Context(), "orders-value", Encoded{Data: value})
	if err != nil {
		text = []byte(err.Error())
	}
	if !strings.Contains(string(text), want) {
		t.Errorf("%q: got %.200s, want %s", value, text, want)
	}
}

// wantUndecodable compares the error with the golden file.
func wantUndecodable(t *testing.T, d *Decoder, value []byte, name string) {
	t.Helper()
	_, _, err := d.Decode(t.Context(), "orders-value", Encoded{Data: value})
	testkit.GoldenErr(t, name, err)
}

func TestDecoder(t *testing.T) {
	order := stored(":.eu:orders-value", 1, 2, "money").Schema
	order.Text = `{"type":"record","name":"Order","fields":[{"name":"price","type":"Money"}]}`
	money := stored(":.eu:money", 1, 1).Schema
	money.Text = `{"type":"record","name":"Money","fields":[{"name":"cents","type":"int"}]}`
	m := memoryOf(order, money, stored("x", 1, 3, "y").Schema, stored("y", 1, 4, "x").Schema,
		stored("z", 1, 5, "missing").Schema)
	d := NewDecoder(m)
	for range 2 {
		wantDecoded(t, d, framed(2, "\x54"), `{"price":{"cents":42}}`)
		wantDecoded(t, d, framed(2, ""), "schema 2: ")
		wantDecoded(t, d, framed(9, ""), "schema 9: refused (error 40403)")
		wantDecoded(t, d, []byte("plain text"), ErrNoID.Error())
		wantDecoded(t, d, framed(1<<31, ""), ErrNoID.Error())
	}
	if m.calls != 3 {
		t.Errorf("%d requests", m.calls)
	}
	wantUndecodable(t, d, framed(3, "a"), "cycle")
	wantUndecodable(t, d, framed(5, "a"), "missing reference")
}

// chain returns n schemas. Each one imports the one before twice.
func chain(n int32) *memory {
	all := []*Schema{stored("1", 1, 1).Schema}
	for id := int32(2); id <= n; id++ {
		all = append(all, stored(fmt.Sprint(id), 1, id, fmt.Sprint(id-1), fmt.Sprint(id-1)).Schema)
	}
	return memoryOf(all...)
}

func TestDecoderLimits(t *testing.T) {
	m := chain(maxImports + 2)
	wantDecoded(t, NewDecoder(m), framed(12, "a"), `"YQ=="`)
	if m.calls != 12 {
		t.Fatalf("%d requests for 12 schemas", m.calls)
	}
	wantUndecodable(t, NewDecoder(m), framed(maxImports+2, "a"), "many references")
	m.byID[1].Text = strings.Repeat(" ", maxImportBytes)
	wantUndecodable(t, NewDecoder(m), framed(2, "a"), "large reference")

	d := NewDecoder(memoryOf())
	for id := range uint32(maxCached + 1) {
		wantDecoded(t, d, framed(id, ""), "refused")
	}
	if len(d.cache) > maxCached {
		t.Errorf("the cache has %d entries", len(d.cache))
	}
}

// TestDecoderDuringAnOutage checks that one request finds out about an outage, and that the decoder recovers.
func TestDecoderDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryOf(stored("a", 1, 1).Schema, stored("b", 1, 2).Schema, stored("c", 1, 3).Schema)
		d := NewDecoder(m)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, _, err := d.Decode(ctx, "orders-value", Encoded{Data: framed(1, "a")}); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		wantDecoded(t, d, framed(1, "a"), `"YQ=="`)
		m.err, m.calls = &UnavailableError{}, 0
		wantUndecodable(t, d, framed(2, "a"), "first request")
		wantUndecodable(t, d, framed(3, "a"), "next request")
		wantDecoded(t, d, framed(1, "a"), `"YQ=="`)
		if m.calls != 1 {
			t.Errorf("%d requests", m.calls)
		}
		m.err = nil
		time.Sleep(retryAfter)
		wantDecoded(t, d, framed(2, "a"), `"YQ=="`)
	})
}

func TestIDInAHeader(t *testing.T) {
	const guid = "01020304-0506-0708-090a-0b0c0d0e0f10"
	const byGUID = "\x01\x01\x02\x03\x04\x05\x06\x07\x08\t\n\v\f\r\x0e\x0f\x10"
	d := NewDecoder(memoryOf(
		&Schema{ID: 1, GUID: guid, Text: `"int"`},
		&Schema{ID: 2, Type: "PROTOBUF", Text: "message A {optional string s=1;} message B {optional int32 n=1;}"},
		&Schema{ID: 3, Type: "JSON", Text: "{}"},
	))
	number := func(id uint32, rest string) string { return string(framed(id, rest)) }
	for _, c := range []struct{ header, data, want string }{
		{byGUID, "T", "42 " + guid + " true <nil>"},
		{number(1, ""), "T", "42 1 true <nil>"},
		{number(2, "\x00"), "\x0a\x01x", `{"s":"x"} 2 true <nil>`},
		{number(2, ""), "", "{} 2 true <nil>"},
		{number(2, "\x02\x02"), "\x08\x07", `{"n":7} 2 true <nil>`},
		{number(3, ""), `{"a":1}`, `{"a":1} 3 true <nil>`},
		{byGUID, number(3, "7"), "7 3 false <nil>"}, // the header was copied from another record
		{"\x01short", number(1, "T"), "42 1 false <nil>"},
		{"\x01short", "T", " 0 true " + ErrBadHeader.Error()},
		{byGUID[:16] + "\xff", "T", "true schema 01020304-0506-0708-090a-0b0c0d0e0fff: "},
	} {
		text, id, err := d.Decode(t.Context(), "orders-value", Encoded{Data: []byte(c.data), Header: []byte(c.header)})
		if got := fmt.Sprintf("%s %v %v %v", text, id.ID, id.InHeader, err); !strings.Contains(got, c.want) {
			t.Errorf("%q and %q: got %s, want %s", c.header, c.data, got, c.want)
		}
	}
	if _, _, err := d.Decode(t.Context(), "orders-value", Encoded{Header: []byte(byGUID)}); !errors.Is(err, ErrNoID) {
		t.Errorf("a tombstone: %v", err)
	}
}
