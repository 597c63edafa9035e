package partition

import (
	"fmt"
	"io"

	"chronik/internal/storage/segment"
)

// CheckedFiles reads the files of a captured state or of a backup, and checks the CRC, the offset and the epoch of each
// batch. These checks cover all bytes of a file.
type CheckedFiles struct {
	epochs   epochTable
	segments map[string]segment.Info
	log      *segment.Log
}

// NewCheckedFiles returns the CheckedFiles of the state in blob. With a replica p, reads in the middle of a file are
// cheap. p may be nil.
func NewCheckedFiles(blob []byte, p *Partition) (*CheckedFiles, error) {
	st, err := decodeState(blob)
	if err != nil {
		return nil, err
	}
	s := &CheckedFiles{epochs: st.epochs, segments: map[string]segment.Info{}}
	for _, i := range withFiles(st.segments) {
		s.segments[i.Name()] = i
	}
	if p != nil {
		s.log = p.sm.view.Load().log
	}
	return s, nil
}

// Open returns the file with this name. r has its bytes.
func (s *CheckedFiles) Open(name string, r io.ReaderAt) (*segment.CheckedFile, error) {
	i, ok := s.segments[name]
	if !ok {
		return nil, fmt.Errorf("%w: the state has no file %s", segment.ErrCorrupt, name)
	}
	return segment.NewCheckedFile(r, i, s.epochs.checkBatch, s.log), nil
}
