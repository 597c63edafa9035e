package source

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file reads and sets the start offsets of share groups (KIP-932).

// describeShareGroups finds the share groups among these groups, with their members and start offsets.
func (c *Client) describeShareGroups(ctx context.Context, ids []string, all map[string]*Group) {
	req := &kmsg.ShareGroupDescribeRequest{GroupIDs: ids, IncludeAuthorizedOperations: true}
	resp, err := req.RequestWith(ctx, c)
	answered := map[string]bool{}
	defer expect(ids, answered, all, err)
	if resp == nil {
		return
	}

	var found []string
	for _, d := range resp.Groups {
		answered[d.GroupID] = true
		g := all[d.GroupID]
		if g == nil || isAbsent(d.ErrorCode) {
			continue
		}
		g.Err = kerr.ErrorForCode(d.ErrorCode)
		if g.Err != nil {
			continue
		}
		g.Share, g.Members, g.Permissions = true, len(d.Members), Permissions(d.AuthorizedOperations)
		for _, m := range d.Members {
			g.Topics = append(g.Topics, m.SubscribedTopicNames...)
		}
		found = append(found, d.GroupID)
	}
	if len(found) > 0 {
		c.readStartOffsets(ctx, found, all)
	}
}

func (c *Client) readStartOffsets(ctx context.Context, ids []string, all map[string]*Group) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, id := range ids {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id})
	}
	resp, err := req.RequestWith(ctx, c)
	answered := map[string]bool{}
	defer expect(ids, answered, all, err)
	if resp == nil {
		return
	}

	for _, from := range resp.Groups {
		g := all[from.GroupID]
		if g == nil {
			continue
		}
		answered[from.GroupID], g.Offsets = true, map[Key]Committed{}
		g.Err = kerr.ErrorForCode(from.ErrorCode)
		for _, t := range from.Topics {
			for _, p := range t.Partitions {
				g.Err = cmp.Or(g.Err, kerr.ErrorForCode(p.ErrorCode))
				if p.StartOffset >= 0 {
					g.Offsets[Key{t.Topic, p.Partition}] = Committed{Offset: p.StartOffset, Epoch: -1, Share: true}
				}
			}
		}
	}
}

// setStartOffsets sets start offsets of a share group without members. A negative one stands for the start of the log.
// A source without share groups needs none, because the group cannot return there.
func (c *Client) setStartOffsets(ctx context.Context, id string, offsets map[Key]Committed) error {
	if !c.Serves(kmsg.AlterShareGroupOffsets) {
		return nil
	}
	req, topics := &kmsg.AlterShareGroupOffsetsRequest{GroupID: id}, map[string]int{}
	for key, o := range offsets {
		at, ok := topics[key.Topic]
		if !ok {
			at, topics[key.Topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: key.Topic})
		}
		req.Topics[at].Partitions = append(req.Topics[at].Partitions,
			kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: key.Partition, StartOffset: max(o.Offset, 0)})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}

	err = kerr.ErrorForCode(resp.ErrorCode)
	if errors.Is(err, kerr.UnsupportedVersion) { // share groups are switched off
		return nil
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}
