package codec

import (
	"errors"
	"fmt"
)

// ErrNewer is wrapped by errors about bytes whose version is newer than this release.
var ErrNewer = errors.New("a newer release wrote it; run that release, or a later one, on this node")

// CheckVersion returns nil if got is the known version. Otherwise the error names both versions, and wraps
// ErrNewer if got is the higher one.
func CheckVersion(got, known int) error {
	switch {
	case got == known:
		return nil
	case got > known:
		return fmt.Errorf("version %d, this release knows %d: %w", got, known, ErrNewer)
	default:
		return fmt.Errorf("version %d, this release knows %d", got, known)
	}
}
