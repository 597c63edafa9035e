package segment

import (
	"bytes"
	"errors"
	"io"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/vfs"
)

// A tail is the part of a file behind the length of its segment. It may have blocks of batches that were truncated or
// refused, and so copies of records. It is overwritten with zeros, because sockets and other names may share the file.

// Tails has the sizes of the files that have a tail, by their names.
type Tails map[string]int64

// Tails finds the files with a tail.
func (l *Log) Tails() (Tails, error) {
	tails := Tails{}
	for _, s := range *l.list.Load() {
		if !s.hasFile() {
			continue
		}
		st, err := l.fs.Stat(s.path)
		if err != nil && !isNotExist(err) {
			return nil, err
		}
		if err == nil && st.Size() > s.pub.Load().size {
			tails[s.name] = st.Size()
		}
	}
	return tails, nil
}

// HasTails reports whether any of these tails still has bytes that are neither zeros nor part of a batch.
func (l *Log) HasTails(tails Tails) (found bool, _ error) {
	err := l.eachTailBlock(tails, l.fs.Open, func(vfs.File, []byte, int64) error {
		found = true
		return errStop
	})
	if found {
		return true, nil
	}
	return false, err
}

// ClearTails overwrites these tails with zeros, durably. The applier calls it after Flush. The Raft log must not refer
// to blocks behind the applied batches (rule O2), and no snapshot may continue a file.
func (l *Log) ClearTails(tails Tails) error {
	return l.eachTailBlock(tails, l.fs.OpenReadWrite, func(f vfs.File, b []byte, at int64) error {
		clear(b)
		if _, err := f.WriteAt(b, at); err != nil {
			return err
		}
		return f.SyncData()
	})
}

// eachTailBlock calls fn with each piece of the tails that has other bytes than zeros, or cannot be read.
func (l *Log) eachTailBlock(
	tails Tails, open func(string) (vfs.File, error), fn func(f vfs.File, b []byte, at int64) error,
) error {
	for _, s := range *l.list.Load() {
		at, end := s.pub.Load().size, tails[s.name]
		if at >= end || !s.hasFile() {
			continue
		}
		f, err := open(s.path)
		if err != nil {
			return err
		}
		buf := bytepool.Get(int(min(end-at, blockSize)))
		for ; at < end && err == nil; at += int64(len(buf)) {
			b := buf[:min(int64(len(buf)), end-at)]
			n, failure := f.ReadAt(b, at)
			if bytes.Count(b[:n], []byte{0}) < n || (failure != nil && !errors.Is(failure, io.EOF)) {
				err = fn(f, b, at)
			}
		}
		bytepool.Put(buf)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
