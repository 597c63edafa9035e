package snaprecv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
)

const (
	// batchesAtOnce is the number of batches that a node stages at a time.
	batchesAtOnce = 2
	// removalsAtOnce is the number of old generations that are removed at a time.
	removalsAtOnce = 2
)

// ErrSenderCorrupt means that a snapshot arrived as it was sent, but the sender's files have changed since they were
// written.
var ErrSenderCorrupt = errors.New("the sender's files are corrupt")

// Options configure a Stager.
type Options struct {
	FS       vfs.FS
	Receiver *snapshot.Receiver
	Caller   snapshot.Source
	Logger   *slog.Logger
	// DiskReserve is how many bytes a transfer leaves free.
	DiskReserve int64
}

// Stager does the work on files for all Installers of a node.
type Stager struct {
	ctx      context.Context
	opt      Options
	removals *sched.Background // of old generations
	batches  chan struct{}     // has a token for each batch that is being staged
}

// NewStager returns a stager whose transfers end with ctx.
func NewStager(ctx context.Context, opt Options) *Stager {
	return &Stager{
		ctx: ctx, opt: opt, removals: sched.NewBackground(removalsAtOnce), batches: make(chan struct{}, batchesAtOnce),
	}
}

// Close waits for the removals of old generations.
func (s *Stager) Close() { s.removals.Close() }

// Files is what goroutines other than the raft worker need of a replica.
type Files interface {
	// AwaitLogs returns when no block is on its way to a file that a transfer may link (rule O13).
	AwaitLogs(ctx context.Context) error
	// Donors returns the generations of the group's other replicas on this disk.
	Donors() []string
	// Planner returns nil if the files of an offered snapshot must come by their hashes.
	Planner(ctx context.Context, offer snapshot.Offer) (snapshot.PlanFunc, error)
	// Verify reads a staged state. Its error wraps etcdraft.ErrCorrupt if the data has changed since it was written.
	Verify(ctx context.Context, staged *snapshot.Staged, blob []byte) error
	// Dying reports whether the replica has failed or stops. Its generations stay then.
	Dying() bool
}

// Target describes the replica that gets snapshots. It does not change, so any goroutine may use it.
type Target struct {
	Group ident.RaftGroupID
	// Name, Topic and Partition are for Logger.
	Name, Topic string
	Partition   int32
	Logger      *slog.Logger

	Dir   *checkpoint.ReplicaDir
	Files Files
	// Tasks counts the goroutines that work for the replica. It must not end before them.
	Tasks *sync.WaitGroup
}

// Snapshot is a staged snapshot, and then the replica's state.
type Snapshot struct {
	Index      ident.Index
	Term       ident.Term
	Membership *etcdraft.Membership
	Generation uint64
	Dir        string
	Blob       []byte
	// Inline has the bytes of its checkpoint if no file has them. Generation is then the live one.
	Inline []byte
	// Bytes is the size of its data files. Received and Reused are its bytes by origin.
	Bytes, Received, Reused int64
	// StartedAt is when the offer arrived, StagedAt when the snapshot was complete.
	StartedAt, StagedAt time.Time

	target *Target
	// sources lists where the received bytes came from.
	sources  []fetch.SourceBytes
	logLevel slog.Level
	// uncache is due after the switch, which reads the newest segment again.
	uncache func()
	// outdated is that of snapshot.Staged.
	outdated func() bool
}

// IsInline reports whether the install record must contain the snapshot.
func (s *Snapshot) IsInline() bool { return s.Inline != nil }

// LogStep logs a step of the install. The replica's name follows the text.
func (s *Snapshot) LogStep(text string, more ...any) {
	t, ctx := s.target, context.Background()
	if !t.Logger.Enabled(ctx, s.logLevel) {
		return
	}

	facts := append([]any{
		"topic", t.Topic, "partition", t.Partition, "index", s.Index, "term", s.Term,
		"bytes", s.Received, "reused", s.Reused,
	}, more...)
	if s.IsInline() {
		facts = append(facts, "inline", 1)
	}
	t.Logger.Log(ctx, s.logLevel, text+t.Name, append(facts, "took", time.Since(s.StartedAt))...)
}

// formatSources lists the sources and the bytes that each sent: "node 2: 1048576, node 1: 300".
func formatSources(from []fetch.SourceBytes) string {
	parts := make([]string, 0, len(from))
	for _, s := range from {
		parts = append(parts, fmt.Sprintf("%s: %d", s.Source, s.Bytes))
	}
	return strings.Join(parts, ", ")
}

// fetch builds the generation after live from an offered snapshot. It returns when the snapshot is complete, durable
// and verified.
func (s *Stager) fetch(
	ctx context.Context, t *Target, offer snapshot.Offer, live uint64, p fetch.Priority,
) (*Snapshot, error) {
	started := time.Now()
	if err := t.Dir.AnchorName(); err != nil {
		return nil, err
	}
	if err := t.Files.AwaitLogs(ctx); err != nil {
		return nil, err
	}

	plan, err := t.Files.Planner(ctx, offer)
	if err != nil {
		return nil, err
	}
	staged, err := s.opt.Receiver.Fetch(ctx, offer, snapshot.FetchOptions{
		Base: t.Dir.Path(), Live: live, Next: live + 1, Donors: t.Files.Donors(), Reserve: s.opt.DiskReserve,
		Priority: p, Plan: plan,
	}, s.opt.Caller)
	if err != nil {
		return nil, err
	}

	// The check may take long. Meanwhile the pin must keep the leader's log behind the snapshot.
	stop := s.opt.Receiver.KeepPin(ctx, offer, s.opt.Caller)
	defer stop()
	snap, err := s.verifyStaged(ctx, t, staged)
	if err != nil {
		return nil, staged.Failed(err)
	}
	snap.StartedAt = started
	return snap, nil
}

// verifyStaged reads a staged snapshot, and the files that are not checked yet. On a slow disk that takes long; ctx
// ends it.
func (s *Stager) verifyStaged(ctx context.Context, t *Target, staged *snapshot.Staged) (*Snapshot, error) {
	var (
		ck   checkpoint.Checkpoint
		blob []byte
		err  error
	)
	if staged.Inline != nil {
		ck, blob, err = checkpoint.Decode(staged.Inline)
	} else {
		ck, blob, err = checkpoint.Read(s.opt.FS, staged.Dir)
	}
	if errors.Is(err, checkpoint.ErrCorrupt) {
		return nil, fmt.Errorf("%w: %w", ErrSenderCorrupt, err)
	}
	if err != nil {
		return nil, err
	}
	if ck.Group != t.Group {
		return nil, fmt.Errorf("%w: snapshot of group %d for group %d", etcdraft.ErrCorrupt, ck.Group, t.Group)
	}

	// Hashes only prove that the files equal the sender's.
	if !staged.Planned {
		err = t.Files.Verify(ctx, staged, blob)
	}
	if errors.Is(err, etcdraft.ErrCorrupt) {
		return nil, fmt.Errorf("%w: %w", ErrSenderCorrupt, err)
	}
	if err != nil {
		return nil, err
	}

	membership, err := etcdraft.MembershipAt(ck)
	if err != nil {
		return nil, err
	}
	snap := &Snapshot{
		Index: ck.Point.Index, Term: ck.Point.Term, Membership: membership,
		Generation: staged.Generation, Dir: staged.Dir, Blob: blob, Inline: staged.Inline,
		Received: staged.BytesReceived, Reused: staged.BytesReused, sources: staged.From,
		uncache: func() { staged.Uncache(s.opt.FS) }, outdated: staged.Outdated,
	}
	for _, f := range ck.Files {
		snap.Bytes += f.Size
	}
	return snap, nil
}

// finish copies the checkpoint of an installed snapshot, and removes the older generations, in the background.
func (s *Stager) finish(t *Target, snap *Snapshot) {
	if snap.IsInline() {
		return
	}
	s.removals.Run(1, func() {
		snap.uncache()
		t.Dir.Exclusively(func() {
			if t.Files.Dying() {
				return
			}
			if err := checkpoint.WriteCopy(s.opt.FS, snap.Dir); err != nil {
				t.Logger.Debug("the checkpoint has no copy until the next scrub", "err", err)
			}
			err := checkpoint.RemoveOlder(s.opt.FS, t.Dir.Path(), snap.Generation)
			if err != nil && s.ctx.Err() == nil {
				t.Logger.Warn("old generation not removed", "err", err) // the next start removes it
			}
		})
	})
}
