package share

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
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

// Attend keeps the schedule of a group in a partition, or has it made, if its settings need one. It also has the State
// loaded if the log start has passed it. So delayed and removed jobs are counted also without members. s has no member.
// It returns api.PartitionQueue.Note.
func (qs *Queues) Attend(s Source, stored *sharestate.State) (note string) {
	leads, epoch := s.Replica.Leader()
	if !leads {
		return ""
	}
	rules, risks := qs.rulesOf(qs.opt.Image(), s.Group, s.Of)
	needsState := rules.IsOn() || stored.Lag(0, s.Replica.LogStartOffset()) > 0

	qs.mu.Lock()
	q := qs.queues[queueKey{s.Group, s.Of.RaftGroup, epoch}]
	if needsState {
		q = qs.queueOf(s, epoch)
	}
	qs.mu.Unlock()

	known := false
	if q != nil {
		q.mu.Lock()
		known = q.state != nil && q.state.Number() >= stored.Number
		q.scheduling.usedAt = qs.now()
		q.advance()
		note = q.note()
		q.mu.Unlock()
	}
	if known {
		return note
	}

	if needsState {
		qs.Remind(s)
	}
	if rules.IsOn() && stored.Lag(s.Replica.LogStartOffset(), s.Replica.HighWatermark()) > 0 {
		return "The leader has not read the records yet, so delayed ones count as waiting."
	}
	return strings.Join(sentences(risks.problems(s.Of.Topic)), " ")
}
