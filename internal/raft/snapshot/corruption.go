package snapshot

import (
	"errors"
	"io"
	"os"
	"path"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// CorruptFile is a file of a checkpoint on this node that cannot be sent: it is missing, too short, has a
// wrong format, or the disk cannot read it. Followers would request it again and again.
type CorruptFile struct {
	Replica ident.ReplicaID
	Dir     string // the generation
	// Name is checkpoint.FileName if the owner can write the file again.
	Name string
	Err  error
}

// OnCorruption sets the function that receives corrupt files. It runs on the goroutine that found the file. nil
// removes it.
func (s *Server) OnCorruption(f func(CorruptFile)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onCorruption = f
}

func (s *Server) reportCorruption(r ident.ReplicaID, dir, name string, err error) {
	if errors.Is(err, os.ErrNotExist) && checkpoint.MayBeMissing(s.opt.FS, dir, name) {
		return
	}

	s.mu.Lock()
	f := s.onCorruption
	s.mu.Unlock()
	if f != nil {
		f(CorruptFile{Replica: r, Dir: dir, Name: name, Err: err})
	}
}

// isCorruption reports whether err means a corrupt file, and not a lack of descriptors or memory.
func isCorruption(err error) bool {
	return errors.Is(err, checkpoint.ErrCorrupt) || errors.Is(err, os.ErrNotExist) ||
		errors.Is(err, io.ErrUnexpectedEOF) || vfs.IsUnreadable(err)
}

// read fills b with the bytes of a pinned file from off.
func (s *Server) read(p *servedPin, f *pinnedFile, b []byte, off int64) error {
	err := vfs.ReadFullAt(f.f, b, off)
	s.checkRead(p, f, err)
	return err
}

// checkRead reports a pinned file that could not be read.
func (s *Server) checkRead(p *servedPin, f *pinnedFile, err error) {
	if err != nil && isCorruption(err) {
		s.reportCorruption(p.Replica, p.dir, f.name, &os.PathError{Op: "read", Path: path.Join(p.dir, f.name), Err: err})
	}
}
