package partition

import (
	"chronik/internal/raft/raftgroup"
)

// History says which leader has written each record of a replica. It travels between nodes.
type History struct {
	// Epochs is empty if the partition has been a mirror, because its epochs are then no terms of this Raft group.
	Epochs []EpochStart `json:"epochs"`
	// Next is the offset after the last record.
	Next int64 `json:"next"`
}

// EpochStart is a leader epoch and its first offset.
type EpochStart struct {
	Epoch  int32 `json:"epoch"`
	Offset int64 `json:"offset"`
}

// History returns that of the applied records.
func (s *StateMachine) History() History {
	v := s.view.Load()
	h := History{Next: v.next}
	if v.origin == ownRecords {
		for _, e := range v.epochs {
			h.Epochs = append(h.Epochs, EpochStart{e.epoch, e.offset})
		}
	}
	return h
}

// Continues reports whether h begins with all records of other. sure is false if that cannot be told.
//
// If both have a record of the same epoch at the same offset, both have applied a prefix of that leader's log up to
// there. So they have the same batches up to that offset.
func (h History) Continues(other History) (same, sure bool) {
	mine, theirs := h.epochAt(other.Next-1), other.epochAt(other.Next-1)
	sure = mine >= 0 && theirs >= 0
	return sure && mine == theirs, sure
}

// epochAt returns -1 if the epoch of an offset is unknown.
func (h History) epochAt(offset int64) int32 {
	epoch := int32(-1)
	for _, e := range h.Epochs {
		if e.Offset <= offset && offset < h.Next {
			epoch = e.Epoch
		}
	}
	return epoch
}

// HeldFiles returns the segment files that are on this disk, with their applied sizes.
func (s *StateMachine) HeldFiles() (files []raftgroup.CaptureFile) {
	for name, size := range s.view.Load().log.HeldFiles() {
		files = append(files, raftgroup.CaptureFile{Name: name, Size: size})
	}
	return files
}
