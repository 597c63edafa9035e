package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/acl"
	"chronik/internal/hint"
)

// Deleted is the result for a topic or a consumer group that shall be deleted.
type Deleted struct {
	Name string
	Err  error
}

// DeleteGroups deletes groups without members, and their offsets. Their settings stay.
func (c *Cluster) DeleteGroups(ctx context.Context, names ...string) ([]Deleted, error) {
	answers, err := c.adm.DeleteGroups(ctx, names...)
	var list []Deleted
	for _, g := range answers.Sorted() {
		if g.Err != nil {
			g.Err = fmt.Errorf("delete group %s: %w", g.Group, g.Err)
		}
		list = append(list, Deleted{g.Group, g.Err})
	}
	return list, err
}

// DeleteTopics deletes topics and their records.
func (c *Cluster) DeleteTopics(ctx context.Context, names ...string) ([]Deleted, error) {
	answers, err := c.adm.DeleteTopics(ctx, names...)
	var list []Deleted
	for _, t := range answers.Sorted() {
		list = append(list, Deleted{t.Topic, topicError("delete", t.Topic, acl.Delete, t.Err, t.ErrMessage)})
	}
	return list, err
}

// measureTimeout limits the wait for sizes. A topic without a leader can be deleted, too.
const measureTimeout = 5 * time.Second

// MeasureTopics returns topics that may be deleted, with their sizes: -1 is an unknown one. It returns an error if a
// topic does not exist or is internal.
func (c *Cluster) MeasureTopics(ctx context.Context, names ...string) ([]Topic, error) {
	details, err := c.adm.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}
	var wrong []error
	for _, name := range names {
		switch t := details[name]; {
		case errors.Is(t.Err, kerr.UnknownTopicOrPartition):
			wrong = append(wrong, Errorf(t.Err, "no topic %s", name))
		case t.Err != nil && !kerr.IsRetriable(t.Err):
			wrong = append(wrong, fmt.Errorf("topic %s: %w", name, t.Err))
		case t.IsInternal:
			wrong = append(wrong, Errorf(ErrConflict, "topic %s is internal", name))
		}
	}
	if len(wrong) > 0 {
		return nil, hint.With(fmt.Errorf("nothing was deleted: %w", JoinErrors(wrong)),
			"'chronik topic list' shows the topics")
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	sizes, _ := c.sizesOf(ctx, names...)          // without those of silent leaders
	dirs, _ := c.adm.DescribeAllLogDirs(ctx, nil) // without those of silent nodes
	bytes := map[string]int64{}                   // of the largest replica of each partition
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			name := partitionName(p.Topic, p.Partition)
			bytes[name] = max(bytes[name], p.Size)
		})
	})
	var list []Topic
	for _, name := range names {
		row := rowOf(details[name])
		row.Totals = sizes.totals(details[name])
		if row.Silent > 0 {
			row.Records = -1
		}
		row.SizeBytes = -1
		for p := range details[name].Partitions {
			if n, ok := bytes[partitionName(name, p)]; ok {
				row.SizeBytes = max(row.SizeBytes, 0) + n
			}
		}
		list = append(list, row)
	}
	return list, nil
}
