package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/task"
	"chronik/internal/storage/partition"
)

// storeWait is how long hasRecords waits for the object store. The other partitions of its connection wait, too.
// The next try finds the bytes in the cache.
const storeWait = 2 * time.Second

// readWaiting repeats a read of p while its records are on their way from the object store.
func readWaiting(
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

// hasRecords reports whether the log has a record or a marker from an offset on. It does if its files cannot be read.
// The error is set if the object store does not give the answer.
func hasRecords(ctx context.Context, p *partition.Partition, from int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, storeWait)
	defer cancel()
	res, err := readWaiting(ctx, p, func() (partition.ReadResult, error) { return p.Read(from, 1) })
	bytepool.Put(res.Buffer)
	if errors.Is(err, partition.ErrRemoteStore) || ctx.Err() != nil {
		return false, fmt.Errorf("the object store does not deliver the copy's records: %w", cmp.Or(err, ctx.Err()))
	}
	return err != nil || len(res.Data) > 0, nil
}
