package vfs

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// memBlockBytes is the unit in which unsynced bytes survive a power loss or not.
const memBlockBytes = 4096

// memBlock is part of a file. Only the owner of a block may change it (memBytes.own). A nil block has zeros.
type memBlock [memBlockBytes]byte

var zeros memBlock

// memBytes has the bytes of a file: those that a reader sees, and those that a power loss leaves. Behind the end of the
// file, its last block has zeros.
//
//	now     A  B' C' D      a write to a block that others have copies it first
//	synced  A  B  C         a sync takes over the blocks that changed
type memBytes struct {
	mu      sync.RWMutex
	changed time.Time
	size    int64
	now     []*memBlock
	own     []bool // no other file, clone or synced state has this block of now
	dirty   []bool // this block differs from the synced one
	dirties []int  // the numbers of the dirty blocks

	syncedSize int64
	synced     []*memBlock
}

func (m *memBytes) stat() (size int64, changed time.Time) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.size, m.changed
}

func (m *memBytes) readAt(b []byte, off int64) (n int, err error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if off >= m.size {
		return 0, io.EOF
	}
	if left := m.size - off; int64(len(b)) > left {
		b, err = b[:left], io.EOF
	}
	for n < len(b) {
		at := off + int64(n)
		from := &zeros
		if block := m.now[at/memBlockBytes]; block != nil {
			from = block
		}
		n += copy(b[n:], from[at%memBlockBytes:])
	}
	return n, err
}

func (m *memBytes) writeAt(b []byte, off int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changed = time.Now()
	m.grow(off + int64(len(b)))
	var fresh []memBlock // allocated together
	for len(b) > 0 {
		i, from := int(off/memBlockBytes), int(off%memBlockBytes)
		part := b[:min(len(b), memBlockBytes-from)]
		b, off = b[len(part):], off+int64(len(part))
		if m.now[i] == nil && bytes.Equal(part, zeros[:len(part)]) {
			continue
		}
		m.touch(i)
		if !m.own[i] {
			if len(fresh) == 0 {
				fresh = make([]memBlock, 1+len(b)/memBlockBytes)
			}
			if was := m.now[i]; was != nil && len(part) < memBlockBytes {
				fresh[0] = *was
			}
			m.now[i], m.own[i], fresh = &fresh[0], true, fresh[1:]
		}
		copy(m.now[i][from:], part)
	}
}

// grow makes the file at least size bytes long.
func (m *memBytes) grow(size int64) {
	if size <= m.size {
		return
	}
	first, blocks := int(m.size/memBlockBytes), int((size+memBlockBytes-1)/memBlockBytes)
	if more := blocks - len(m.now); more > 0 {
		m.now = append(m.now, make([]*memBlock, more)...)
		m.own = append(m.own, make([]bool, more)...)
		m.dirty = append(m.dirty, make([]bool, more)...)
	}
	for i := first; i < blocks; i++ {
		m.touch(i)
	}
	m.size = size
}

func (m *memBytes) touch(i int) {
	if !m.dirty[i] {
		m.dirty[i] = true
		m.dirties = append(m.dirties, i)
	}
}

func (m *memBytes) sync() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.synced = append(m.synced, make([]*memBlock, len(m.now)-len(m.synced))...)
	for _, i := range m.dirties {
		m.synced[i], m.own[i], m.dirty[i] = m.now[i], false, false
	}
	m.dirties, m.syncedSize = m.dirties[:0], m.size
}

// afterCrash fills left with the synced bytes and, by chance, some of the other blocks. No write is under way.
func (m *memBytes) afterCrash(cfg CrashCloneCfg, left *memBytes) {
	now, size := slices.Clone(m.synced), m.syncedSize
	slices.Sort(m.dirties) // so that the same random numbers have the same result
	for _, i := range m.dirties {
		if !survives(cfg) {
			continue
		}
		if more := i + 1 - len(now); more > 0 {
			now = append(now, make([]*memBlock, more)...)
		}
		now[i], m.own[i] = m.now[i], false
		size = max(size, min(m.size, int64(i+1)*memBlockBytes))
	}
	left.changed, left.size, left.now = m.changed, size, now
	left.own, left.dirty = make([]bool, len(now)), make([]bool, len(now))
	left.syncedSize, left.synced = size, slices.Clone(now)
}

// writeTo writes the size and the blocks that are not only zeros, with their numbers.
func (m *memBytes) writeTo(w io.Writer) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, _ = fmt.Fprintf(w, " %d\n", m.size)
	for i, b := range m.now {
		if b != nil && *b != zeros {
			_, _ = fmt.Fprintf(w, "%d ", i)
			_, _ = w.Write(b[:])
		}
	}
}
