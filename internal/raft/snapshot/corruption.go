package snapshot

import (
	"errors"
	"io"
	"os"
	"path"
	"slices"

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

// CheckFunc fails if bytes of a group's file are wrong in a way that their receiver could not tell. It has the file
// repaired then, and may have changed p.
type CheckFunc func(group ident.RaftGroupID, name string, p []byte, off int64) error

// SetCheck sets the function that sees the bytes of each snapshot before they are sent.
func (s *Server) SetCheck(check CheckFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.check = check
}

// CheckSent is the CheckFunc of SetCheck.
func (s *Server) CheckSent(group ident.RaftGroupID, name string, p []byte, off int64) error {
	s.mu.Lock()
	check := s.check
	s.mu.Unlock()
	if check == nil {
		return nil
	}
	return check(group, name, p, off)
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

var errAbsent = errors.New("this replica does not have the file")

// read fills b with the bytes of a pinned file from off.
func (s *Server) read(p *servedPin, f *pinnedFile, b []byte, off int64) error {
	return s.withFile(p, f, func(file vfs.File) error { return vfs.ReadFullAt(file, b, off) })
}

// withFile calls read with a pinned file, and reports the file if it cannot be read. A data file is open only during
// the call, so the open files do not grow with the size of a partition.
func (s *Server) withFile(p *servedPin, f *pinnedFile, read func(vfs.File) error) error {
	name := path.Join(p.dir, f.name)
	var err error
	switch {
	case f.absent:
		return errAbsent
	case f.name == checkpoint.FileName:
		err = read(p.state)
	default:
		var file vfs.File
		if file, err = s.opt.FS.Open(name); err == nil {
			err = errors.Join(read(file), file.Close())
		}
	}

	// The owner may have begun to delete the file just before the pin held it, or has removed the whole generation.
	if errors.Is(err, os.ErrNotExist) && s.isDropped(p.dir, f.name) {
		s.Unpin(p.ID)
		return ErrPinGone
	}
	if err != nil && isCorruption(err) {
		s.reportCorruption(p.Replica, p.dir, f.name, &os.PathError{Op: "read", Path: name, Err: err})
	}
	return err
}

// isDropped reports whether the present checkpoint of a generation does without a data file.
func (s *Server) isDropped(dir, name string) bool {
	ck, err := checkpoint.Open(s.opt.FS, dir)
	if err != nil {
		return errors.Is(err, checkpoint.ErrNoCheckpoint)
	}
	_ = ck.Handle().Close() // it was only read
	return !slices.ContainsFunc(ck.Files, func(f checkpoint.DataFile) bool { return f.Name == name })
}
