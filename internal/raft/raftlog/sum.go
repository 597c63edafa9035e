package raftlog

import (
	"fmt"

	"chronik/internal/base/crc"
)

// checkSums returns an error if the end of an entry does not have its checksum (Entry.Summed).
func checkSums(entries []Entry) error {
	for i := range entries {
		if err := entries[i].checkSum(); err != nil {
			return err
		}
	}
	return nil
}

func (e *Entry) checkSum() error {
	if got := crc.Sum(e.Data[len(e.Data)-int(e.Summed):]); e.Summed > 0 && got != e.Sum {
		return fmt.Errorf("%w: entry %d: its last %d bytes have the checksum %08x instead of %08x", ErrCorrupt,
			e.Index, e.Summed, got, e.Sum)
	}
	return nil
}
