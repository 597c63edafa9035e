// Package repair fetches the records that a replica lacks: intact copies of corrupt batches (correctness rule 34), and
// the segments that its snapshot has omitted (backfill.go).
//
// All replicas of a partition and its backups have the same bytes at the same place of the same file. So a repair asks
// for bytes by file and position: first the other nodes, then the object store. They answer without a check, also if
// they are damaged themselves, because their damage may lie in other batches.
//
// Package raftgroup decides when a repair runs, and who leads meanwhile. Package segment checks the copies and writes
// them.
package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// ReadFunc reads bytes of a segment file of a copy. It may return fewer than len(p), and returns none if the copy does
// not have them. An error means that it is unknown whether the copy has them.
type ReadFunc = snapshot.ReadFunc

// Options of a Service. All are needed.
type Options struct {
	peers.Self
	DirectoryID ident.DirectoryID
	Host        *raftgroup.Host
	// Backups returns backups of a partition, the newest first.
	Backups func(context.Context, ident.RaftGroupID) ([]ReadFunc, error)
	// Work makes the reads of all repairs give way to clients.
	Work *fairshare.Work
	// Receiver fetches the bytes of backfills, which leave DiskReserve bytes free.
	Receiver    *snapshot.Receiver
	DiskReserve int64
}

// maxRepairs is how many replicas of a node are repaired at a time. A failing disk may damage thousands.
const maxRepairs = 4

// Service repairs the replicas of one node, and gives bytes to the repairs of other nodes.
type Service struct {
	opt   Options
	slots chan struct{}

	backfills backfills
	// storeRestsUntil is the time before which no backfill reads from the object store, in Unix nanoseconds.
	storeRestsUntil atomic.Int64
}

// New returns a Service.
func New(opt Options) *Service {
	return &Service{opt: opt, slots: make(chan struct{}, maxRepairs), backfills: backfills{
		feed: opt.Metadata.Follow(), joining: map[ident.RaftGroupID]bool{}, all: map[ident.RaftGroupID]*backfill{},
	}}
}

// readRequest asks for up to pieceBytes of a segment file.
type readRequest struct {
	Group ident.RaftGroupID `json:"group"`
	File  string            `json:"file"`
	At    int64             `json:"at"`
}

var methodRead = peers.Method[readRequest, []byte]{Name: "repair.read", Timeout: 10 * time.Second}

// AddMethods adds the methods that the Service answers.
func (s *Service) AddMethods(m peers.Methods) {
	methodRead.Handle(m, s.serveRead)
	methodIndex.Handle(m, s.serveIndex)
	methodSuspect.Handle(m, s.serveSuspect)
}

func (s *Service) serveRead(_ context.Context, req readRequest) ([]byte, error) {
	if req.At < 0 {
		return nil, fmt.Errorf("a read at byte %d", req.At)
	}
	// After an error, this node would not be asked for other batches, which it may be able to read.
	piece := make([]byte, pieceBytes)
	if n, _ := s.ReadApplied(req.Group, req.File, piece, req.At); n > 0 {
		return piece[:n], nil
	}
	return nil, nil
}

// ReadApplied is a snapshot.AppliedFunc. It also looks at replicas that have stopped and wait for their successors,
// and at the files that a restored disk has brought back.
func (s *Service) ReadApplied(g ident.RaftGroupID, name string, p []byte, off int64) (int, error) {
	current := s.opt.Host.Replica(g)
	if current == nil {
		return 0, nil
	}
	n, err := readReplica(current, name, p, off)
	if n > 0 {
		return n, nil
	}

	for _, r := range s.opt.Host.Replicas() {
		if r.Group() != g || r == current {
			continue
		}
		if n, _ := readReplica(r, name, p, off); n > 0 {
			return n, nil
		}
	}
	if n := current.ReadDonors(name, p, off); n > 0 {
		return n, nil
	}
	return 0, err
}

func readReplica(r *raftgroup.Replica, name string, p []byte, off int64) (int, error) {
	sm, ok := r.StateMachine().(*partition.StateMachine)
	if !ok || r.Status().State.Ended() {
		return r.ReadCheckpointed(name, p, off)
	}

	n, err := sm.ReadFile(name, p, off)
	if n == 0 && segment.IsDamage(err) {
		r.ReportCorruption(err)
	}
	return n, err
}

// Repair is a raftgroup.RepairFunc.
func (s *Service) Repair(ctx context.Context, r *raftgroup.Replica, onlyKnown bool) (int, error) {
	sm, ok := r.StateMachine().(*partition.StateMachine)
	if !ok {
		return 0, errors.New("only the records of topics can be repaired")
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	from := s.sourcesOf(r)
	done, err := sm.Repair(ctx, segment.RepairOptions{
		Copies: from.copies(ctx), Limit: s.opt.Work.Wait, OnlyKnown: onlyKnown,
	})
	if err != nil || len(done.Unreadable) == 0 {
		return done.Batches, err
	}
	offsets := offsetsText(done.Unreadable)
	if silent := from.failures(); len(silent) > 0 {
		offsets += " (no response from " + strings.Join(silent, ", ") + ")"
	}
	return done.Batches, fmt.Errorf("%w of %s", replicastate.ErrNoIntactCopy, offsets)
}

// shownRanges is how many ranges of offsets an error names.
const shownRanges = 5

func offsetsText(all []segment.Offsets) string {
	var parts []string
	for _, o := range all[:min(len(all), shownRanges)] {
		if o.To-o.From == 1 {
			parts = append(parts, fmt.Sprintf("offset %d", o.From))
		} else {
			parts = append(parts, fmt.Sprintf("offsets %d to %d", o.From, o.To-1))
		}
	}
	if len(all) > shownRanges {
		parts = append(parts, fmt.Sprintf("and more up to offset %d", all[len(all)-1].To-1))
	}
	return strings.Join(parts, ", ")
}
