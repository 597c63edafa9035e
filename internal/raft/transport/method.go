package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
)

// Method is a method that nodes call on each other: its name on the wire, and the types of the request and the answer.
// Both ends use the same constant:
//
//	const methodClose transport.Method[closeRequest, closeAnswer] = "security.disconnect"
//
//	methodClose.Handle(methods, s.closeUser)
//	answer, err := methodClose.Call(ctx, tr, node, closeRequest{User: "anna"})
//
// A []byte travels as it is, struct{} as nothing, and all others as JSON.
type Method[Request, Answer any] string

// ErrUnknownMethod matches the error of a node that does not know a method, because its release is older.
var ErrUnknownMethod = errors.New("unknown method")

// Is gives the error its type again, for errors.Is. Only a node of an older release lacks a method, and it sends
// nothing but this text.
func (e *RemoteError) Is(target error) bool {
	return target == ErrUnknownMethod && strings.HasPrefix(e.Text, ErrUnknownMethod.Error())
}

// Methods has the functions that answer calls, by the method's name. All are added before the first call.
type Methods map[string]func(ctx context.Context, from PeerInfo, req []byte) ([]byte, error)

// Call answers a call, for Handler.Call.
func (m Methods) Call(ctx context.Context, from PeerInfo, method string, req []byte) ([]byte, error) {
	f := m[method]
	if f == nil {
		return nil, fmt.Errorf("%w %q", ErrUnknownMethod, method)
	}
	return f(ctx, from, req)
}

// Handle has f answer the calls of the method.
func (m Method[Request, Answer]) Handle(
	methods Methods, f func(ctx context.Context, from PeerInfo, req Request) (Answer, error),
) {
	methods[string(m)] = func(ctx context.Context, from PeerInfo, b []byte) ([]byte, error) {
		var req Request
		if err := decodePart(b, &req); err != nil {
			return nil, fmt.Errorf("malformed request: %w", err)
		}
		answer, err := f(ctx, from, req)
		if err != nil {
			return nil, err
		}
		return encodePart(answer)
	}
}

// Call calls the method on a node. Errors: those of Caller, ErrUnknownMethod, and that of a malformed answer.
func (m Method[Request, Answer]) Call(
	ctx context.Context, c Caller, node ident.NodeID, req Request,
) (answer Answer, err error) {
	b, err := encodePart(req)
	if err != nil {
		return answer, err
	}
	b, err = c.Call(ctx, node, string(m), b)
	if err != nil {
		return answer, err
	}
	err = decodePart(b, &answer)
	if err != nil {
		err = fmt.Errorf("node %d: %s: malformed response: %w", node, m, err)
	}
	return answer, err
}

func encodePart(v any) ([]byte, error) {
	switch v := v.(type) {
	case []byte:
		return v, nil
	case struct{}:
		return nil, nil
	}
	return json.Marshal(v)
}

func decodePart(b []byte, to any) error {
	switch to := to.(type) {
	case *[]byte:
		*to = b
		return nil
	case *struct{}:
		return nil
	}
	if err := codec.CheckJSON(b); err != nil {
		return err
	}
	return json.Unmarshal(b, to)
}
