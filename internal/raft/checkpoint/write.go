package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"chronik/internal/base/crc"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// WriteInfo has the sizes of a written checkpoint.
type WriteInfo struct {
	FileBytes   int64 // the whole checkpoint file
	RawBytes    int64 // the blob as it was given
	StoredBytes int64 // the blob as it is stored
}

const (
	writeBlock = 256 << 10
	// startEvery is after how many bytes the kernel must begin to write them to the disk.
	startEvery = 1 << 20
	// syncEvery limits the bytes of one sync. By then the kernel has begun to write all but the last
	// startEvery. A sync of many bytes at once would delay the fdatasync of the raftlog.
	syncEvery = 8 << 20
)

// Write replaces the checkpoint in dir by ck and the blob that writeBlob writes. After a crash there is the
// old checkpoint or the new one. When Write returns, the new one is durable. The caller has synced every byte
// of ck.Files before (Capture.Sync). writeBlob returns the number of bytes that it wrote. The copy of the old
// checkpoint is removed.
func Write(
	fs vfs.FS, dir string, ck Checkpoint, comp Compression, writeBlob func(io.Writer) (int64, error),
) (WriteInfo, error) {
	if err := ck.check(); err != nil {
		return WriteInfo{}, fmt.Errorf("write checkpoint in %s: %w", dir, err)
	}
	name := path.Join(dir, FileName)
	tmp := name + ckptTmpSuffix
	info, err := writeTmp(fs, tmp, &ck, comp, writeBlob)
	if err != nil {
		return WriteInfo{}, errors.Join(fmt.Errorf("write %s: %w", tmp, err), vfs.RemoveIfExists(fs, tmp))
	}
	if err := vfs.RemoveIfExists(fs, path.Join(dir, CopyName)); err != nil {
		return WriteInfo{}, fmt.Errorf("write %s: %w", name, err)
	}
	invariant.Point("snapshot.checkpoint.rename")
	if err := fs.Rename(tmp, name); err != nil {
		return WriteInfo{}, fmt.Errorf("write %s: %w", name, err)
	}
	invariant.Point("snapshot.checkpoint.renamed")
	if err := vfs.SyncDir(fs, dir); err != nil {
		return WriteInfo{}, fmt.Errorf("write %s: sync directory: %w", name, err)
	}
	invariant.Point("snapshot.checkpoint.durable")
	return info, nil
}

func writeTmp(
	fs vfs.FS, tmp string, ck *Checkpoint, comp Compression, writeBlob func(io.Writer) (int64, error),
) (info WriteInfo, err error) {
	invariant.Point("snapshot.checkpoint.create")
	f, err := fs.Create(tmp)
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	invariant.Point("snapshot.checkpoint.created")

	block := blocks.Get().(*[]byte)
	defer blocks.Put(block)
	out := &blockWriter{f: f, buf: (*block)[:0]}
	foot, err := encode(out, ck, comp, writeBlob)
	if err != nil {
		return info, err
	}
	if err := out.flush(); err != nil {
		return info, err
	}
	invariant.Point("snapshot.checkpoint.sync")
	if err := f.Sync(); err != nil {
		return info, err
	}
	invariant.Point("snapshot.checkpoint.synced")
	return WriteInfo{FileBytes: out.n, RawBytes: foot.raw, StoredBytes: foot.stored}, nil
}

// Encode returns the bytes of a checkpoint file without writing it. A snapshot for the object store needs no disk.
func Encode(ck Checkpoint, comp Compression, writeBlob func(io.Writer) (int64, error)) ([]byte, error) {
	if err := ck.check(); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	_, err := encode(&out, &ck, comp, writeBlob)
	return out.Bytes(), err
}

// lengthWriter knows the number of bytes that it has accepted.
type lengthWriter interface {
	io.Writer
	Len() int
}

// encode writes the header, the blob and the footer.
func encode(
	out lengthWriter, ck *Checkpoint, comp Compression, writeBlob func(io.Writer) (int64, error),
) (footer, error) {
	head := appendHeader(nil, ck, comp)
	headCRC := binary.BigEndian.Uint32(head[len(head)-4:])
	if _, err := out.Write(head); err != nil {
		return footer{}, err
	}
	raw, crc, err := compressBlob(out, comp, writeBlob)
	if err != nil {
		return footer{}, err
	}
	foot := footer{stored: int64(out.Len() - len(head)), raw: raw, crc: crc}
	_, err = out.Write(appendFooter(nil, foot, headCRC))
	return foot, err
}

// blocks are used again, because clearing a new one takes longer than encoding a small checkpoint.
var blocks = sync.Pool{New: func() any { b := make([]byte, 0, writeBlock); return &b }}

// encoders are used again, because a new one clears a few MiB, which takes longer than a small blob.
var encoders = sync.Pool{New: func() any {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	invariant.Check(err == nil, "zstd: %v", err) // only by wrong options
	return z
}}

// compressBlob streams the blob through the compressor to out.
func compressBlob(
	out io.Writer, comp Compression, writeBlob func(io.Writer) (int64, error),
) (raw int64, crc uint32, err error) {
	var enc io.WriteCloser
	switch comp {
	case None:
		enc = nopCloser{out}
	case Gzip:
		enc = gzip.NewWriter(out)
	case Zstd:
		z := encoders.Get().(*zstd.Encoder)
		defer encoders.Put(z)
		z.Reset(out)
		enc = z
	default:
		return 0, 0, fmt.Errorf("unknown %s", comp)
	}
	t := &rawWriter{w: enc, pace: pace{began: time.Now()}}
	said, err := writeBlob(t)
	if err = errors.Join(err, enc.Close()); err != nil {
		return 0, 0, fmt.Errorf("blob at byte %d: %w", t.n, err)
	}
	if said != t.n {
		return 0, 0, fmt.Errorf("blob: %d bytes written, %d reported", t.n, said)
	}
	return t.n, t.crc, nil
}

type nopCloser struct{ io.Writer }

func (nopCloser) Close() error { return nil }

// rawWriter counts and checksums the blob before compression.
type rawWriter struct {
	w    io.Writer
	n    int64
	crc  uint32
	pace pace
}

// After each paceEvery bytes of a blob, the writer pauses for as long as they took, at most paceMost. Encoding and
// compressing a million offsets keeps a core busy for half a second. On a loaded machine the apply workers share that
// core, and without the pauses they would wait for the encoder's time slice. So encoding takes twice as long.
const (
	paceEvery = 128 << 10
	paceMost  = 5 * time.Millisecond
)

// pace has the time and position of the writer's last pause.
type pace struct {
	began time.Time
	at    int64
}

func (p *pace) rest(n int64) {
	if n-p.at < paceEvery {
		return
	}
	time.Sleep(min(time.Since(p.began), paceMost))
	p.began, p.at = time.Now(), n
}

func (t *rawWriter) Write(p []byte) (int, error) {
	if t.n+int64(len(p)) > MaxBlobBytes {
		return 0, fmt.Errorf("%w: blob above %d bytes", ErrTooLarge, int64(MaxBlobBytes))
	}
	n, err := t.w.Write(p)
	t.crc = crc.Update(t.crc, p[:n])
	t.n += int64(n)
	t.pace.rest(t.n)
	return n, err
}

// blockWriter collects small writes in blocks of its own, because a vfs.File may change the bytes that it
// gets. It syncs every syncEvery bytes.
type blockWriter struct {
	f      vfs.File
	buf    []byte
	n      int64 // bytes accepted
	begun  int64 // bytes the kernel was asked to write
	synced int64 // bytes accepted at the last sync
}

func (b *blockWriter) Write(p []byte) (int, error) {
	written := 0
	for len(p) > 0 {
		k := min(len(p), cap(b.buf)-len(b.buf))
		b.buf = append(b.buf, p[:k]...)
		p, written, b.n = p[k:], written+k, b.n+int64(k)
		if len(b.buf) == cap(b.buf) {
			if err := b.flush(); err != nil {
				return written, err
			}
		}
	}
	return written, nil
}

func (b *blockWriter) Len() int { return int(b.n) }

func (b *blockWriter) flush() error {
	if _, err := b.f.Write(b.buf); err != nil {
		return err
	}
	b.buf = b.buf[:0]
	if b.n-b.begun >= startEvery {
		vfs.StartWriteBack(b.f, b.begun, b.n-b.begun)
		b.begun = b.n
	}
	if b.n-b.synced < syncEvery {
		return nil
	}
	b.synced = b.n
	return b.f.SyncData()
}
