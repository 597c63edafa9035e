package operate

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/topicconfig"
)

// This file tells which records a change of settings removes, and losses_jobs.go what it does to the jobs of queues.
// Both need only Kafka's requests, so they also work with brokers of Kafka.

// SettingsChange has the values of a topic before and after a change.
type SettingsChange struct {
	Before, After  topicconfig.Values
	AddsPartitions bool
}

func (s SettingsChange) lowers(from, to int64) bool {
	unlimited := !s.Before.Delete || from < 0
	return s.After.Delete && to >= 0 && (unlimited || to < from)
}

func (s SettingsChange) lowersAge() bool { return s.lowers(s.Before.RetentionMs, s.After.RetentionMs) }

func (s SettingsChange) lowersSize() bool {
	return s.lowers(s.Before.RetentionBytes, s.After.RetentionBytes)
}

// Losses says which records the topic loses.
func (s SettingsChange) Losses() (lost []string) {
	if s.lowersAge() {
		lost = append(lost, "records that are older than "+timeWithUnits(s.After.RetentionMs)+" will be deleted")
	}
	if s.lowersSize() {
		lost = append(lost, fmt.Sprintf("the oldest records of partitions that are larger than %v will be deleted",
			config.Size(s.After.RetentionBytes)))
	}
	return append(lost, s.lossesByCompaction()...)
}

func (s SettingsChange) lossesByCompaction() (lost []string) {
	if !s.After.Compact {
		return nil
	}
	if !s.Before.Compact {
		return []string{"compaction will delete all records but the newest one of each key"}
	}
	if ms := s.After.MinCompactionLagMs; ms < s.Before.MinCompactionLagMs {
		lost = append(lost, "compaction will delete the older values of a key after "+timeWithUnits(ms))
	}
	if ms := s.After.DeleteRetentionMs; ms < s.Before.DeleteRetentionMs {
		lost = append(lost, "compaction will delete tombstones after "+timeWithUnits(ms))
	}
	return lost
}

// timeWithUnits writes milliseconds as "7d" or "10m 4s 800ms".
func timeWithUnits(ms int64) string {
	var parts []string
	for _, unit := range []struct {
		name string
		ms   int64
	}{{"d", 86_400_000}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1000}} {
		if ms >= unit.ms {
			parts = append(parts, fmt.Sprint(ms/unit.ms, unit.name))
			ms %= unit.ms
		}
	}
	if ms > 0 || len(parts) == 0 {
		parts = append(parts, fmt.Sprint(ms, "ms"))
	}
	return strings.Join(parts, " ")
}

// Loss is the number of records that are beyond new limits. It counts offsets. Retention removes only whole segments,
// so some of these records stay for a while.
type Loss struct {
	Removed, Records int64
	// AtMost is set if Removed is only an upper bound. Uncounted is set if both numbers lack partitions.
	AtMost, Uncounted bool
}

// Add adds the numbers of another partition or topic.
func (l *Loss) Add(other Loss) {
	l.Removed += other.Removed
	l.Records += other.Records
	l.AtMost = l.AtMost || other.AtMost
	l.Uncounted = l.Uncounted || other.Uncounted
}

// Text returns a sentence with the amount.
func (l *Loss) Text() string {
	amount := fmt.Sprint("about ", l.Removed)
	switch {
	case l.Uncounted:
		return "the records could not be counted, so this may remove all of them at once"
	case l.Records == 0:
		return "there are no records to remove yet"
	case l.Removed == 0:
		amount = "none"
	case l.AtMost:
		amount = fmt.Sprint("up to ", l.Removed)
	}
	return fmt.Sprintf("this removes %s of %d records at once", amount, l.Records)
}

// TopicLosses returns sentences about the records that changes of AlterTopic would remove, and warnings about the
// unfinished jobs that they would harm.
func (c *Cluster) TopicLosses(
	ctx context.Context, topic string, changes []api.ConfigChange,
) (lost, jobWarnings []string, _ error) {
	values, err := c.topicValues(ctx, topic)
	if err != nil {
		return nil, nil, err
	}
	s := SettingsChange{
		Before: topicconfig.Effective(nil, nil, values),
		After:  topicconfig.Effective(nil, nil, withChanges(values, changes)),
	}
	s.After.Delete = s.After.Delete && topic != schemasTopic // retention spares it (rule G20)

	byTopic := map[string]SettingsChange{topic: s}
	if lost = s.Losses(); len(lost) > 0 {
		loss := c.CountLosses(ctx, byTopic)[topic]
		lost = append(lost, loss.Text())
	}
	return lost, c.TopicJobWarnings(ctx, byTopic)[topic], nil
}

// topicValues returns the value of each setting of a topic.
func (c *Cluster) topicValues(ctx context.Context, topic string) (map[string]string, error) {
	configs, err := c.topicConfigs(ctx, topic)
	values := map[string]string{}
	for _, one := range configs {
		values[one.Name] = one.Value
	}
	return values, err
}

// withChanges returns a copy of values with the changes applied.
func withChanges(values map[string]string, changes []api.ConfigChange) map[string]string {
	after := map[string]string{}
	maps.Copy(after, values)
	for _, one := range changes {
		after[one.Name] = one.After
	}
	return after
}

// CountLosses counts the records that changes remove from topics. A node that does not answer causes no error, because
// a lower retention may be the remedy for its full disk.
func (c *Cluster) CountLosses(ctx context.Context, changes map[string]SettingsChange) map[string]Loss {
	if len(changes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	names := slices.Sorted(maps.Keys(changes))
	details, _ := c.adm.ListTopicsWithInternal(ctx, names...) // all that is missing becomes Uncounted
	sizes, _ := c.Records.Sizes(ctx, names...)
	n := lossCounter{sizes: sizes, firstKept: c.firstKept(ctx, changes)}
	bySize := slices.DeleteFunc(names, func(name string) bool { return !changes[name].lowersSize() })
	if c.sizes == nil && len(bySize) > 0 {
		n.localStart, _ = c.adm.ListLocalLogStartOffsets(ctx, bySize...)
		n.localBytes = c.replicaBytes(ctx)
	}
	all := map[string]Loss{}
	for topic, change := range changes {
		sum := Loss{Uncounted: len(details[topic].Partitions) == 0}
		for p := range details[topic].Partitions {
			sum.Add(n.count(topic, p, change))
		}
		all[topic] = sum
	}
	return all
}

// firstKept returns the first offsets within a lowered retention.ms, without those of silent leaders.
func (c *Cluster) firstKept(ctx context.Context, changes map[string]SettingsChange) kadm.ListedOffsets {
	byAge := map[int64][]string{}
	for topic, s := range changes {
		if s.lowersAge() {
			byAge[s.After.RetentionMs] = append(byAge[s.After.RetentionMs], topic)
		}
	}
	all := kadm.ListedOffsets{}
	for ms, topics := range byAge {
		found, _ := c.adm.ListOffsetsAfterMilli(ctx, max(0, time.Now().UnixMilli()-ms), topics...)
		maps.Copy(all, found)
	}
	return all
}

// lossCounter has the answers of the nodes. The local values are needed only if sizes has no bytes.
type lossCounter struct {
	sizes                 api.PartitionSizes
	firstKept, localStart kadm.ListedOffsets
	localBytes            map[string]int64
}

func (n *lossCounter) count(topic string, partition int32, s SettingsChange) Loss {
	size, ok := n.sizes.Of(topic, partition)
	total := size.End - size.Start
	if !ok || total == 0 {
		return Loss{Uncounted: !ok}
	}
	unknown := Loss{Removed: total, Records: total, AtMost: true}
	if len(s.lossesByCompaction()) > 0 {
		return unknown
	}
	kept := total
	if s.lowersAge() {
		first, ok := n.firstKept.Lookup(topic, partition)
		if !ok || first.Err != nil || first.Offset < 0 {
			return unknown
		}
		kept = min(kept, max(0, size.End-first.Offset))
	}
	if s.lowersSize() {
		bytes, from := size.Bytes+size.RemoteBytes, size.Start
		if local, ok := n.localStart.Lookup(topic, partition); ok && local.Err == nil {
			bytes = n.localBytes[api.PartitionName(topic, partition)]
			from = local.Offset
		}
		if bytes <= 0 || from >= size.End {
			return unknown
		}
		fit := float64(s.After.RetentionBytes) / float64(bytes) * float64(size.End-from)
		kept = int64(math.Min(float64(kept), fit))
	}
	return Loss{Removed: total - kept, Records: total}
}

// replicaBytes returns the size of the largest replica of each partition, without those of silent nodes.
func (c *Cluster) replicaBytes(ctx context.Context) map[string]int64 {
	dirs, _ := c.adm.DescribeAllLogDirs(ctx, nil)
	bytes := map[string]int64{}
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			name := api.PartitionName(p.Topic, p.Partition)
			bytes[name] = max(bytes[name], p.Size)
		})
	})
	return bytes
}

// CheckCompacted returns an error unless a topic is compacted.
func (c *Cluster) CheckCompacted(ctx context.Context, topic string) error {
	configs, err := c.topicConfigs(ctx, topic)
	if err != nil {
		return fmt.Errorf("settings of topic %s: %w", topic, err)
	}
	compacts := func(one adminapi.Config) bool {
		return one.Name == "cleanup.policy" && strings.Contains(one.Value, "compact")
	}
	if !slices.ContainsFunc(configs, compacts) {
		return api.Errorf(api.ErrRefused, "topic %s does not have cleanup.policy=compact", topic)
	}
	return nil
}
