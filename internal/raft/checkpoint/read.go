package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"chronik/internal/base/crc"
	"chronik/internal/base/vfs"
)

// File is an open checkpoint file. Header and footer are checked. The blob is checked when it is read.
type File struct {
	Checkpoint
	Compression Compression
	RawBytes    int64
	FileBytes   int64

	// bytes has the content. f is nil unless that is a file.
	bytes     io.ReaderAt
	f         vfs.File
	name      string
	headBytes int64
	foot      footer
}

// Open opens dir's checkpoint. It returns ErrNoCheckpoint if there is none.
func Open(fs vfs.FS, dir string) (*File, error) {
	return OpenFile(fs, path.Join(dir, FileName))
}

// OpenFile opens a checkpoint file by its own name.
func OpenFile(fs vfs.FS, name string) (*File, error) {
	f, err := fs.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w: %w", name, ErrNoCheckpoint, err)
	}
	if err != nil {
		return nil, err
	}
	var file *File
	st, err := f.Stat()
	if err == nil {
		file, err = newFile(f, st.Size(), name)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
	}
	file.f = f
	return file, nil
}

func newFile(f io.ReaderAt, size int64, name string) (*File, error) {
	if size < headMinBytes+footBytes {
		return nil, fmt.Errorf("%w: %d bytes are too short for a checkpoint", ErrCorrupt, size)
	}
	start := make([]byte, headFixed)
	if err := vfs.ReadFullAt(f, start, 0); err != nil {
		return nil, err
	}
	n, err := headerLength(start)
	if err != nil {
		return nil, err
	}
	if int64(n) > size-footBytes {
		return nil, fmt.Errorf("%w: header length %d at byte 12, the file has %d", ErrCorrupt, n, size)
	}
	head := make([]byte, n)
	if err := vfs.ReadFullAt(f, head, 0); err != nil {
		return nil, err
	}
	ck, comp, err := decodeHeader(head)
	if err != nil {
		return nil, err
	}
	end := make([]byte, footBytes)
	if err := vfs.ReadFullAt(f, end, size-footBytes); err != nil {
		return nil, err
	}
	foot, err := decodeFooter(end, binary.BigEndian.Uint32(head[n-4:]), size-footBytes-int64(n))
	if err != nil {
		return nil, fmt.Errorf("footer at byte %d: %w", size-footBytes, err)
	}
	return &File{
		Checkpoint: ck, Compression: comp, RawBytes: foot.raw, FileBytes: size,
		bytes: f, name: name, headBytes: int64(n), foot: foot,
	}, nil
}

// Handle returns the open file itself. It lives until Close.
func (f *File) Handle() vfs.File { return f.f }

// content returns all bytes of the file.
func (f *File) content() io.Reader { return io.NewSectionReader(f.bytes, 0, f.FileBytes) }

// Close closes the file.
func (f *File) Close() error { return f.f.Close() }

// ReadBlob returns the whole blob, decompressed and checked. It allocates in proportion to the decoded bytes, not by
// the declared length alone.
func (f *File) ReadBlob() ([]byte, error) {
	first := min(f.foot.raw, 64*f.foot.stored+writeBlock)
	b := make([]byte, 0, first)
	err := f.decode(func(p []byte) {
		if need := len(b) + len(p); need > cap(b) {
			b = slices.Grow(b, int(min(f.foot.raw, 2*int64(need)))-len(b))
		}
		b = append(b, p...)
	})
	if err != nil {
		return nil, err
	}
	return b, nil
}

// Verify decodes the blob and checks its length and checksum.
func (f *File) Verify() error { return f.decode(func([]byte) {}) }

// decode passes the raw blob to emit, in blocks, and checks it at the end.
func (f *File) decode(emit func([]byte)) error {
	in := io.NewSectionReader(f.bytes, f.headBytes, f.foot.stored)
	dec, err := newDecompressor(in, f.Compression)
	if err != nil {
		return f.blobError(0, err)
	}
	defer func() { _ = dec.Close() }() // frees memory only
	buf := make([]byte, min(f.foot.raw, writeBlock)+1)
	var n int64
	var sum uint32
	for {
		k, err := dec.Read(buf)
		if n+int64(k) > f.foot.raw {
			return f.blobError(n, fmt.Errorf("more than the declared %d raw bytes", f.foot.raw))
		}
		sum = crc.Update(sum, buf[:k])
		n += int64(k)
		emit(buf[:k])
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return f.blobError(n, err)
		}
	}
	if n != f.foot.raw {
		return f.blobError(n, fmt.Errorf("declared raw length is %d", f.foot.raw))
	}
	if sum != f.foot.crc {
		return f.blobError(n, fmt.Errorf("blob CRC %08x, computed %08x", f.foot.crc, sum))
	}
	return nil
}

func (f *File) blobError(raw int64, err error) error {
	return fmt.Errorf("%s: %w: blob in bytes %d to %d, after %d raw bytes: %w",
		f.name, ErrCorrupt, f.headBytes, f.headBytes+f.foot.stored, raw, err)
}

func newDecompressor(r io.Reader, comp Compression) (io.ReadCloser, error) {
	switch comp {
	case None:
		return io.NopCloser(r), nil
	case Gzip:
		return gzip.NewReader(r)
	case Zstd:
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderMaxWindow(8<<20), zstd.WithDecoderLowmem(true))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	default:
		return nil, fmt.Errorf("unknown %s", comp)
	}
}

// State is a checkpoint with its blob.
type State struct {
	Checkpoint
	Blob []byte
	// Corruption is why the state is from the copy, or nil.
	Corruption error
}

// Load reads dir's checkpoint, or its copy if it is corrupt or missing. It returns ErrNoCheckpoint if there is neither.
func Load(fs vfs.FS, dir string) (State, error) {
	s, err := readFile(fs, path.Join(dir, FileName))
	if !needsCopy(err) {
		return s, err
	}

	// If the header is intact, ReadHeader returns it. So an earlier copy must not be used then.
	copied, copyErr := readFile(fs, path.Join(dir, CopyName))
	if copyErr != nil || (s.Group != 0 && s.Point.Index != copied.Point.Index) {
		return State{}, err
	}
	copied.Corruption = err
	return copied, nil
}

// readFile returns the header also with an error, if only the blob is corrupt.
func readFile(fs vfs.FS, name string) (State, error) {
	f, err := OpenFile(fs, name)
	if err != nil {
		return State{}, err
	}
	blob, err := f.ReadBlob()
	return State{Checkpoint: f.Checkpoint, Blob: blob}, errors.Join(err, f.Close())
}

// Read is Load for callers that do not repair the file.
func Read(fs vfs.FS, dir string) (Checkpoint, []byte, error) {
	s, err := Load(fs, dir)
	return s.Checkpoint, s.Blob, err
}

// ReadHeader is Read without the blob.
func ReadHeader(fs vfs.FS, dir string) (Checkpoint, error) {
	f, err := Open(fs, dir)
	if needsCopy(err) {
		if copied, copyErr := OpenFile(fs, path.Join(dir, CopyName)); copyErr == nil {
			f, err = copied, nil
		}
	}
	if err != nil {
		return Checkpoint{}, err
	}
	return f.Checkpoint, f.Close()
}

// HeaderOf is ReadHeader for the bytes of a checkpoint file.
func HeaderOf(file []byte) (Checkpoint, error) {
	n, err := headerLength(file)
	if err != nil {
		return Checkpoint{}, err
	}
	ck, _, err := decodeHeader(file[:min(n, len(file))])
	return ck, err
}

// Decode is Read for the bytes of a checkpoint file.
func Decode(file []byte) (Checkpoint, []byte, error) {
	f, err := newFile(bytes.NewReader(file), int64(len(file)), FileName)
	if err != nil {
		return Checkpoint{}, nil, fmt.Errorf("%s: %w", FileName, err)
	}
	blob, err := f.ReadBlob()
	if err != nil {
		return Checkpoint{}, nil, err
	}
	return f.Checkpoint, blob, nil
}
