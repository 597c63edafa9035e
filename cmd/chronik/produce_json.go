package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/codec"
	"chronik/internal/hint"
)

// jsonBytes is the most that a byte of a record takes in JSON: a control character becomes \u0001.
const jsonBytes = 6

// objectReader counts lines, and ends an object that is too long.
type objectReader struct {
	in    io.Reader
	limit int64
	read  int64 // bytes
	begin int64 // the offset at which the present object begins
	line  int64 // of begin
	feeds []int64
}

func (o *objectReader) Read(b []byte) (int, error) {
	if o.read-o.begin > o.limit {
		return 0, errTooLong
	}
	n, err := o.in.Read(b)
	for i, c := range b[:n] {
		if c == '\n' {
			o.feeds = append(o.feeds, o.read+int64(i))
		}
	}
	o.read += int64(n)
	return n, err
}

var errTooLong = errors.New("the object is too long")

// lineAt returns the number of the line with the byte at offset, which must not go back.
func (o *objectReader) lineAt(offset int64) int64 {
	for len(o.feeds) > 0 && o.feeds[0] < offset {
		o.feeds = o.feeds[1:]
		o.line++
	}
	return o.line
}

// readObjects reads JSON objects. Their form does not matter: they may be in one line or in several.
func (p *producing) readObjects(in io.Reader, chunks chan<- chunk, done <-chan struct{}) {
	r := &objectReader{in: in, limit: jsonBytes*int64(p.limit) + 1<<16, line: 1}
	dec := json.NewDecoder(r)
	for {
		var object json.RawMessage
		err := dec.Decode(&object)
		ch := chunk{err: err}
		if err == nil {
			ch.first, ch.lines = r.lineAt(dec.InputOffset()-int64(len(object))), [][]byte{object}
			r.begin = dec.InputOffset()
		} else if !errors.Is(err, io.EOF) {
			ch.err = p.objectError(r, r.begin+blanks(dec.Buffered()), err)
		}
		select {
		case chunks <- ch:
		case <-done:
			return
		}
		if ch.err != nil {
			return
		}
	}
}

// blanks returns the number of bytes before the next object.
func blanks(in io.Reader) int64 {
	text, _ := io.ReadAll(in) // it reads from memory
	return int64(len(text) - len(bytes.TrimLeft(text, " \t\r\n")))
}

// objectError describes an error in the text of the object that begins at an offset.
func (p *producing) objectError(r *objectReader, at int64, err error) error {
	if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
		at = max(at, syntax.Offset-1)
	}
	advice := "'chronik consume --json' prints the right form; without --input json, each line is a value"
	if errors.Is(err, errTooLong) {
		err = fmt.Errorf("the object is longer than a record that topic %s takes", p.topic)
		advice = fmt.Sprintf("'chronik topic alter %s --config max.message.bytes=N' allows more", p.topic)
	}
	return hint.With(fmt.Errorf("line %d: %w", r.lineAt(at), err), advice)
}

// givenRecord is a record of the input. It has the fields of recordRow. A raw field is nil if it is missing, and
// "null" if it is null.
type givenRecord struct {
	Topic       json.RawMessage `json:"topic"`
	Offset      json.RawMessage `json:"offset"`
	Partition   int32           `json:"partition"`
	Timestamp   *time.Time      `json:"timestamp"`
	TimestampMS *int64          `json:"timestamp_ms"`
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
	Tombstone   bool            `json:"tombstone"`
	Headers     []givenHeader   `json:"headers"`
	// decodedParts are ignored: the record gets the bytes of the other fields.
	decodedParts
}

type givenHeader struct {
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
}

// parseRecord reads an object as jsonFormatter prints it. An unknown field is an error, because a misspelled one would
// be lost.
func parseRecord(object []byte) (*kgo.Record, error) {
	if err := codec.CheckJSON(object); err != nil {
		return nil, err
	}
	if !utf8.Valid(object) {
		return nil, hint.With(errors.New("the object is not UTF-8"),
			"--encoding windows-1252 converts text of that kind")
	}
	var given givenRecord
	dec := json.NewDecoder(bytes.NewReader(object))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&given); err != nil {
		return nil, hint.With(err, "'chronik consume --json' prints the right form")
	}
	rec := &kgo.Record{Partition: given.Partition}
	var err1, err2 error
	rec.Key, err1 = givenBytes("key", given.Key, given.KeyBase64)
	rec.Value, err2 = givenBytes("value", given.Value, given.ValueBase64)
	switch {
	case err1 != nil || err2 != nil:
		return nil, firstErr(err1, err2)
	case given.Value == nil && given.ValueBase64 == nil:
		return nil, errors.New("the field value is missing; with null, the record is a tombstone")
	case given.Tombstone && rec.Value != nil:
		return nil, errors.New("tombstone is true, and there is a value")
	case given.Partition < 0:
		return nil, fmt.Errorf("partition %d: want 0 or higher", given.Partition)
	case given.TimestampMS != nil:
		rec.Timestamp = time.UnixMilli(*given.TimestampMS)
	case given.Timestamp != nil:
		rec.Timestamp = *given.Timestamp
	}
	for _, h := range given.Headers {
		if h.KeyBase64 != nil {
			h.Key = nil // it has other characters in place of the bytes that are not UTF-8
		}
		name, err1 := givenBytes("the key of a header", h.Key, h.KeyBase64)
		value, err2 := givenBytes("the value of a header", h.Value, h.ValueBase64)
		if name == nil {
			err1 = firstErr(err1, errors.New("a header has no key"))
		}
		if err := firstErr(err1, err2); err != nil {
			return nil, err
		}
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: string(name), Value: value})
	}
	return rec, nil
}

// givenBytes returns the bytes of a field, which has a text, null, or no text but base64.
func givenBytes(name string, text json.RawMessage, inBase64 []byte) ([]byte, error) {
	if text == nil || string(text) == "null" {
		return inBase64, nil
	}
	var s string
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, hint.With(fmt.Errorf("%s is neither a text nor null", name),
			"in a text, quotes are written as \\\"; jq's tojson makes a text of an object")
	}
	if inBase64 != nil {
		return nil, fmt.Errorf("%s is there twice, as text and in base64", name)
	}
	// The decoder replaces half a surrogate pair.
	const replacement = "\ufffd"
	if bytes.Contains([]byte(s), []byte(replacement)) && !bytes.Contains(text, []byte(replacement)) &&
		!bytes.Contains(bytes.ToLower(text), []byte(`\ufffd`)) {
		return nil, fmt.Errorf("%s has half a surrogate pair", name)
	}
	return []byte(s), nil
}
