package records

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// offsetLister lists the offsets of one partition, or with -1 of all. So the outage of another partition is no error.
type offsetLister struct {
	*kadm.Client
	partition int32
}

// ListStartOffsets is that of the client.
func (l offsetLister) ListStartOffsets(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListStartOffsets(ctx, topics...))
}

// ListEndOffsets is that of the client.
func (l offsetLister) ListEndOffsets(ctx context.Context, topic string) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListEndOffsets(ctx, topic))
}

// ListCommittedOffsets is that of the client.
func (l offsetLister) ListCommittedOffsets(ctx context.Context, topic string) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListCommittedOffsets(ctx, topic))
}

// ListOffsetsAfterMilli is that of the client.
func (l offsetLister) ListOffsetsAfterMilli(ctx context.Context, ms int64, topic string) (kadm.ListedOffsets, error) {
	return l.chosen(l.Client.ListOffsetsAfterMilli(ctx, ms, topic))
}

func (l offsetLister) chosen(all kadm.ListedOffsets, err error) (kadm.ListedOffsets, error) {
	if l.partition < 0 || len(all) == 0 {
		return all, err
	}
	own := kadm.ListedOffsets{}
	for topic := range all {
		o, ok := all.Lookup(topic, l.partition)
		if !ok {
			return all, err
		}
		own[topic] = map[int32]kadm.ListedOffset{l.partition: o}
	}
	return own, nil
}
