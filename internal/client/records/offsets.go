package records

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// OffsetLister lists the offsets of some partitions, so that the outage of another one is no error.
type OffsetLister struct {
	*kadm.Client
	// Partitions are the chosen ones. If there are none, or one is not in a response, the result has all.
	Partitions []int32
}

// ListStartOffsets is that of the client.
func (l OffsetLister) ListStartOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListStartOffsets(ctx, topics...))
}

// ListEndOffsets is that of the client.
func (l OffsetLister) ListEndOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListEndOffsets(ctx, topics...))
}

// ListCommittedOffsets is that of the client.
func (l OffsetLister) ListCommittedOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListCommittedOffsets(ctx, topics...))
}

// ListOffsetsAfterMilli is that of the client.
func (l OffsetLister) ListOffsetsAfterMilli(
	ctx context.Context, at int64, topics ...string,
) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListOffsetsAfterMilli(ctx, at, topics...))
}

func (l OffsetLister) chosen(all kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	if len(l.Partitions) == 0 || len(all) == 0 {
		return all, err
	}
	own := kadm.ListedOffsets{}
	for topic := range all {
		own[topic] = map[int32]kadm.ListedOffset{}
		for _, p := range l.Partitions {
			o, ok := all.Lookup(topic, p)
			if !ok {
				return all, err
			}
			own[topic][p] = o
		}
	}
	return own, nil
}
