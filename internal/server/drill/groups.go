package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/client/operate"
	"chronik/internal/mirror/source"
	"chronik/internal/security/acl"
)

// groupOffsets are the committed offsets of a consumer group, or the start offsets of a share group.
type groupOffsets map[source.Key]int64

// readOffsets returns the groups of a cluster that have offsets.
func readOffsets(ctx context.Context, client *kgo.Client) (map[string]groupOffsets, error) {
	cluster, all := operate.New(client, nil), map[string]groupOffsets{}
	groups, err := cluster.Groups(ctx, false)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		detail, err := cluster.Group(ctx, g.Group)
		if errors.Is(err, kerr.GroupIDNotFound) { // it has just been deleted
			continue
		}
		if err != nil {
			return nil, err
		}
		offsets := groupOffsets{}
		for _, p := range detail.Partitions {
			if p.Committed >= 0 {
				offsets[source.Key{Topic: p.Topic, Partition: p.Partition}] = p.Committed
				all[g.Group] = offsets
			}
		}
	}
	return all, nil
}

// compareGroups reads the offsets of the restored groups. A difference is no problem, because consumers go on and
// operators reset them.
func (c *check) compareGroups(ctx context.Context) error {
	client, err := c.node.Source().Kafka(&acl.Client{})
	if err != nil {
		return err
	}
	defer client.Close()
	restored, err := readOffsets(ctx, client)
	if err != nil {
		return fmt.Errorf("the restored groups: %w", err)
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(restored)), maps.Keys(c.offsets))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		row := Group{Group: name, Restored: len(restored[name])}
		for key, offset := range c.offsets[name] {
			if old, ok := restored[name][key]; ok {
				row.Behind += max(0, offset-old)
			} else {
				row.Lost++
			}
		}
		c.report.Groups = append(c.report.Groups, row)
	}
	return nil
}
