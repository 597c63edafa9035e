package identity

import (
	"encoding/json"
	"errors"
	"testing"

	"chronik/internal/base/codec"
)

// TestNewerIsSaid: the errors for store.id and Hellos of a newer release name that as the reason.
func TestNewerIsSaid(t *testing.T) {
	if _, err := decode([]byte("chronik-store 3 00000000\n{}\n")); !errors.Is(err, codec.ErrNewer) {
		t.Errorf("store.id: %v", err)
	}
	b, err := json.Marshal(map[string]int{"v": helloVersion + 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeHello(b); !errors.Is(err, codec.ErrNewer) {
		t.Errorf("hello: %v", err)
	}
}
