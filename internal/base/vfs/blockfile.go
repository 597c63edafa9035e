package vfs

import (
	"errors"
	"sync"
)

// BlockFile is an existing file that gets whole blocks, while other handles write other blocks of it.
type BlockFile struct {
	File
	// direct takes large writes past the page cache; nil: all go through it.
	direct *Direct
}

const (
	// leastDirect is the smallest write that bypasses the page cache. Each such write waits for the device, but the
	// sync sends all cached ones together.
	leastDirect = 48 << 10
	// directStep is the largest one.
	directStep = 1 << 20
)

// directBuffers have directStep bytes at an address that direct writes accept.
var directBuffers = sync.Pool{New: func() any { return (*[directStep]byte)(Blocks(directStep)[:directStep]) }}

// OpenBlockFile opens a file that exists. Unless cached is set, writes bypass the page cache where that is safe.
func OpenBlockFile(fs FS, name string, cached bool) (*BlockFile, error) {
	if _, err := fs.Stat(name); err != nil {
		return nil, err
	}
	f, err := fs.OpenReadWrite(name)
	if err != nil {
		return nil, err
	}
	b := &BlockFile{File: f}
	if !cached && fs == Default && ordersWrites(f) {
		b.direct = OpenDirect(fs, name)
	}
	return b, nil
}

// WriteBlocks writes b at off. Both are multiples of BlockBytes. The bytes are durable after SyncData.
func (f *BlockFile) WriteBlocks(b []byte, off int64) error {
	if f.direct != nil && len(b) >= leastDirect {
		if err := f.writeDirect(b, off); !errors.Is(err, ErrNotDirect) {
			return err
		}
	}
	_, err := f.WriteAt(b, off)
	return err
}

func (f *BlockFile) writeDirect(b []byte, off int64) error {
	buf := directBuffers.Get().(*[directStep]byte)
	defer directBuffers.Put(buf)
	for len(b) > 0 {
		n := copy(buf[:], b)
		if _, err := f.direct.WriteAt(buf[:n], off); err != nil {
			return err
		}
		b, off = b[n:], off+int64(n)
	}
	return nil
}

// Close closes the file.
func (f *BlockFile) Close() error {
	err := f.File.Close()
	if f.direct != nil {
		err = errors.Join(err, f.direct.Close())
	}
	return err
}
