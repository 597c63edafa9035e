package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"chronik/internal/base/codec"
)

// MaxCommandBytes bounds an encoded command.
const MaxCommandBytes = 8 << 20

// Command is one change of the metadata, the content of a proposal. Each command has its
// own type of result, which its comment names.
type Command interface {
	// Kind names the command. It is also its tag in the encoding, except of ForClient.
	Kind() string
}

type envelope struct {
	Kind string          `json:"t"`
	Body json.RawMessage `json:"c,omitempty"`
}

// Encode returns the command in the form that is proposed and forwarded:
// {"t":"create_topics","c":{…}}.
func Encode(c Command) ([]byte, error) {
	tag := c.Kind()
	if _, ok := c.(*ForClient); ok {
		tag = tagForClient
	}
	b, err := encodeTagged(tag, c)
	if err == nil && len(b) > MaxCommandBytes {
		err = ErrBadCommand.with("%s: %d bytes, limit %d", c.Kind(), len(b), MaxCommandBytes)
	}
	return b, err
}

// Decode reads the encoding of Encode. Errors match ErrBadCommand.
func Decode(data []byte) (Command, error) {
	if len(data) > MaxCommandBytes {
		return nil, ErrBadCommand.with("%d bytes, limit %d", len(data), MaxCommandBytes)
	}
	var e envelope
	if err := strictJSON(data, &e); err != nil {
		return nil, ErrBadCommand.with("%v", err)
	}
	empty := commands[e.Kind].command
	if e.Kind == tagForClient {
		empty = func() Command { return new(ForClient) }
	}
	if empty == nil {
		return nil, fmt.Errorf("metadata command %q: %w", e.Kind, codec.ErrNewer)
	}
	c := empty()
	if err := strictJSON(e.Body, c); err != nil {
		if json.Unmarshal(e.Body, empty()) == nil { // the only error is an unknown field
			return nil, fmt.Errorf("metadata command %s: %w: %w", e.Kind, err, codec.ErrNewer)
		}
		return nil, ErrBadCommand.with("%s: %v", e.Kind, err)
	}
	if f, ok := c.(*ForClient); ok {
		if err := f.decodeInner(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func encodeTagged(kind string, v any) ([]byte, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("metadata: encode %s: %w", kind, err)
	}
	return json.Marshal(envelope{Kind: kind, Body: body})
}

// strictJSON decodes exactly one value that is not crowded and has no unknown fields.
func strictJSON(data []byte, v any) error {
	if err := codec.CheckJSON(data); err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); err != io.EOF {
		return fmt.Errorf("bytes behind the value")
	}
	return nil
}
