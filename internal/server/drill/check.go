package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/mirror/source"
	"chronik/internal/mirror/verify"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/objstore/stores"
)

// check judges the restored cluster, and writes the report.
type check struct {
	*Drill
	began  time.Time
	report Report
	// running has the partitions of the running cluster at the start, and offsets its groups.
	running map[ident.RaftGroupID]runningPartition
	offsets map[string]groupOffsets
	// points has the last recovery point of each Raft group. The groups up to existing are older than the newest one.
	points   map[ident.RaftGroupID]*layout.Cover
	existing ident.RaftGroupID
	// topics has the rows by the ids of the topics, because a name may have been used again.
	topics map[string]*Topic
}

type runningPartition struct {
	topic, topicID string
	start, end     int64
}

// askCluster does step 1.
func (c *check) askCluster(ctx context.Context) (err error) {
	if c.opt.Running == nil || len(c.opt.Running.Topics) == 0 {
		return nil
	}
	var names []string
	for _, t := range c.opt.Running.Topics {
		names = append(names, t.Topic)
	}
	adm := kadm.NewClient(c.opt.Client.Kafka)
	starts, err1 := adm.ListStartOffsets(ctx, names...)
	ends, err2 := adm.ListEndOffsets(ctx, names...)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	c.running = map[ident.RaftGroupID]runningPartition{}
	for _, t := range c.opt.Running.Topics {
		for _, p := range t.Partitions {
			start, end := starts[t.Topic][p.Partition], ends[t.Topic][p.Partition]
			switch err := cmp.Or(ends[t.Topic][-1].Err, start.Err, end.Err); { // -1 has the error of a whole topic
			case err == nil:
				c.running[ident.RaftGroupID(p.RaftGroupID)] = runningPartition{t.Topic, t.ID, start.Offset, end.Offset}
			case !errors.Is(err, kerr.UnknownTopicOrPartition): // unless it has just been deleted
				return fmt.Errorf("%s: %w", p.RaftGroup, err)
			}
		}
	}
	c.offsets, err = readOffsets(ctx, c.opt.Client.Kafka)
	return err
}

// lastPoints is the number of recovery points that step 2 reads. One lacks the groups of a node that was starting.
const lastPoints = 10

// readRecoveryPoints does step 2. The restore of a recovery point checks that one itself.
func (c *check) readRecoveryPoints(ctx context.Context) error {
	from, err := layout.New(c.overlay).Patient(stores.IsTemporary, nil).Cluster(c.opt.Cluster)
	if err != nil || !c.opt.At.IsZero() {
		return err
	}
	if c.report.Stale, err = restore.StaleWarning(ctx, from); err != nil {
		return err
	}
	all, err := from.RecoveryPoints(ctx)
	c.points = map[ident.RaftGroupID]*layout.Cover{}
	for i := max(0, len(all)-lastPoints); i < len(all); i++ {
		cover, err := from.ReadRecoveryPoint(ctx, all[i])
		if err != nil {
			return err
		}
		for g := range cover.RaftGroups {
			c.points[g] = cover
			if i < len(all)-1 {
				c.existing = max(c.existing, g)
			}
		}
	}
	return err
}

// problem reports a fault of the backup.
func (c *check) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	c.report.Problems = append(c.report.Problems, text)
	c.report.BackupFault = cmp.Or(c.report.BackupFault, text)
}

// judgeAge applies Options.MaxAge.
func (c *check) judgeAge() {
	upTo := c.report.CompleteUpTo
	switch age, ahead := c.began.Sub(upTo), time.Until(upTo); {
	case !c.opt.At.IsZero() || c.opt.MaxAge == 0:
	case age > c.opt.MaxAge:
		c.problem("the backup is %v old, and --max-age allows %v", age.Round(time.Second), c.opt.MaxAge)
	case ahead > time.Minute:
		c.problem("the age of the backup is not known, because it is dated %v in the future: check the clocks",
			ahead.Round(time.Second))
	}
}

// run does step 4.
func (c *check) run(ctx context.Context, restored *restore.Report) error {
	backups := map[ident.RaftGroupID]*restore.RaftGroup{}
	for i := range restored.RaftGroups {
		g := &restored.RaftGroups[i]
		backups[g.ID()] = g
		c.judgeBackup(g)
		if at := c.report.CompleteUpTo; !g.At.IsZero() && (at.IsZero() || g.At.Before(at)) {
			c.report.CompleteUpTo = g.At
		}
	}
	c.judgeOffsets(restored)
	c.judgeAge()
	c.topics = map[string]*Topic{}
	if err := c.readTopics(ctx, backups); err != nil {
		return err
	}
	for id, p := range c.running {
		if backups[id] == nil {
			c.addLoss(c.row(p.topicID, p.topic, "created"), p.end-p.start, backups[ident.MetaRaftGroup].At)
		}
	}
	c.report.Topics = slices.AppendSeq(c.report.Topics, maps.Values(c.topics))
	slices.SortFunc(c.report.Topics, func(a, b *Topic) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(b.Since, a.Since))
	})
	return c.compareGroups(ctx)
}

// judgeBackup reports the faults in the backup of a Raft group. It moves the date of an idle group to the last recovery
// point with that state.
func (c *check) judgeBackup(g *restore.RaftGroup) {
	point, corruption := c.points[g.ID()], g.Corruption()
	p, compared := c.running[g.ID()]
	switch {
	case len(corruption) > 0:
		c.problem("%s: %s", g.RaftGroup, strings.Join(corruption, "; "))
	case g.HeldBack:
	case point != nil && uint64(point.RaftGroups[g.ID()]) > g.ToIndex:
		c.problem("%s: the store lacks its backup of %s", g.RaftGroup, layout.RecoveryPointText(point.At))
	case g.Outcome == restore.Kept && g.ToIndex < g.DueIndex:
		c.problem("%s: the store lacks its newest backup", g.RaftGroup)
	case point != nil && point.At.After(g.At):
		g.At = point.At
	case g.Outcome == restore.Kept:
	case compared && p.end > p.start, !compared && g.ID() <= c.existing:
		c.problem("%s has no backup", g.RaftGroup)
	}
}

// judgeOffsets checks that no offset is ahead of its output (rule P12 in package scheduler). An uncertain result is a
// problem if the running cluster has records that such a partition lacks.
func (c *check) judgeOffsets(restored *restore.Report) {
	ahead := restored.Ahead
	c.report.Ahead, c.report.Split = ahead, restored.Split
	if ahead == nil || ahead.Momentary {
		return
	}
	for i := range restored.RaftGroups {
		g := &restored.RaftGroups[i]
		if c.running[g.ID()].end > g.BackupEnd && slices.Contains(ahead.Partitions, g.RaftGroup) {
			c.problem("%s lacks records that may be older than the offsets of %s", g.RaftGroup,
				strings.Join(ahead.Groups, ", "))
		}
	}
}

// row returns the row of a topic. A new one gets the value since.
func (c *check) row(id, name, since string) *Topic {
	c.topics[id] = cmp.Or(c.topics[id], &Topic{Topic: name, Since: since})
	return c.topics[id]
}

// addLoss adds records that a backup of this date lacks.
func (c *check) addLoss(t *Topic, records int64, date time.Time) {
	t.Lost += records
	if records > 0 && !date.IsZero() {
		t.LostSeconds = max(t.LostSeconds, c.began.Sub(date).Seconds())
	}
}

// readersAtOnce is the number of partitions that are read at the same time. The cache of the node has room for them.
const readersAtOnce = 3

// readTopics reads and compares all restored partitions.
func (c *check) readTopics(ctx context.Context, backups map[ident.RaftGroupID]*restore.RaftGroup) error {
	var mu sync.Mutex // guards c while the partitions are read
	var reads []func()
	var bytes int64
	for _, t := range c.node.Source().Cluster().Topics {
		for _, p := range t.Partitions {
			g := backups[ident.RaftGroupID(p.RaftGroupID)]
			r := &verify.Restored{
				Partition: c.node.Partition(g.ID()), Key: source.Key{Topic: t.Topic, Partition: p.Partition},
				Progress: func(n int) { c.read.Add(int64(n)) },
			}
			if r.Partition == nil {
				return fmt.Errorf("the restored node cannot open %s", p.RaftGroup)
			}
			if err := r.Topic.UnmarshalText([]byte(t.ID)); err != nil {
				return err
			}
			stats := r.Partition.Stats()
			r.End = cmp.Or(g.BackupEnd, stats.HighWatermark) // a new clone begins with the backup of its source
			bytes += stats.Bytes + stats.RemoteBytes
			original, exists := c.running[g.ID()]
			row := c.row(t.ID, t.Topic, "")
			if exists {
				r.Cluster = c.opt.Client
			} else if c.report.Compared {
				row.Since = "deleted"
			}
			reads = append(reads, func() {
				err := r.Verify(ctx)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					c.problem("%s: %v", p.RaftGroup, err)
					row.Unread = true
				} else if r.Uncompared != nil {
					c.report.Problems = append(c.report.Problems, fmt.Sprintf(
						"%s: its backup is readable, but the drill cannot compare %v", p.RaftGroup, r.Uncompared))
					row.Unread = true
				}
				row.Records, row.Compared = row.Records+r.Records, row.Compared+r.Compared
				c.addLoss(row, r.Aborted+max(0, original.end-max(r.End, original.start)), g.At)
			})
		}
	}
	c.toRead.Store(bytes)
	return task.Each(len(reads), readersAtOnce, func(i int) error {
		reads[i]()
		return ctx.Err()
	})
}
