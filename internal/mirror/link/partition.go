package link

import (
	"context"
	"errors"

	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
)

// LedPartition is a partition of a mirror that this node leads.
type LedPartition struct {
	Partition *partition.Partition
	Meta      *metadata.Partition
	Topic     *metadata.Topic
}

// ReadWaiting repeats a read of p while its records are on their way from the object store.
func ReadWaiting(
	ctx context.Context, p *partition.Partition, read func() (partition.ReadResult, error),
) (partition.ReadResult, error) {
	var news task.Signal
	w := partition.NewWatcher(news.Notify)
	p.Watch(w)
	defer p.Unwatch(w)
	for range task.Changes(ctx, news.Wait) {
		if res, err := read(); !errors.Is(err, partition.ErrFetching) {
			return res, err
		}
	}
	return partition.ReadResult{}, ctx.Err()
}
