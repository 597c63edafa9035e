package checkpoint

import "errors"

var (
	// ErrCorrupt reports bytes on disk, or from another node, that do not match their checksum, hash or
	// format. The text names the file and the byte.
	ErrCorrupt = errors.New("corrupt")
	// ErrNoCheckpoint reports a generation directory without a checkpoint file.
	ErrNoCheckpoint = errors.New("no checkpoint")
	// ErrTooLarge reports a value above a hard limit of the format.
	ErrTooLarge = errors.New("too large")
	// ErrNoGeneration reports that the generation to keep is absent or unreadable. Nothing was removed.
	ErrNoGeneration = errors.New("generation is not there")
)
