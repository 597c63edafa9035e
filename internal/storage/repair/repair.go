// Package repair fetches the records that a replica lacks: intact copies of corrupt batches (correctness rule 34), and
// the segments that its snapshot has omitted (backfill.go). It also reads the copies in replicas that no longer run
// (replay.go), and has lost outputs of compaction written again (rebuild.go). Its witnesses drop the records that the
// others have (witness.go).
//
// Package fetch chooses among the copies, which sources.go names. They answer without a check, also if they are corrupt
// themselves, because their corruption may lie in other batches (serve.go). A backup may have another history, so the
// replicas compare it with their files first (confirm.go).
//
// Package raftgroup decides when a repair runs, and who leads meanwhile. Package segment checks the copies and writes
// them.
package repair

import (
	"context"
	"errors"
	"sync"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// Options of a Service. All are needed.
type Options struct {
	peers.Self
	DirectoryID ident.DirectoryID
	Host        *raftgroup.Host
	// Backups returns backups of a partition, the newest first.
	Backups func(context.Context, ident.RaftGroupID) ([]fetch.ReadFunc, error)
	// Work makes the reads of all repairs give way to clients.
	Work *fairshare.Work
	// Receiver has the fetcher of the node. Backfills leave DiskReserve bytes free.
	Receiver    *snapshot.Receiver
	DiskReserve int64

	FS vfs.FS
	// ReplicasDir and ReplayDir lie in the data directory. The Service owns the second one.
	ReplicasDir, ReplayDir string
	Raftlog                *raftlog.Log
	// FormerLogs returns the directories of the raftlogs of the node's earlier identities, and whose they are.
	FormerLogs func() (map[string]ident.DirectoryID, error)
	// Erasures returns those of a partition, with which a replay rewrites segments again.
	Erasures func(ident.RaftGroupID) partition.Erasures
	// KeyBytes is the memory that compaction has for keys.
	KeyBytes int64
	// SealForWitness seals the active segment of a partition that this node leads, if it is too large for a witness.
	SealForWitness func(ident.RaftGroupID)
	// HasLoss is losses.Notes.Concerns. The witness of a group with a noted loss keeps its records.
	HasLoss      func(group string) bool
	SurveyLosses losses.Survey
}

// Service repairs the replicas of one node, and gives bytes to the repairs of other nodes.
type Service struct {
	opt Options

	entries   sentEntries
	backfills backfills
	// working has the ids of the replicas that backfill or drop files.
	working sync.Map

	former formerReplicas
	// rebuilding has a token while a file is rebuilt. failedRebuilds has a failedRebuild by the id of its replica.
	rebuilding     chan struct{}
	failedRebuilds sync.Map
}

// New returns a Service.
func New(opt Options) *Service {
	return &Service{
		opt: opt, rebuilding: make(chan struct{}, 1),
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
	job := s.beginRepair(r)
	defer job.End()
	if err := job.Admit(ctx, fetch.PriorityVoter, fetch.Large); err != nil {
		return 0, err
	}

	done, err := sm.Repair(ctx, segment.RepairOptions{
		Copies: batchCopies(ctx, job), Limit: s.opt.Work.Wait, OnlyKnown: onlyKnown,
		Room: func(bytes int64) error { return s.checkRoom(s.opt.ReplicasDir, bytes) },
	})
	if err != nil || len(done.Unreadable) == 0 {
		return done.Batches, err
	}
	return done.Batches, explainRepair(job.All(), done.Unreadable)
}
