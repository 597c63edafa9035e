package checkpoint

import (
	"encoding/binary"

	"chronik/internal/base/codec"
)

// These fields are the same in checkpoint files and in the messages of package snapshot.

// ReadName reads a length byte and a file name, which must pass CheckName.
func ReadName(r *codec.Reader) string {
	at := r.Offset()
	name := string(r.Bytes8("file name"))
	if !r.Failed() {
		if err := CheckName(name); err != nil {
			r.Fail(at, "%w", err)
		}
	}
	return name
}

// AppendName writes the field that ReadName reads.
func AppendName(dst []byte, name string) []byte {
	return append(append(dst, byte(len(name))), name...)
}

// ReadSize reads a file size, which is at most MaxFileBytes.
func ReadSize(r *codec.Reader, field string) int64 {
	at := r.Offset()
	n := r.U64(field)
	if n > MaxFileBytes {
		r.Fail(at, "%s %d above %d", field, n, int64(MaxFileBytes))
		return 0
	}
	return int64(n)
}

// MinFileBytes is the shortest encoding of a name and a size.
const MinFileBytes = 1 + 1 + 8

// ReadFiles reads a count of four bytes and then that many names and sizes, at most limit.
func ReadFiles(r *codec.Reader, limit int) []DataFile {
	n := r.Count32(MinFileBytes, "files")
	if n > limit {
		r.Fail(r.Offset()-4, "%d files, at most %d", n, limit)
		return nil
	}
	files := make([]DataFile, 0, n)
	for range n {
		files = append(files, DataFile{Name: ReadName(r), Size: ReadSize(r, "file size")})
		if r.Failed() {
			return nil
		}
	}
	return files
}

// AppendFile writes a name and a size.
func AppendFile(dst []byte, name string, size int64) []byte {
	return binary.BigEndian.AppendUint64(AppendName(dst, name), uint64(size))
}
