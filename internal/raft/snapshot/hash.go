package snapshot

import (
	"container/list"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"strconv"
	"sync"
	"time"

	"chronik/internal/raft/checkpoint"
)

// errNotReady reports that a manifest is still being computed.
var errNotReady = errors.New("manifest not ready")

// pinManifest is the manifest of a pin. It is computed once, file by file. The hashes that are known are
// handed out before the rest. ready is closed when all are known, or err is set.
type pinManifest struct {
	ready chan struct{}
	err   error
	// era ends the keys of its hashes in the cache.
	era int

	mu     sync.Mutex
	hashes [][]byte      // by file: those of its first chunks
	grown  chan struct{} // closed and replaced when hashes have grown
}

// set publishes the hashes of file i that are known, and wakes the requests that wait for them. The array may
// grow after the slice's end later, but the slice does not change.
func (m *pinManifest) set(i int, hashes []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hashes[i] = hashes
	close(m.grown)
	m.grown = make(chan struct{})
}

func (m *pinManifest) get(i int) (hashes []byte, grown <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.hashes[i], m.grown
}

// startManifest returns p's manifest, which may not be complete yet. The first call starts the work. The caller holds
// p.
func (s *Server) startManifest(p *servedPin) (*pinManifest, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.man == nil {
		if s.closed || p.ended {
			return nil, ErrClosed
		}
		p.man = &pinManifest{
			ready: make(chan struct{}), hashes: make([][]byte, len(p.files)), grown: make(chan struct{}),
			era: s.hashEra,
		}
		p.inflight++ // the checkpoint stays open while it is hashed
		s.wg.Add(1)
		go s.computeManifest(p, p.man)
	}
	return p.man, nil
}

func (s *Server) computeManifest(p *servedPin, m *pinManifest) {
	defer s.wg.Done()
	defer s.release(p)
	defer close(m.ready)
	select {
	case s.hashing <- struct{}{}:
		defer func() { <-s.hashing }()
	case <-p.done:
		m.err = ErrPinGone
		return
	}
	buf := make([]byte, ChunkBytes)
	for i := range p.files {
		f := &p.files[i]
		if err := s.hashFile(p, f, buf, func(known []byte) { m.set(i, known) }); err != nil {
			m.err = fmt.Errorf("manifest: file %s: %w", path.Join(p.dir, f.name), err)
			return
		}
	}
}

// hashFile gives known the hashes of f's chunks. The hashes of whole chunks are cached by path: in one process a
// path in a generation directory always means the same file, and a data file only grows. The checkpoint file
// is replaced by the next one, so its hashes are not cached.
func (s *Server) hashFile(p *servedPin, f *pinnedFile, buf []byte, known func([]byte)) error {
	key := path.Join(p.dir, f.name) + "#" + strconv.Itoa(p.man.era)
	n, whole := chunkCount(f.size), int(f.size/ChunkBytes)
	hashes := make([]byte, 0, n*sha256.Size)
	if f.name != checkpoint.FileName {
		hashes = append(hashes, s.hashes.get(key, whole)...)
	}
	cached := len(hashes) / sha256.Size
	mf := ManifestFile{Size: f.size}
	for i := cached; i < n; i++ {
		if (i-cached)%publishEvery == publishEvery-1 {
			known(hashes)
		}
		select {
		case <-p.done:
			return ErrPinGone
		default:
		}
		off, k := mf.Range(i)
		if err := s.read(p, f, buf[:k], off); err != nil {
			return err
		}
		sum := sha256.Sum256(buf[:k])
		hashes = append(hashes, sum[:]...)
		s.worked.Add(1)
	}
	known(hashes)
	if f.name != checkpoint.FileName && whole > cached {
		s.hashes.put(key, hashes[:whole*sha256.Size:whole*sha256.Size])
	}
	return nil
}

const (
	// publishEvery is after how many chunks the known hashes of a file are published.
	publishEvery = 8
	// maxHashes limits the hashes in one reply.
	maxHashes = ChunkBytes / sha256.Size
)

// filesReply lists the files of a pin. The first request for hashes begins to compute them. So a receiver can reserve
// space and start with the first file while the source hashes the next.
func (s *Server) filesReply(ctx context.Context, r request) []byte {
	p, refusal := s.turnOf(ctx, r.pin, onlyState)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	out := openedPin{pin: p.ID, index: p.Point.Index}
	for _, f := range p.files {
		out.files = append(out.files, checkpoint.DataFile{Name: f.name, Size: f.size})
	}
	b := out.encode()
	s.credit(p, len(b)-1)
	return b
}

// hashesReply returns the known hashes of a file. It waits a while for the first one.
func (s *Server) hashesReply(ctx context.Context, r request) []byte {
	p, refusal := s.turnOf(ctx, r.pin, anyFile)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	i, ok := p.byName[r.name]
	if !ok {
		return textReply(statusError, fmt.Sprintf("snapshot has no file %q", r.name))
	}
	chunks := chunkCount(p.files[i].size)
	if r.length == 0 || r.offset >= int64(chunks) {
		return textReply(statusError,
			fmt.Sprintf("file %s has %d chunks, asked for %d from %d", r.name, chunks, r.length, r.offset))
	}
	known, err := s.awaitHashes(ctx, p, i, int(r.offset))
	switch {
	case errors.Is(err, errNotReady):
		s.renew(r.pin)
		return waitReply(s.worked.Load())
	case errors.Is(err, ErrPinGone), errors.Is(err, ErrClosed):
		return goneReply(r.pin)
	case err != nil:
		return textReply(statusError, err.Error())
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

// awaitHashes returns the known hashes of file i from chunk from on, at least one.
func (s *Server) awaitHashes(ctx context.Context, p *servedPin, i, from int) ([]byte, error) {
	m, err := s.startManifest(p)
	if err != nil {
		return nil, err
	}
	timer := time.NewTimer(longPoll)
	defer timer.Stop()
	for {
		known, grown := m.get(i)
		if len(known) > from*sha256.Size {
			return known[from*sha256.Size:], nil
		}
		select {
		case <-grown:
		case <-m.ready:
			if m.err != nil {
				return nil, m.err
			}
		case <-p.done:
			return nil, ErrPinGone
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-timer.C:
			return nil, errNotReady
		}
	}
}

// ForgetHashes makes later manifests read their files again. Hashes of bytes that a repair has changed must not be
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
