package snapshot

import (
	"container/list"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// This file tells a receiver what defines a snapshot. Hashes are computed when they are asked for, so a pin holds none.

const (
	// maxHashes limits the hashes in one reply.
	maxHashes = ChunkBytes / sha256.Size
	// A request ends after hashesAtOnce new hashes, or after hashFor. Those chunks then move while the next are hashed.
	hashesAtOnce = 32
	hashFor      = 500 * time.Millisecond
)

// filesReply lists the files of a pin.
func (s *Server) filesReply(ctx context.Context, r request) []byte {
	p, refusal := s.turnOf(ctx, r.pin, onlyState)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	out := listing{pin: p.ID, index: p.Point.Index}
	for _, f := range p.files {
		out.files = append(out.files, checkpoint.DataFile{Name: f.name, Size: f.size})
	}
	b := out.encode()
	s.credit(p, len(b)-1)
	return b
}

// hashesReply returns the first of the requested hashes.
func (s *Server) hashesReply(ctx context.Context, r request) []byte {
	p, refusal := s.turnOf(ctx, r.pin, anyFile)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	f := p.file(r.name)
	if f == nil {
		return textReply(statusError, fmt.Sprintf("snapshot has no file %q", r.name))
	}
	chunks := chunkCount(f.size)
	if r.length == 0 || r.offset >= int64(chunks) {
		return textReply(statusError,
			fmt.Sprintf("file %s has %d chunks, asked for %d from %d", r.name, chunks, r.length, r.offset))
	}

	s.renew(r.pin) // a reply has few bytes, and may take long
	if !takeToken(ctx, s.hashing) {
		return waitReply(s.worked.Load())
	}
	known, err := s.hashChunks(p, f, int(r.offset))
	<-s.hashing
	switch {
	case errors.Is(err, ErrPinGone):
		return goneReply(r.pin)
	case err != nil:
		return textReply(statusError, fmt.Sprintf("file %s: %s", r.name, err))
	}
	n := min(len(known)/sha256.Size, r.length, maxHashes)
	n = s.throttle(ctx, nil, n*sha256.Size) / sha256.Size
	if n <= 0 {
		return waitReply(s.worked.Load())
	}
	b := append([]byte{byte(statusOK)}, known[:n*sha256.Size]...)
	s.credit(p, len(b)-1)
	return b
}

// hashChunks returns some hashes of a file from a chunk on, at least one. Those of whole chunks are cached by path: in
// one process a path in a generation directory always means the same file, and a data file only grows. The checkpoint
// is replaced by the next one, so its hashes are not cached.
func (s *Server) hashChunks(p *servedPin, f *pinnedFile, from int) (hashes []byte, _ error) {
	s.mu.Lock()
	key := path.Join(p.dir, f.name) + "#" + strconv.Itoa(s.hashEra)
	s.mu.Unlock()
	whole := int(f.size / ChunkBytes)
	cached := s.hashes.get(key, whole)
	if len(cached) > from*sha256.Size {
		return cached[from*sha256.Size:], nil
	}

	buf := fetch.NewBuffer()
	defer buf.Free()
	file, began := ManifestFile{Size: f.size}, time.Now()
	for i := from; i < min(file.Chunks(), from+hashesAtOnce) && (i == from || time.Since(began) < hashFor); i++ {
		off, n := file.Range(i)
		if err := s.read(p, f, buf[:n], off); err != nil {
			return nil, err
		}
		sum := sha256.Sum256(buf[:n])
		hashes = append(hashes, sum[:]...)
		s.worked.Add(1)
	}

	if f.name != checkpoint.FileName && from < whole && len(cached) == from*sha256.Size {
		s.hashes.put(key, slices.Concat(cached, hashes[:min(len(hashes), (whole-from)*sha256.Size)]))
	}
	return hashes, nil
}

// ForgetHashes makes later requests read their files again. Hashes of bytes that a repair has changed must not be
// used, also not those that are being computed now. They leave the cache when it needs their room.
func (s *Server) ForgetHashes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hashEra++
}

// hashCacheBytes limits the cached hashes: 8 MiB are the hashes of 256 GiB.
const hashCacheBytes = 8 << 20

// hashCache has the hashes of whole chunks by path. When it is full, the least recently used file leaves
// first.
type hashCache struct {
	mu    sync.Mutex
	bytes int
	files map[string]*list.Element
	order list.List // of *cachedHashes, most recently used first
}

type cachedHashes struct {
	key    string
	hashes []byte
}

// get returns the cached hashes of the first chunks of a file, at most as many as chunks.
func (c *hashCache) get(key string, chunks int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.files[key]
	if e == nil {
		return nil
	}
	c.order.MoveToFront(e)
	h := e.Value.(*cachedHashes).hashes
	return h[:min(len(h), chunks*sha256.Size)]
}

func (c *hashCache) put(key string, hashes []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files == nil {
		c.files = make(map[string]*list.Element)
	}
	if e := c.files[key]; e != nil {
		c.removeLocked(e)
	}
	c.files[key] = c.order.PushFront(&cachedHashes{key: key, hashes: hashes})
	c.bytes += len(hashes)
	for c.bytes > hashCacheBytes {
		c.removeLocked(c.order.Back())
	}
}

func (c *hashCache) removeLocked(e *list.Element) {
	h := c.order.Remove(e).(*cachedHashes)
	delete(c.files, h.key)
	c.bytes -= len(h.hashes)
}
