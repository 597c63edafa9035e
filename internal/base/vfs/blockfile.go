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
	if !cached && isOS(fs) && ordersWrites(f) {
		b.direct = OpenDirect(fs, name)
	}
	return b, nil
}

// WriteBlocks writes parts one after the other, from off on. Their total size and off are multiples of BlockBytes. It
// may change the list. The bytes are durable after SyncData.
func (f *BlockFile) WriteBlocks(parts [][]byte, off int64) error {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	if f.direct != nil && size >= leastDirect {
		if err := f.writeDirect(parts, off); !errors.Is(err, ErrNotDirect) {
			return err
		}
	}
	return WriteVec(f.File, parts, off)
}

func (f *BlockFile) writeDirect(parts [][]byte, off int64) error {
	buf := directBuffers.Get().(*[directStep]byte)
	defer directBuffers.Put(buf)
	n := 0
	for _, p := range parts {
		for len(p) > 0 {
			if n == len(buf) {
				if _, err := f.direct.WriteAt(buf[:], off); err != nil {
					return err
				}
				n, off = 0, off+directStep
			}
			copied := copy(buf[n:], p)
			n, p = n+copied, p[copied:]
		}
	}
	_, err := f.direct.WriteAt(buf[:n], off)
	return err
}

// Close closes the file.
func (f *BlockFile) Close() error {
	err := f.File.Close()
	if f.direct != nil {
		err = errors.Join(err, f.direct.Close())
	}
	return err
}
