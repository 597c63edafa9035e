// Package repair fetches the records that a replica lacks: intact copies of corrupt batches (correctness rule 34), and
// the segments that its snapshot has omitted (backfill.go). It also reads the copies in replicas that no longer run
// (replay.go), and has lost outputs of compaction written again (rebuild.go). Its witnesses drop the records that the
// others have (witness.go).
//
// All replicas of a partition and its backups have the same bytes at the same place of the same file. So a repair asks
// for bytes by file and position: first the other nodes, then the object store. They answer without a check, also if
// they are corrupt themselves, because their corruption may lie in other batches. A backup may have another history, so
// the replicas compare it with their files first (confirm.go).
//
// Package raftgroup decides when a repair runs, and who leads meanwhile. Package segment checks the copies and writes
// them.
package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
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

	FS vfs.FS
	// ReplicasDir and ReplayDir lie in the data directory. The Service owns the second one.
	ReplicasDir, ReplayDir string
	Raftlog                *raftlog.Log
	// FormerLogs returns the directories of the raftlogs of the node's earlier identities, and whose they are.
	FormerLogs func() (map[string]ident.DirectoryID, error)
	// KeyBytes is the memory that compaction has for keys.
	KeyBytes int64
	// SealForWitness seals the active segment of a partition that this node leads, if it is too large for a witness.
	SealForWitness func(ident.RaftGroupID)
	// HasLoss is losses.Notes.Concerns. The witness of a group with a noted loss keeps its records.
	HasLoss      func(group string) bool
	SurveyLosses losses.Survey
}

// maxRepairs is how many replicas of a node are repaired at a time. A failing disk may corrupt thousands.
const maxRepairs = 4

// Service repairs the replicas of one node, and gives bytes to the repairs of other nodes.
type Service struct {
	opt   Options
	slots chan struct{}

	entries   sentEntries
	backfills backfills
	// working has the ids of the replicas that backfill or drop files.
	working sync.Map
	// storeRestsUntil is the time before which no backfill reads from the object store, in Unix nanoseconds.
	storeRestsUntil atomic.Int64

	former formerReplicas
	// rebuilding has a token while a file is rebuilt. failedRebuilds has a failedRebuild by the id of its replica.
	rebuilding     chan struct{}
	failedRebuilds sync.Map
}

// New returns a Service.
func New(opt Options) *Service {
	return &Service{
		opt: opt, slots: make(chan struct{}, maxRepairs), rebuilding: make(chan struct{}, 1),
		backfills: backfills{
			feed: opt.Metadata.Follow(), joining: map[ident.RaftGroupID]bool{}, all: map[ident.RaftGroupID]*backfill{},
		},
		former: formerReplicas{
			logs: map[string]*raftlog.Log{}, ended: map[ident.ReplicaID]*former{}, stored: map[*former]time.Time{},
		},
	}
}

// AddMethods adds the methods that the Service answers.
func (s *Service) AddMethods(m peers.Methods) {
	methodRead.Handle(m, s.serveRead)
	methodEntry.Handle(m, s.serveEntry)
	methodIndex.Handle(m, s.serveIndex)
	methodMayHave.Handle(m, s.serveMayHave)
	methodState.Handle(m, s.serveState)
	methodSecure.Handle(m, s.serveSecure)
	methodSuspect.Handle(m, s.serveSuspect)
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
		Room: func(bytes int64) error { return s.checkRoom(s.opt.ReplicasDir, bytes) },
	})
	if err != nil || len(done.Unreadable) == 0 {
		return done.Batches, err
	}

	err = fmt.Errorf("%w of %s", replicastate.ErrNoIntactCopy, offsetsText(done.Unreadable))
	if silent := from.failures(); len(silent) > 0 {
		err = fmt.Errorf("%w (%w %s)", err, replicastate.ErrSilentSource, strings.Join(silent, ", "))
	}
	if from.mayHave != "" {
		err = fmt.Errorf("%w (%w %s)", err, replicastate.ErrPossibleCopy, from.mayHave)
	}
	if from.isGone {
		err = raftgroup.GoneError{Err: err}
	}
	return done.Batches, err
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
