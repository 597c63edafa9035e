package operate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/search"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/storage/record"
)

// contentTime limits the reading of the keys and values of a page.
const contentTime = 3 * time.Second

// AskLeaders returns delayed records. Kafka has no request for them, so only a node can ask.
type AskLeaders func(context.Context, api.DelayedQuery) (api.DelayedPage, error)

// DelayedRecords lists the delayed records of a share group in the topics that the user may describe. The leaders know
// only hashes of keys, so the content is read as the user. schemas is nil if nothing is to be decoded.
func (c *Cluster) DelayedRecords(
	ctx context.Context, r adminapi.ListDelayedRecords, ask AskLeaders, schemas schemaclient.Finder,
) (*adminapi.DelayedRecords, error) {
	g, err := c.Group(ctx, r.Group) // this also has the leaders make their schedules
	if g == nil {
		return nil, err
	}
	if g.Kind != adminapi.KindShare {
		return nil, api.Errorf(api.ErrConflict, "group %s is not a share group: its kind is %s", r.Group, g.Kind)
	}

	out := &adminapi.DelayedRecords{Group: r.Group, Records: []adminapi.Delayed{}}
	partitions, err := delayedPartitions(g, r, out)
	if err != nil {
		return nil, err
	}
	page, err := ask(ctx, api.DelayedQuery{
		Group: r.Group, Partitions: partitions, After: r.After, Limit: *r.Limit, Blocking: r.Blocking,
	})
	if err != nil {
		return nil, err
	}

	for _, one := range page.Records {
		out.Records = append(out.Records, adminapi.Delayed{DelayedRecord: one})
	}
	out.Next = page.Next
	out.Warnings = slices.Concat(out.Warnings, page.Warnings, g.Problems, c.addContent(ctx, out.Records, schemas))
	return out, nil
}

// delayedPartitions returns the chosen partitions that have delayed records. It adds their number to the answer.
func delayedPartitions(
	g *adminapi.GroupDetail, r adminapi.ListDelayedRecords, out *adminapi.DelayedRecords,
) (map[string][]int32, error) {
	partitions, chosen := map[string][]int32{}, 0
	var unknown []*adminapi.Committed
	for i := range g.Partitions {
		p := &g.Partitions[i]
		if (r.Topic != "" && p.Topic != r.Topic) || (r.Partition != nil && p.Partition != *r.Partition) {
			continue
		}
		chosen++
		switch {
		case p.Queue == nil:
		case p.Queue.Delayed < 0:
			unknown = append(unknown, p)
		case p.Queue.Delayed > 0:
			partitions[p.Topic] = append(partitions[p.Topic], p.Partition)
			out.Delayed += p.Queue.Delayed
		}
	}
	if chosen == 0 && (r.Topic != "" || r.Partition != nil) {
		return nil, api.Errorf(api.ErrInput, "group %s reads no such topic or partition", r.Group)
	}

	if len(unknown) > 0 {
		p := unknown[0]
		out.Delayed = -1
		out.Warnings = append(out.Warnings, fmt.Sprintf("The records of %s are missing. In %s, %s.",
			amountOf(int64(len(unknown)), "partition"), api.PartitionName(p.Topic, p.Partition), p.QueueUnknown))
	}
	return partitions, nil
}

// addContent reads the keys and values of records. It returns the reasons why some are missing.
func (c *Cluster) addContent(ctx context.Context, all []adminapi.Delayed, schemas schemaclient.Finder) []string {
	ctx, cancel := context.WithTimeout(ctx, contentTime)
	defer cancel()
	byTopic := map[string][]*adminapi.Delayed{}
	for i := range all {
		byTopic[all[i].Topic] = append(byTopic[all[i].Topic], &all[i])
	}

	var warnings []string
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		var decoder *search.Decoder
		if schemas != nil {
			decoder = search.NewDecoder(schemas, topic)
		}
		switch err := c.readContent(ctx, topic, byTopic[topic], decoder); {
		case err != nil && ctx.Err() != nil:
			return append(warnings, "Some keys and values were not read in time. Open a record to see them.")
		case err != nil:
			warnings = append(warnings, fmt.Sprintf("Keys and values of %s are missing: %s.", topic, kafkaerr.Text(err)))
		}
	}
	return warnings
}

// readContent reads the keys and values of records in one topic. It returns the first error.
func (c *Cluster) readContent(ctx context.Context, topic string, all []*adminapi.Delayed, d *search.Decoder) error {
	t, failed := c.Records.Topic(kadm.WithAuthorizedOps(ctx), topic)
	if failed != nil {
		return failed
	}
	if !slices.Contains(t.AuthorizedOperations, kadm.OpRead) { // a fetch would fill the log of refusals
		return api.Errorf(api.ErrForbidden, "this needs the operation Read on the topic")
	}

	byPartition := map[int32][]*adminapi.Delayed{}
	for _, one := range all {
		byPartition[one.Partition] = append(byPartition[one.Partition], one)
	}
	for partition, list := range byPartition {
		slices.SortFunc(list, func(a, b *adminapi.Delayed) int { return cmp.Compare(a.Offset, b.Offset) })
		reader, err := c.Records.Reader(ctx, topic, partition)
		for i := 0; i < len(list) && err == nil; i++ {
			var r *record.Record
			if r, err = reader.At(ctx, list[i].Offset); r != nil {
				list[i].Content = previewOf(ctx, r, d)
			}
		}
		failed = cmp.Or(failed, err)
	}
	return failed
}

func previewOf(ctx context.Context, r *record.Record, d *search.Decoder) *adminapi.Preview {
	cut := func(b []byte) []byte { return bytes.Clone(b[:min(len(b), previewBytes)]) }
	return &adminapi.Preview{
		Key: cut(r.Key), KeyBytes: len(r.Key), Value: cut(r.Value), ValueBytes: len(r.Value),
		KeyDecoded:   d.Preview(ctx, search.PartKey, search.PartOf(r, search.PartKey), previewBytes),
		ValueDecoded: d.Preview(ctx, search.PartValue, search.PartOf(r, search.PartValue), previewBytes),
	}
}
