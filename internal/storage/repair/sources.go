package repair

import (
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

const (
	// pieceBytes is how many bytes of a copy are read at once.
	pieceBytes = 256 << 10
	// readTimeout is the time that a source has for one answer.
	readTimeout = 30 * time.Second
	storeName   = "the object store"
)

// source is another node or a backup, during one repair. After an error it is not asked again.
type source struct {
	name string
	read ReadFunc
	err  error
	// piece has the bytes of file from at on that were read last. It is empty if the copy has none.
	file  string
	at    int64
	piece []byte
}

func (s *source) asCopy(ctx context.Context) segment.Copy {
	return func(file string, p []byte, off int64) error { return s.fill(ctx, file, p, off) }
}

func (s *source) fill(ctx context.Context, file string, p []byte, off int64) error {
	for len(p) > 0 {
		// A copy of a short or absent file is asked once for each piece, and not for each batch.
		if file == s.file && len(s.piece) == 0 && s.err == nil && off >= s.at && off < s.at+pieceBytes {
			return io.EOF
		}
		if file != s.file || off < s.at || off >= s.at+int64(len(s.piece)) {
			if err := s.load(ctx, file, off); err != nil {
				return err
			}
		}
		n := copy(p, s.piece[off-s.at:])
		p = p[n:]
		off += int64(n)
	}
	return nil
}

func (s *source) load(ctx context.Context, file string, off int64) error {
	if s.err != nil {
		return s.err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	buf := slices.Grow(s.piece[:0], pieceBytes)[:pieceBytes]
	n, err := s.read(ctx, file, buf, off)
	s.file = file
	s.at = off
	s.piece = buf[:n]
	s.err = err
	if n == 0 && err == nil {
		return io.EOF
	}
	return err
}

// sources are those of one repair.
type sources struct {
	all []*source
	// backups is nil after they were added to all.
	backups func(context.Context) ([]ReadFunc, error)
	// mayHave names the first node that has not sent some bytes and may have their records, with its reason.
	mayHave string
	// isGone: a node is sure that it lacks some bytes.
	isGone bool
}

// sourcesOf returns the nodes of the other members. The backups follow when these lack a batch.
func (s *Service) sourcesOf(r *raftgroup.Replica) *sources {
	from := &sources{backups: func(ctx context.Context) ([]ReadFunc, error) {
		backups, err := s.opt.Backups(ctx, r.Group())
		for k, read := range backups {
			backups[k] = s.lastResort(r.Group(), read)
		}
		return backups, err
	}}
	for _, node := range s.replicaNodes(r) {
		read := func(ctx context.Context, file string, p []byte, off int64) (int, error) {
			req := readRequest{Group: r.Group(), File: file, At: off}
			b, err := methodRead.Ask(ctx, s.opt.Self, node, req)
			if len(b) == 0 && err == nil && from.mayHave == "" {
				from.mayHave = s.askMayHave(ctx, node, req)
				from.isGone = from.isGone || from.mayHave == ""
			}
			return copy(p, b), err
		}
		from.all = append(from.all, &source{name: fmt.Sprintf("node %d", node), read: read})
	}
	return from
}

// askMayHave returns "" if a node is sure that it lacks the records of a request.
func (s *Service) askMayHave(ctx context.Context, node ident.NodeID, req readRequest) string {
	mayHave, err := methodMayHave.Ask(ctx, s.opt.Self, node, req)
	if err != nil {
		mayHave = err.Error()
	}
	if mayHave == "" {
		return ""
	}
	return fmt.Sprintf("node %d: %s", node, mayHave)
}

func (s *sources) copies(ctx context.Context) iter.Seq[segment.Copy] {
	return func(yield func(segment.Copy) bool) {
		for i := 0; i < len(s.all) || s.addBackups(ctx); i++ {
			if !yield(s.all[i].asCopy(ctx)) {
				return
			}
		}
	}
}

// addBackups reports whether it has added a source.
func (s *sources) addBackups(ctx context.Context) bool {
	if s.backups == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	reads, err := s.backups(ctx)
	s.backups = nil
	if err != nil {
		s.all = append(s.all, &source{name: storeName, err: err})
		return true
	}
	for _, read := range reads {
		s.all = append(s.all, &source{name: storeName, read: read})
	}
	return len(reads) > 0
}

// failures returns the sources that have not answered.
func (s *sources) failures() (names []string) {
	for _, src := range s.all {
		if src.err != nil {
			names = append(names, src.name)
		}
	}
	return slices.Compact(names)
}
