package producerids

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

const (
	removeEvery = 30 * time.Second
	// removalPause follows each partition, because a removal may wake its Raft group.
	removalPause = 5 * time.Millisecond
	// removalTimeout is the time for one partition. The next pass removes the rest.
	removalTimeout = 10 * time.Second
	// A table is worth its entries when one of so many producers has expired.
	worthOneOf = 8
)

// Run works until ctx ends.
func (l *Limit) Run(ctx context.Context) {
	task.Run(ctx, l.tellOthers, func(ctx context.Context) {
		l.opt.Self.Jobs.Run(ctx, jobs.Job{
			Name: "remove-producer-ids", Do: l.remove, Delay: removeEvery, Every: removeEvery,
			Failure: "expired producer ids still take memory", Needs: jobs.Majority, Severity: jobs.Minor,
		})
	})
}

// table is the producer table of a partition that this node leads.
type table struct {
	replicas.LedPartition
	size int
}

// remove makes one pass, the largest tables first.
func (l *Limit) remove(ctx context.Context) (failed error) {
	large := l.surveyReplicas()
	var tables []table
	for _, p := range l.opt.Partitions.Led() {
		if size := partition.ProducersOf(p.Partition).Len(); size > 0 {
			tables = append(tables, table{p, size})
		}
	}
	slices.SortFunc(tables, func(a, b table) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.RaftGroup, b.RaftGroup))
	})
	for _, t := range tables {
		proposed, err := l.removeFrom(ctx, t, t.size >= large)
		if err != nil && failed == nil && !errors.Is(err, partition.ErrNotLeader) {
			failed = fmt.Errorf("group %d: %w", t.RaftGroup, err)
		}
		if proposed && !task.Sleep(ctx, removalPause) {
			break
		}
	}
	return failed
}

// surveyReplicas returns the average size of the tables that are not empty. It also bounds the notes about refused
// batches, which a flood leaves where it may not write.
func (l *Limit) surveyReplicas() (average int) {
	all := l.opt.Partitions.List()
	var producers, tables, waiting int
	for _, e := range all {
		t := partition.ProducersOf(e.Serves)
		waiting += t.Waiting()
		if n := t.Len(); n > 0 {
			producers += n
			tables++
		}
	}
	if int64(waiting) > l.opt.Max/2 {
		for _, e := range all {
			if t := partition.ProducersOf(e.Serves); t.Waiting() >= waiting/len(all) {
				t.DropWaiting()
			}
		}
	}
	return producers / max(tables, 1)
}

func (l *Limit) removeFrom(ctx context.Context, t table, isLarge bool) (proposed bool, err error) {
	producers := partition.ProducersOf(t.Partition)
	expired, silence := producers.Survey()
	percent := l.fullest(t.RaftGroup)
	isWorth := expired*worthOneOf >= t.size
	evicts := percent >= evictFrom && isLarge && silence > partition.ShortExpiration // rule 7
	if !isWorth && !evicts {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	if isWorth {
		return true, producers.Forget(ctx, 0)
	}
	return true, producers.Forget(ctx, silence/2)
}
