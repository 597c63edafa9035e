package verify

import (
	"context"
	"errors"
	"fmt"
	"math"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
)

// Restored is a partition that a drill has restored. It is a copy of one in the running cluster, so it is read like a
// mirrored one.
type Restored struct {
	Partition *partition.Partition
	// End is the next offset of the backup. Behind it are the markers with which the restore has ended transactions.
	End int64
	// Cluster has the original as Key, in the topic with the id Topic. It is nil if there is no original.
	Cluster *source.Client
	Key     source.Key
	Topic   metadata.TopicID
	// Progress gets the number of bytes of each read.
	Progress func(bytes int)

	// Verify counts the records that consumers get, those of them that it has compared, and the committed records of
	// the original whose transactions the restore has aborted.
	Records, Compared, Aborted int64
	// Uncompared is why the original could not be read to the end. That is no fault of the backup.
	Uncompared error
}

// Verify reads every record, and compares it with the original where the cluster still has that. The cluster's state
// is the later one, so retention and compaction can only have removed more there. It returns the first difference.
func (r *Restored) Verify(ctx context.Context) error {
	here := &cursor{name: "in the backup", next: r.Partition.LogStartOffset(), end: math.MaxInt64}
	here.read = func(ctx context.Context, offset int64) (chunk, error) {
		p, err := readHere(r.Partition)(ctx, offset)
		r.Progress(len(p.batches))
		return p, err
	}
	original := &sourceLog{src: r.Cluster, copy: &metadata.Mirroring{SourceID: r.Topic}, key: r.Key}
	defer original.close()
	there := &cursor{name: "in the cluster", read: original.readRecords, next: here.next}
	if r.Cluster != nil {
		there.end = math.MaxInt64
	}
	for {
		mine, err := here.peek(ctx, r.End)
		if err != nil {
			return err
		}
		theirs, err := there.peek(ctx, min(r.End, here.end))
		switch {
		case errors.Is(err, link.ErrDeleted) || errors.Is(err, link.ErrRenewed):
			there.end = 0
		case err != nil && mine != nil: // otherwise both may end with a gap, at which a fetch gets no answer
			r.Uncompared = err
			there.end, there.records = 0, nil
		case theirs != nil && (mine == nil || theirs.offset < mine.offset):
			return fmt.Errorf("the backup lacks the record at offset %d of the cluster", theirs.offset)
		case theirs != nil && theirs.offset == mine.offset:
			if err := r.compare(*mine, *theirs); err != nil {
				return err
			}
			there.records = there.records[1:]
		}
		if mine == nil {
			return nil
		}
		if !mine.aborted {
			r.Records++
		}
		here.records = here.records[1:]
	}
}

// compare compares two records of the same offset.
func (r *Restored) compare(mine, theirs recordDigest) error {
	if mine.aborted && !theirs.aborted && r.Partition.HighWatermark() > r.End {
		r.Aborted++
		theirs.aborted = true
	}
	if mine != theirs {
		return fmt.Errorf("the record at offset %d differs from that of the cluster in its %s", mine.offset,
			differs(&mine, &theirs, "in the cluster"))
	}
	if !mine.aborted {
		r.Compared++
	}
	return nil
}
