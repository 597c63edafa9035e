package transport

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

type word struct{ Text string }

// Each type is encoded as the releases that know only bytes expect it.
func TestMethods(t *testing.T) {
	t.Parallel()
	const (
		raw     Method[[]byte, word]       = "test.raw"
		nothing Method[struct{}, struct{}] = "test.nothing"
		text    Method[word, []byte]       = "test.text"
		unknown Method[struct{}, word]     = "test.unknown"
	)
	methods := Methods{}
	raw.Handle(methods, func(_ context.Context, from PeerInfo, req []byte) (word, error) {
		if len(req) == 0 {
			return word{}, errors.New("nothing to say")
		}
		return word{fmt.Sprintf("%d: %s", from.Node, req)}, nil
	})
	text.Handle(methods, func(_ context.Context, _ PeerInfo, w word) ([]byte, error) { return []byte(w.Text), nil })
	nothing.Handle(methods, func(context.Context, PeerInfo, struct{}) (struct{}, error) { return struct{}{}, nil })
	a, b := newHost(1), newHost(2)
	b.onCall = methods.Call
	pairOf(t, a, b)
	ctx := t.Context()
	if got, err := raw.Call(ctx, a.t, 2, []byte("hi")); err != nil || got.Text != "1: hi" {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := a.t.Call(ctx, 2, "test.raw", []byte("hi")); err != nil || string(got) != `{"Text":"1: hi"}` {
		t.Errorf("on the wire: %q, %v", got, err)
	}
	if _, err := raw.Call(ctx, a.t, 2, nil); !errors.Is(err, ErrRemote) || errors.Is(err, ErrUnknownMethod) {
		t.Errorf("a refused call: %v", err)
	}
	if got, err := a.t.Call(ctx, 2, "test.text", []byte("abc")); err == nil ||
		!strings.Contains(err.Error(), "malformed") {
		t.Errorf("a malformed request: %q, %v", got, err)
	}
	if got, err := text.Call(ctx, a.t, 2, word{"abc"}); err != nil || string(got) != "abc" {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := nothing.Call(ctx, a.t, 2, struct{}{}); err != nil {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := unknown.Call(ctx, a.t, 2, struct{}{}); !errors.Is(err, ErrUnknownMethod) {
		t.Errorf("an unknown method: %v", err)
	}
}

// An answer that takes much more memory than its length is refused.
func TestCrowdedAnswer(t *testing.T) {
	var to []word
	if err := decodePart([]byte("["+strings.Repeat("{},", 1<<16)+"{}]"), &to); !errors.Is(err, codec.ErrCrowded) {
		t.Errorf("%d words, %v", len(to), err)
	}
}

func FuzzDecodePart(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`[{"Text":"a"},{}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		var to []word
		_ = decodePart(b, &to)
	})
}
