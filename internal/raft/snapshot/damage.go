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

// DamagedFile is a file of a checkpoint on this node that cannot be sent: it is missing, too short, has a
// wrong format, or the disk cannot read it. Followers would request it again and again.
type DamagedFile struct {
	Replica ident.ReplicaID
	Dir     string // the generation
	// Name is checkpoint.FileName if the owner can write the file again.
	Name string
	Err  error
}

// OnDamage sets the function that receives damaged files. It runs on the goroutine that found the file. nil
// removes it.
func (s *Server) OnDamage(f func(DamagedFile)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onDamage = f
}

func (s *Server) reportDamage(r ident.ReplicaID, dir, name string, err error) {
	if errors.Is(err, os.ErrNotExist) && checkpoint.MayBeMissing(s.opt.FS, dir, name) {
		return
	}

	s.mu.Lock()
	f := s.onDamage
	s.mu.Unlock()
	if f != nil {
		f(DamagedFile{Replica: r, Dir: dir, Name: name, Err: err})
	}
}

// isDamage reports whether err means a damaged file, and not a lack of descriptors or memory.
func isDamage(err error) bool {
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
	if err != nil && isDamage(err) {
		s.reportDamage(p.Replica, p.dir, f.name, &os.PathError{Op: "read", Path: path.Join(p.dir, f.name), Err: err})
	}
}
