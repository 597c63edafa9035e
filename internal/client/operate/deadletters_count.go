package operate

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// Limits of one count of all dead-letter records, which an open console repeats.
const (
	maxCounted = 1000 // dead-letter records of a group
	countPages = 4    // of each topic
	countTime  = 4 * time.Second
)

// DeadLetterAccess says which groups and dead-letter topics a count may ask about.
type DeadLetterAccess struct{ Group, Topic func(name string) bool }

// deadLetterCount is the count of one group.
type deadLetterCount struct {
	handled kafkaext.DeadLetterSet
	// jobs has the originals, because a dead-letter record can be written twice.
	jobs map[job]bool
}

// CountDeadLetters returns the share groups that have pending dead-letter records, or may have some, sorted by name. It
// reads each dead-letter topic once for all its groups, and only if it has records that one of them has not handled.
func (c *Cluster) CountDeadLetters(ctx context.Context, may DeadLetterAccess) ([]adminapi.DeadLetterCount, error) {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	groups, missing := c.Groups(ctx, false)
	if groups == nil {
		return nil, missing
	}
	users, err := c.deadLetterTopics(ctx, groups, may)
	if err != nil {
		return nil, err
	}
	all := []adminapi.DeadLetterCount{}
	if len(users) == 0 {
		return all, missing
	}

	topics, err := c.adm.ListTopics(ctx, slices.Collect(maps.Keys(users))...)
	if err != nil {
		return nil, err
	}
	sizes, _ := c.Records.Sizes(ctx, topics.Names()...) // without those of silent leaders
	for _, t := range topics.Sorted() {
		if t.Err == nil { // a topic that does not exist has no dead-letter records
			all = append(all, c.countIn(ctx, t.Topic, t.Partitions.Numbers(), sizes, users[t.Topic])...)
		}
	}
	all = slices.DeleteFunc(all, func(n adminapi.DeadLetterCount) bool { return n.Pending == 0 && !n.More })
	slices.SortFunc(all, func(a, b adminapi.DeadLetterCount) int { return strings.Compare(a.Group, b.Group) })
	return all, missing
}

// deadLetterTopics returns the share groups of each dead-letter topic.
func (c *Cluster) deadLetterTopics(
	ctx context.Context, groups []adminapi.Group, may DeadLetterAccess,
) (map[string][]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for i := range groups {
		if g := &groups[i]; g.Kind == adminapi.KindShare && may.Group(g.Group) {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: g.Group,
				ConfigNames: []string{deadLetterTopicSetting},
			})
		}
	}
	users := map[string][]string{}
	if len(req.Resources) == 0 {
		return users, nil
	}

	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return nil, groupError(r.ResourceName, err)
		}
		for _, setting := range r.Configs {
			if topic := valueOf(setting.Value); setting.Name == deadLetterTopicSetting && topic != "" && may.Topic(topic) {
				users[topic] = append(users[topic], r.ResourceName)
			}
		}
	}
	return users, nil
}

// countIn counts the dead-letter records of groups in their topic.
func (c *Cluster) countIn(
	ctx context.Context, topic string, partitions []int32, sizes api.PartitionSizes, groups []string,
) (all []adminapi.DeadLetterCount) {
	// firstOpen returns the first offset of a partition that is not handled. ok is false if there is none.
	firstOpen := func(handled kafkaext.DeadLetterSet, partition int32) (offset int64, ok bool) {
		size, known := sizes.Of(topic, partition)
		offset = max(size.Start, handled[partition].FirstMissing())
		return offset, !known || offset < size.End
	}
	hasOpen := func(handled kafkaext.DeadLetterSet) bool {
		return slices.ContainsFunc(partitions, func(p int32) bool { _, ok := firstOpen(handled, p); return ok })
	}
	if !hasOpen(nil) {
		return nil
	}

	counts, from := map[string]*deadLetterCount{}, param.Offsets{}
	for _, group := range groups {
		state, err := c.redriveState(ctx, group, topic)
		if err != nil {
			all = append(all, adminapi.DeadLetterCount{Group: group, More: true})
			continue
		}
		var scan DeadLetterScan
		if scan.setState(state); !hasOpen(scan.Passed) {
			continue
		}
		counts[group] = &deadLetterCount{handled: scan.Passed, jobs: map[job]bool{}}
		for _, p := range partitions {
			if offset, _ := firstOpen(scan.Passed, p); len(counts) == 1 || offset < from[p] {
				from[p] = offset
			}
		}
	}

	whole := len(counts) > 0 && c.readCounts(ctx, topic, from, counts)
	for group, n := range counts {
		all = append(all, adminapi.DeadLetterCount{
			Group: group, Pending: min(len(n.jobs), maxCounted), More: !whole || len(n.jobs) > maxCounted,
		})
	}
	return all
}

// readCounts adds the dead-letter records behind some offsets to the counts. It reports whether it has read the whole
// topic.
func (c *Cluster) readCounts(ctx context.Context, topic string, from param.Offsets, counts map[string]*deadLetterCount) bool {
	page := &records.Query{
		Topic: topic, Partition: -1, Next: from, Limit: deadLettersPage,
		MaxBytes: previewBytes,
	}
	for group := range counts {
		page.MaxBytes = max(page.MaxBytes, len(group)+1)
	}
	full := 0
	for range countPages {
		found, err := c.Records.Search(ctx, page)
		if err != nil {
			return false
		}
		for i := range found.Records {
			r := &found.Records[i]
			group := groupOfDeadLetter(r)
			n := counts[group]
			if n == nil || len(n.jobs) > maxCounted || n.handled[r.Partition].Has(r.Offset) {
				continue
			}
			if one, ok := deadLetterOf(r, group); ok {
				n.jobs[job{one.topicID, one.Topic, one.Partition, one.Offset}] = true
			}
			if len(n.jobs) > maxCounted {
				full++
			}
		}
		if found.End || full == len(counts) {
			return found.End && len(found.Errors) == 0
		}
		page.Next = found.Next
	}
	return false
}

func groupOfDeadLetter(r *adminapi.Record) (group string) {
	for _, h := range r.Headers {
		if h.Key == api.DeadLetterHeaderGroup {
			group = string(h.Value)
		}
	}
	return group
}
