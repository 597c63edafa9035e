package operate

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
)

type topicPartition struct {
	topic  string
	number int32
}

func (a topicPartition) compare(b topicPartition) int {
	return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.number, b.number))
}

// groupOffsets has the committed offsets of a consumer group, or the start offsets of a share group.
type groupOffsets map[topicPartition]groupPosition

// groupPosition is where a group stands in a partition. -1 is an unknown number.
type groupPosition struct {
	offset int64
	// lag is known for share groups only. Finished records after the start offset do not count.
	lag int64
	// err is the coordinator's error about this partition.
	err error
	// detail is the field api.DetailTag of a share group, if the coordinator has sent it.
	detail []byte
	// note: the offset is a note about dead-letter records.
	note bool
}

func (at groupOffsets) in(p topicPartition) groupPosition {
	if found, ok := at[p]; ok {
		return found
	}
	return groupPosition{offset: -1, lag: -1}
}

// topics returns the topics with an offset, sorted.
func (at groupOffsets) topics() []string {
	names := map[string]bool{}
	for p, position := range at {
		if position.offset >= 0 || position.err != nil {
			names[p.topic] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// offsetsOf returns the offsets of one group.
func (c *Cluster) offsetsOf(ctx context.Context, k *kind, group string) (groupOffsets, error) {
	a := askAbout(ctx, c, group, k.offsets)
	if a.err != nil {
		return nil, groupError(group, a.err)
	}
	return a.value, nil
}

// commits returns the committed offsets of consumer groups, without the tickets of redrives. It does not use kadm,
// which drops the tagged fields.
func (c *Cluster) commits(ctx context.Context, groups []string) answers[groupOffsets] {
	all, req := answers[groupOffsets]{}, kmsg.NewPtrOffsetFetchRequest()
	for _, group := range groups {
		asked := kmsg.NewOffsetFetchRequestGroup() // all its topics
		asked.Group = group
		req.Groups = append(req.Groups, asked)
	}
	err := askCoordinators(ctx, c, req, func(_ int32, resp *kmsg.OffsetFetchResponse) {
		for _, g := range resp.Groups {
			at := groupOffsets{}
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					if kafkaext.HasTag(&p.UnknownTags, kafkaext.TicketTag) {
						continue
					}
					at[topicPartition{t.Topic, p.Partition}] = groupPosition{
						offset: p.Offset, lag: -1, err: kerr.ErrorForCode(p.ErrorCode),
						note: kafkaext.HasTag(&p.UnknownTags, kafkaext.NoteTag),
					}
				}
			}
			all.set(g.Group, at, kerr.ErrorForCode(g.ErrorCode))
			all.setDetail(g.Group, &g.UnknownTags)
		}
	})
	return all.complete(groups, err)
}

func (c *Cluster) commit(ctx context.Context, group string, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	return c.adm.CommitOffsets(ctx, group, offsets)
}

func (c *Cluster) startOffsets(ctx context.Context, groups []string) answers[groupOffsets] {
	all, req := answers[groupOffsets]{}, kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, group := range groups {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: group}) // all its topics
	}
	err := askCoordinators(ctx, c, req, func(_ int32, resp *kmsg.DescribeShareGroupOffsetsResponse) {
		for _, g := range resp.Groups {
			at := groupOffsets{}
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					at[topicPartition{t.Topic, p.Partition}] = groupPosition{
						offset: p.StartOffset, lag: p.Lag, err: kerr.ErrorForCode(p.ErrorCode),
						detail: detailOf(&p.UnknownTags),
					}
				}
			}
			all.set(g.GroupID, at, kerr.ErrorForCode(g.ErrorCode))
			all.setDetail(g.GroupID, &g.UnknownTags)
		}
	})
	return all.complete(groups, err)
}

func (c *Cluster) setStartOffsets(
	ctx context.Context, group string, offsets kadm.Offsets,
) (kadm.OffsetResponses, error) {
	done, err := c.adm.AlterShareGroupOffsets(ctx, group, offsets)
	all := kadm.OffsetResponses{}
	done.EachError(func(topic string, partition int32, err error) {
		all.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: topic, Partition: partition}, Err: err})
	})
	return all, err
}
