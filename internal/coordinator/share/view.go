package share

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
)

// View returns the records of a group in a partition that this node leads, and up to maxLocks of their locks, the
// longest first. stored is the State that the shard has. It counts if no member has loaded it here, or if an operator
// has reset it since. The only error is partition.ErrNotLeader.
func (qs *Queues) View(
	group string, of ident.RaftGroupID, replica Partition, stored *sharestate.State, maxLocks int,
) (v sharestate.View, locks []api.Lock, err error) {
	leads, epoch := replica.Leader()
	if !leads {
		return v, nil, partition.ErrNotLeader
	}
	qs.mu.Lock()
	q := cmp.Or(qs.queues[queueKey{group, of, epoch}], &queue{})
	qs.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	state := q.state
	if state == nil || state.Number() < stored.Number {
		state = sharestate.NewQueue(stored)
	}
	v = state.View(replica.LogStartOffset(), replica.HighWatermark())
	slices.SortStableFunc(v.Locks, func(a, b sharestate.Lock) int { return cmp.Compare(a.Since, b.Since) })
	now := qs.now()
	for _, l := range v.Locks[:min(len(v.Locks), maxLocks)] {
		locks = append(locks, api.Lock{
			FirstOffset: l.First, LastOffset: l.End - 1, Try: int(l.Count),
			Member:      fmt.Sprintf("%.200s", q.members[l.Holder]), // the client has chosen its length
			HeldSeconds: seconds(now - l.Since), LeftSeconds: seconds(max(0, l.Until-now)),
		})
	}
	return v, locks, nil
}

func seconds(d int64) float64 { return float64(time.Duration(d).Milliseconds()) / 1000 }
