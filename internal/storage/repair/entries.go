package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// This file fetches the entries that a Raft log has lost. It needs neither a leader nor the metadata (rule X4).

// entryRequest asks for up to fetch.WindowBytes of an entry's payload.
type entryRequest struct {
	Group ident.RaftGroupID `json:"group"`
	Index ident.Index       `json:"index"`
	Term  ident.Term        `json:"term"`
	At    int               `json:"at"`
}

type entryPiece struct {
	Found bool `json:"found"`
	// Trimmed: a checkpoint of the node has replaced the entry.
	Trimmed bool   `json:"trimmed"`
	Type    uint8  `json:"type"`
	Data    []byte `json:"data"`
	// Sum is the CRC-32C of the whole payload.
	Sum uint32 `json:"sum"`
}

var methodEntry = peers.Method[entryRequest, entryPiece]{Name: "repair.entry", Timeout: 10 * time.Second}

func (s *Service) serveEntry(_ context.Context, req entryRequest) (entryPiece, error) {
	return s.entries.piece(req, s.opt.Host.ReadEntry)
}

const (
	// keptEntry is the time for which an entry stays in memory after the request for one of its pieces.
	keptEntry = 10 * time.Second
	// maxSentEntries bounds that memory.
	maxSentEntries = 2 * fetch.RepairsAtOnce
)

// sentEntries has the entries of which other nodes are fetching pieces, so that each is read and summed once. An index
// and a term always stand for the same bytes.
type sentEntries struct {
	mu sync.Mutex
	// all has at most maxSentEntries, the least recently used first.
	all []*sentEntry
}

type sentEntry struct {
	// key is a request for its first piece.
	key entryRequest
	raftlog.Entry
	sum    uint32
	expiry *time.Timer
}

// piece answers a request. read is raftgroup.Host.ReadEntry.
func (c *sentEntries) piece(
	req entryRequest, read func(ident.RaftGroupID, ident.Index, ident.Term) (raftlog.Entry, error),
) (entryPiece, error) {
	key := entryRequest{Group: req.Group, Index: req.Index, Term: req.Term}
	e := c.take(func(e *sentEntry) bool { return e.key == key })
	if e == nil {
		whole, err := read(req.Group, req.Index, req.Term)
		switch {
		case errors.Is(err, raftlog.ErrCompacted):
			return entryPiece{Trimmed: true}, nil
		case errors.Is(err, raftlog.ErrUnavailable) || errors.Is(err, raftlog.ErrCorrupt):
			return entryPiece{}, nil
		case err != nil:
			return entryPiece{}, err
		}
		e = &sentEntry{key: key, Entry: whole, sum: crc.Sum(whole.Data)}
	}
	if req.At < 0 || req.At > len(e.Data) {
		return entryPiece{}, fmt.Errorf("a read at byte %d of %d", req.At, len(e.Data))
	}

	piece := e.Data[req.At:min(req.At+fetch.WindowBytes, len(e.Data))]
	if len(piece) == fetch.WindowBytes { // another request follows
		c.keep(e)
	}
	return entryPiece{Found: true, Type: e.Type, Data: piece, Sum: e.sum}, nil
}

// take removes the first entry that matches, and returns it or nil.
func (c *sentEntries) take(matches func(*sentEntry) bool) *sentEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := slices.IndexFunc(c.all, matches); k >= 0 {
		return c.removeAt(k)
	}
	return nil
}

func (c *sentEntries) removeAt(k int) *sentEntry {
	e := c.all[k]
	e.expiry.Stop()
	c.all = slices.Delete(c.all, k, k+1)
	return e
}

func (c *sentEntries) keep(e *sentEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.all) == maxSentEntries {
		c.removeAt(0)
	}
	e.expiry = time.AfterFunc(keptEntry, func() { c.take(func(other *sentEntry) bool { return other == e }) })
	c.all = append(c.all, e)
}

// FetchEntry is a raftgroup.FetchEntryFunc. It has no throttle, because a partition may wait for it.
func (s *Service) FetchEntry(
	ctx context.Context, r *raftgroup.Replica, index ident.Index, term ident.Term,
) (raftlog.Entry, error) {
	var silent []string
	var needsSnapshot error
	for _, node := range s.replicaNodes(r) {
		switch e, err := s.askForEntry(ctx, node, entryRequest{Group: r.Group(), Index: index, Term: term}); {
		case err == nil:
			return e, nil
		case errors.Is(err, raftlog.ErrCompacted):
			needsSnapshot = fmt.Errorf("node %d can send entry %d only in a snapshot: %w", node, index, err)
		case !errors.Is(err, raftlog.ErrUnavailable):
			silent = append(silent, fmt.Sprintf("node %d", node))
		}
	}
	if needsSnapshot != nil {
		if e, ok := s.refill(ctx, r, index); ok && e.Term == term {
			return e, nil
		}
		return raftlog.Entry{}, needsSnapshot
	}

	err := fmt.Errorf("%w of entry %d", replicastate.ErrNoIntactCopy, index)
	if len(silent) > 0 {
		err = fmt.Errorf("%w (%w %s)", err, replicastate.ErrSilentSource, strings.Join(silent, ", "))
	}
	return raftlog.Entry{}, err
}

// refill returns an entry that was written once, with its blocks from the segment of another replica or of a backup.
func (s *Service) refill(ctx context.Context, r *raftgroup.Replica, index ident.Index) (raftlog.Entry, bool) {
	if v := s.opt.Raftlog.Replica(r.ID()); v != nil && len(v.Places(index, index+1)) > 0 {
		job := s.beginRepair(r)
		defer job.End()
		for from := range batchCopies(ctx, job) {
			if e, err := v.EntryFrom(index, raftlog.BlockSource(from)); err == nil {
				return e, true
			}
		}
	}
	return raftlog.Entry{}, false
}

func (s *Service) askForEntry(ctx context.Context, node ident.NodeID, req entryRequest) (raftlog.Entry, error) {
	e := raftlog.Entry{Index: req.Index, Term: req.Term}
	for ; req.At <= raftgroup.MaxEntry; req.At = len(e.Data) {
		piece, err := methodEntry.Ask(ctx, s.opt.Self, node, req)
		switch {
		case err != nil:
			return e, err
		case piece.Trimmed:
			return e, raftlog.ErrCompacted
		case !piece.Found:
			return e, raftlog.ErrUnavailable
		}

		e.Type, e.Data = piece.Type, append(e.Data, piece.Data...)
		if len(piece.Data) < fetch.WindowBytes {
			if crc.Sum(e.Data) != piece.Sum {
				break
			}
			return e, nil
		}
	}
	return e, errors.New("the entry has a wrong checksum or size")
}
