package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

// A Stream brings one file, for a backfill or a Plan. It needs no pin and no hashes: any replica that has applied the
// bytes may send them, and the reader checks them. It shares the rates, the throttles and the counters of snapshots.

// appliedReads limits the replies to MethodApplied in memory.
const appliedReads = 16

// AppliedFunc reads bytes of a data file that this node's replica of a group has applied. It may return fewer than
// len(p), and returns none if the replica does not have them.
type AppliedFunc func(group ident.RaftGroupID, name string, p []byte, off int64) (int, error)

// SetApplied makes the Server answer MethodApplied.
func (s *Server) SetApplied(read AppliedFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readApplied = read
}

// ReadApplied is the AppliedFunc of SetApplied.
func (s *Server) ReadApplied(group ident.RaftGroupID, name string, p []byte, off int64) (int, error) {
	if read := s.appliedFunc(); read != nil {
		return read(group, name, p, off)
	}
	return 0, nil
}

func (s *Server) appliedFunc() AppliedFunc {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readApplied
}

// appliedReply sends a range of a file. Unlike namedReply it never sends bytes behind the applied ones: the raftlog
// may have put a valid batch there that is never committed.
func (s *Server) appliedReply(ctx context.Context, r request) []byte {
	read := s.appliedFunc()
	if read == nil || r.length == 0 {
		return textReply(statusError, "this node sends no such range")
	}

	// The wait comes first, so that a throttled group takes no buffer from the others.
	group := ident.RaftGroupID(r.pin)
	n := s.throttleFile(ctx, s.opt.Work, group, r.offset, r.length)
	if n < 0 || !takeToken(ctx, s.applied) {
		return waitReply(s.worked.Load())
	}
	defer func() { <-s.applied }()

	b := chunkReplies.Get().(*chunkReplyBuf)
	n, err := read(group, r.name, b[1:1+n], r.offset)
	if n > 0 {
		b[0] = byte(statusOK)
		s.creditApplied(group, n)
		return b[:1+n]
	}

	chunkReplies.Put(b)
	if err != nil {
		return textReply(statusError, fmt.Sprintf("file %s: %s", r.name, err))
	}
	return textReply(statusGone, fmt.Sprintf("byte %d of file %s is not here", r.offset, r.name))
}

// creditApplied counts applied bytes that were sent, also for the pin that a Plan has opened to show its transfer.
func (s *Server) creditApplied(group ident.RaftGroupID, n int) {
	s.bytesSent.Add(int64(n))
	s.worked.Add(1)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pins {
		if p.Group == group && p.opened && (p.streams || p.started.IsZero()) {
			if !p.streams {
				p.streams, p.started = true, time.Now()
			}
			s.creditLocked(p, n)
			return
		}
	}
}

// ReadFunc reads bytes of a data file from a copy outside the cluster. It may return fewer than len(p), and returns
// none if the copy does not have them. Several goroutines call it.
type ReadFunc = func(ctx context.Context, name string, p []byte, off int64) (int, error)

// StreamOptions name the bytes of a Stream, and their source.
type StreamOptions struct {
	Group ident.RaftGroupID
	// The bytes are those of the file Name from From up to its Size.
	Name       string
	From, Size int64
	// Node sends them. If Backup is set, it reads them instead.
	Node   ident.NodeID
	Backup ReadFunc
	// isLocal: Backup reads this node's disk.
	isLocal bool
	// The bytes must fit on the disk of Base, and leave Reserve bytes free.
	Base    string
	Reserve int64
}

// The names in SourceBytes of the sources that are no nodes.
const (
	backupSource = "object store"
	localSource  = "a former replica"
)

// Stream reads a file from one source, a few chunks ahead. It does not check the bytes.
type Stream struct {
	t      *fetch
	file   ManifestFile
	backup ReadFunc
	// backupName is its name in SourceBytes.
	backupName string
	// asked is the end of the bytes that are in pieces or were read.
	asked  int64
	pieces []*piece
	wg     sync.WaitGroup
}

// piece is a chunk of a Stream. data and err are set when done is closed.
type piece struct {
	buf, reply *replyBuf
	done       chan struct{}
	data       []byte
	err        error
	// read is the number of bytes that the reader has taken.
	read int64
}

// OpenStream begins to fetch. It fails with ErrNoSpace if the bytes do not fit. Reads fail with ErrNoFile if the source
// lacks the next bytes. The caller must close the Stream.
func (r *Receiver) OpenStream(ctx context.Context, o StreamOptions, src Source) (*Stream, error) {
	t := r.newStreamFetch(ctx, o, src)
	if err := r.reserve(t, o.Size-o.From); err != nil {
		t.cancel(nil)
		return nil, err
	}
	return t.stream(o), nil
}

func (r *Receiver) newStreamFetch(ctx context.Context, o StreamOptions, src Source) *fetch {
	offer := Offer{Group: o.Group, Bytes: o.Size, Files: 1, Sources: []OfferSource{{o.Node, uint64(o.Group)}}}
	t := newFetch(ctx, r, offer, FetchOptions{Base: o.Base, Reserve: o.Reserve}, src)
	t.named = MethodApplied
	return t
}

func (t *fetch) stream(o StreamOptions) *Stream {
	if t.whole != nil {
		t.ask.Store(t.whole.ask.Load())
	}
	t.watch()
	s := &Stream{t: t, file: ManifestFile{Name: o.Name, Size: o.Size}, backup: o.Backup, asked: o.From}
	if s.backupName = backupSource; o.isLocal {
		s.backupName = localSource
	}
	s.askAhead()
	return s
}

func (s *Stream) askAhead() {
	for len(s.pieces) < s.t.r.opt.Parallel && s.asked < s.file.Size {
		chunk, from := int(s.asked/ChunkBytes), int(s.asked%ChunkBytes)
		off, n := s.file.Range(chunk)
		s.asked = off + int64(n)

		p := &piece{buf: replyBufs.Get().(*replyBuf), reply: replyBufs.Get().(*replyBuf), done: make(chan struct{})}
		s.pieces = append(s.pieces, p)
		s.wg.Go(func() {
			defer close(p.done)
			p.data, p.err = s.fetch(p, chunk, from)
		})
	}
}

// fetch returns the bytes of a chunk from its byte from on. It may return some of them with an error.
func (s *Stream) fetch(p *piece, chunk, from int) (data []byte, err error) {
	t := s.t
	off, n := s.file.Range(chunk)
	if err := t.throttle(n - from); err != nil {
		return nil, err
	}
	if s.backup != nil {
		return s.readBackup(p.buf[from:n], off+int64(from))
	}

	// Each try continues behind the bytes of the one before.
	data = p.buf[:from]
	err = t.retry(func(source int) error {
		more, err := t.readChunk(source, &s.file, chunk, p.buf[:], p.reply, len(data))
		if len(more) > len(data) {
			data = more
		}
		if errors.Is(err, ErrPinGone) && t.named == MethodApplied {
			return nil // no other try would get further
		}
		return err
	})

	switch {
	case err != nil:
		return data[from:], s.explain(err)
	case len(data) < n:
		return data[from:], ErrNoFile
	}
	return data[from:], nil
}

// explain keeps only the text of the end of a connection. The reader would take it for the end of the file.
func (s *Stream) explain(err error) error {
	err = s.t.explain(err)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("read %s: %s", s.file.Name, err.Error())
	}
	return err
}

func (s *Stream) readBackup(buf []byte, off int64) ([]byte, error) {
	for got := 0; got < len(buf); {
		n, err := s.backup(s.t.ctx, s.file.Name, buf[got:], off+int64(got))
		if n > 0 {
			got += n
			s.t.addReceived(n, s.backupName)
			s.t.progress()
		}
		if err != nil {
			return buf[:got], s.explain(err)
		}
		if n == 0 {
			return buf[:got], ErrNoFile
		}
	}
	return buf, nil
}

// Read implements io.Reader.
func (s *Stream) Read(b []byte) (int, error) {
	for len(s.pieces) > 0 {
		p := s.pieces[0]
		<-p.done
		if len(p.data) > 0 {
			n := copy(b, p.data)
			p.data = p.data[n:]
			p.read += int64(n)
			return n, nil
		}
		if p.err != nil {
			return 0, p.err
		}

		p.release()
		s.pieces = s.pieces[1:]
		s.count(p)
		s.t.progress()
		s.askAhead()
	}
	return 0, io.EOF
}

// Close implements io.Closer.
func (s *Stream) Close() error {
	s.t.cancel(nil)
	s.wg.Wait()
	s.t.watchdog.Stop()
	s.t.r.unreserve(s.t, math.MaxInt64)
	for _, p := range s.pieces {
		p.release()
		s.count(p)
	}
	s.pieces = nil
	if whole := s.t.whole; whole != nil {
		whole.ask.Store(s.t.ask.Load())
	}
	return nil
}

// count notes that the reader has written the bytes of a piece.
func (s *Stream) count(p *piece) {
	t := cmp.Or(s.t.whole, s.t)
	t.r.unreserve(t, p.read)
	t.addPlaced(p.read, false)
}

func (p *piece) release() {
	replyBufs.Put(p.buf)
	replyBufs.Put(p.reply)
}
