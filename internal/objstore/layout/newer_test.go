package layout

import (
	"errors"
	"testing"

	"chronik/internal/base/codec"
)

// TestNewerVersionIsReported: a manifest of a newer version is not only damage.
func TestNewerVersionIsReported(t *testing.T) {
	_, err := DecodeManifest(append([]byte(manMagic), manVersion+1, 0, 0, 0, 0, 0, 0, 0))
	if !errors.Is(err, codec.ErrNewer) || !errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
}
