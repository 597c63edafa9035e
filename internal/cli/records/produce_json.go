package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"chronik/internal/base/hint"
	"chronik/internal/client/records"
)

// jsonBytes is the most that a byte of a record takes in JSON: a control character becomes \u0001.
const jsonBytes = 6

// maxJSON returns the size of the longest JSON for a record.
func (p *producing) maxJSON() int { return jsonBytes*p.limit + 1<<16 }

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
	r := &objectReader{in: in, limit: int64(p.maxJSON()), line: 1}
	dec := json.NewDecoder(r)
	for {
		var object json.RawMessage
		err := dec.Decode(&object)
		ch := chunk{err: err}
		if err == nil {
			ch.first = r.lineAt(dec.InputOffset() - int64(len(object)))
			ch.lines = [][]byte{object}
			r.begin = dec.InputOffset()
		} else if !errors.Is(err, io.EOF) {
			rest, _ := io.ReadAll(dec.Buffered()) // it reads from memory
			ch.err = p.objectError(r, rest, err)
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

// objectError describes an error in the text of an object. rest has what was read after the object before it.
func (p *producing) objectError(r *objectReader, rest []byte, err error) error {
	at := r.begin + int64(len(rest)-len(bytes.TrimLeft(rest, " \t\r\n")))
	if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
		at = max(at, syntax.Offset-1)
	}
	advice := "'chronik consume --json' prints the right form; without --input json, each line is a value"
	if p.readsValues() && !p.fields.isJSON() {
		advice = "with --encode, each value is JSON, so a text needs quotes; --input csv reads a table"
	}
	if bytes.IndexByte(rest, 0) >= 0 {
		advice = records.EncodingHint(rest)
	}
	if errors.Is(err, errTooLong) {
		err = fmt.Errorf("the object is longer than a record that topic %s takes", p.topic)
		advice = p.sizeHint()
	}
	return hint.With(fmt.Errorf("line %d: %w", r.lineAt(at), records.PlainJSONError(err)), advice)
}
