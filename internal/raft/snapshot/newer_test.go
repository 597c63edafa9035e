package snapshot

import (
	"errors"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/raft/checkpoint"
)

// TestNewerVersionIsReported: a manifest, request or offer of a newer version is not only damage.
func TestNewerVersionIsReported(t *testing.T) {
	offer := Offer{}.Append(nil)
	offer[0]++
	var r request
	req := r.encode()
	req[0]++
	for name, decode := range map[string]func() error{
		"manifest": func() error {
			_, err := DecodeManifest(append([]byte(manMagic), manVersion+1, 0, 0, 0, 0, 0, 0, 0))
			return err
		},
		"request": func() error { _, err := decodeRequest(req); return err },
		"offer":   func() error { _, err := DecodeOffer(offer); return err },
	} {
		if err := decode(); !errors.Is(err, codec.ErrNewer) || !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
