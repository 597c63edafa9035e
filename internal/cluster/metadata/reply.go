package metadata

import (
	"encoding/json"
	"errors"

	"chronik/internal/base/ident"
)

// Reply is the result of applying one command. It is raftgroup's Result of each entry of
// the metadata group.
type Reply struct {
	// Index is the metadata index of the command. An Image at or above it contains the
	// effect, also on another node (Store.WaitFor).
	Index ident.Index
	// Result is the command's own result type, or nil.
	Result any
	// Err is nil or an *Error.
	Err error
}

type replyWire struct {
	Index  ident.Index     `json:"index"`
	Result json.RawMessage `json:"result,omitempty"`
	Err    *Error          `json:"err,omitempty"`
}

// EncodeReply returns r as the answer to a forwarded command. An error that is not an
// *Error is sent as its text, with the name "unknown".
func EncodeReply(r *Reply) ([]byte, error) {
	w := replyWire{Index: r.Index}
	if r.Err != nil && !errors.As(r.Err, &w.Err) {
		w.Err = &Error{Name: "unknown", Code: -1, Message: r.Err.Error()}
	}
	if r.Result != nil {
		b, err := json.Marshal(r.Result)
		if err != nil {
			return nil, err
		}
		w.Result = b
	}
	return json.Marshal(w)
}

// DecodeReply reads the answer to a command of the given kind.
func DecodeReply(kind string, data []byte) (*Reply, error) {
	var w replyWire
	if err := strictJSON(data, &w); err != nil {
		return nil, ErrBadCommand.with("reply to %s: %v", kind, err)
	}
	r := &Reply{Index: w.Index}
	if w.Err != nil {
		r.Err = w.Err
	}
	if empty := commands[kind].result; empty != nil && len(w.Result) > 0 {
		r.Result = empty()
		if err := strictJSON(w.Result, r.Result); err != nil {
			return nil, ErrBadCommand.with("result of %s: %v", kind, err)
		}
	}
	return r, nil
}
