package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/segment"
)

// scrubLook is the time between two looks for replicas whose turn has come.
const scrubLook = time.Minute

// scrubStartFiles is the longest time between two checks of the raftlog and of a checkpoint. They are small, and only
// a running node can write them again from its memory.
const scrubStartFiles = 6 * time.Hour

// scrub reads the records of each topic partition on this node once in node.scrub_interval and checks them. So it finds
// corruption in records that no client reads, while other replicas still have them. The engine then repairs the replica.
//
// Each replica has its own time within the interval, which follows from its id. So the work is spread evenly, the
// replicas of a partition are read at different times, and nothing has to be stored. A node that is down at that time
// reads the replica in the next interval.
func (u *Upkeep) scrub(ctx context.Context) {
	every := u.opt.Config.Node.ScrubInterval
	if every == 0 {
		return
	}
	limit := func(ctx context.Context, n int) error {
		u.opt.Corruption.read.Add(float64(n))
		return u.opt.Scrub.Wait(ctx, n)
	}
	look := max(min(scrubLook, every), time.Second)
	last := u.opt.Wall()
	lastForStart, isFirst := last, true
	var failed map[ident.ReplicaID]bool // these do not wait for their next turn
	u.opt.Jobs.Run(ctx, jobs.Job{
		Name: "scrub", Delay: look, Every: look, MaxRetry: 10 * look, Severity: jobs.Minor,
		Failure: "failed to check the records of a replica",
		Do: func(ctx context.Context) (first error) {
			now := u.opt.Wall()
			first = u.scrubForStart(ctx, min(every, scrubStartFiles), lastForStart, now, isFirst)
			if first == nil {
				lastForStart, isFirst = now, false
			}
			again := failed
			failed = map[ident.ReplicaID]bool{}
			for _, p := range u.opt.Partitions.List() {
				if !again[p.Replica] && scrubTurn(p.Replica, every, last) == scrubTurn(p.Replica, every, now) {
					continue
				}
				if err := u.scrubReplica(ctx, p, limit); err != nil {
					failed[p.Replica] = true
					first = cmp.Or(first, err)
				}
			}
			last = now
			return first
		},
	})
}

// scrubForStart checks the files that a start needs, if their turn lies between two times. The first look takes all
// checkpoints, because a power loss or an older release may have left them without a copy.
func (u *Upkeep) scrubForStart(
	ctx context.Context, every time.Duration, last, now time.Time, isFirst bool,
) (first error) {
	isDue := func(id ident.ReplicaID) bool { return scrubTurn(id, every, last) != scrubTurn(id, every, now) }
	if isDue(ident.ReplicaID(u.opt.Node)) {
		first = cmp.Or(u.opt.ScrubIdentity(), u.opt.Raftlog.Scrub(ctx, u.opt.Scrub.Wait))
	} else {
		first = u.opt.Raftlog.CheckNames() // it reads nothing, and until then a crash loses the whole log
	}
	for _, r := range u.opt.Host.Replicas() {
		if isFirst || isDue(r.ID()) {
			first = cmp.Or(first, r.ScrubCheckpoint(ctx, u.opt.Scrub.Wait))
		}
	}
	return first
}

func (u *Upkeep) scrubReplica(ctx context.Context, p replicas.Entry[*partition.Partition], limit segment.Limit) error {
	log, began := u.opt.Log.With("replica", uint64(p.Replica)), time.Now()
	u.opt.Corruption.scrubs(p.Replica)
	err := p.Serves.Scrub(ctx, limit)
	u.opt.Corruption.scrubs(0)
	switch {
	case err == nil:
		log.Debug("checked the records of a replica", "bytes", p.Serves.Size(), "took", time.Since(began))
	case ctx.Err() != nil || errors.Is(err, segment.ErrClosed): // the node ends, or the replica was removed
	case errors.Is(err, raftgroup.ErrCorrupt) || errors.Is(err, segment.ErrUnreadable): // the engine has logged it
	default:
		return fmt.Errorf("replica %d: %w", p.Replica, err)
	}
	return nil
}

// scrubTurn numbers the times at which a replica is read. Multiples of the golden ratio, without the whole part, spread
// replicas with successive ids evenly over the interval.
func scrubTurn(id ident.ReplicaID, every time.Duration, at time.Time) int64 {
	const golden = 0x9E3779B97F4A7C15 // its fraction, times 2^64
	shift, _ := bits.Mul64(uint64(id)*golden, uint64(every))
	return (at.UnixNano() + int64(shift)) / int64(every)
}
