package partition

import (
	"fmt"
	"io"

	"chronik/internal/storage/segment"
)

// SoundFiles reads the files of a captured state or of a backup, and checks the CRC, the offset and the epoch of each
// batch. These checks cover all bytes of a file.
type SoundFiles struct {
	epochs   epochTable
	segments map[string]segment.Info
	log      *segment.Log
}

// NewSoundFiles returns the SoundFiles of the state in blob. With a replica p, reads in the middle of a file are cheap.
// p may be nil.
func NewSoundFiles(blob []byte, p *Partition) (*SoundFiles, error) {
	st, err := decodeState(blob)
	if err != nil {
		return nil, err
	}
	s := &SoundFiles{epochs: st.epochs, segments: map[string]segment.Info{}}
	for _, i := range withFiles(st.segments) {
		s.segments[i.Name()] = i
	}
	if p != nil {
		s.log = p.sm.view.Load().log
	}
	return s, nil
}

// Open returns the file with this name. r has its bytes.
func (s *SoundFiles) Open(name string, r io.ReaderAt) (*segment.SoundFile, error) {
	i, ok := s.segments[name]
	if !ok {
		return nil, fmt.Errorf("%w: the state has no file %s", segment.ErrCorrupt, name)
	}
	return segment.NewSoundFile(r, i, s.epochs.checkBatch, s.log), nil
}
