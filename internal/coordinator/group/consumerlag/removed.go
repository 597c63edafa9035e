package consumerlag

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/coordinator/group"
)

// Records were removed unread if the position of a group lies before the start of its partition. Each sample looks for
// that. So does each commit, because a running consumer jumps over the gap between two samples. An offset is counted
// once by each node that coordinates the group while the gap exists.

const (
	// minGap leaves out a single offset. Many clients commit the offset of the marker after their last transaction.
	minGap = 2
	// Groups without members may use half of these topics and partitions.
	maxLosses, maxGaps = 2000, 50_000
	// A loss has a note for noteLoss after it has grown. It is kept for keepLoss after the group has moved on.
	noteLoss = time.Hour
	keepLoss = 24 * time.Hour
	// maxLossNotes bounds the notes of a node.
	maxLossNotes = 5
)

type groupTopic struct{ group, topic string }

// loss has the removed records of a group in a topic.
type loss struct {
	groupTopic
	records int64
	// counted has the offset up to which each partition is counted.
	counted map[ident.RaftGroupID]int64
	// grewAt is the date of the last removal, and gapAt the last one at which the group stood before the start.
	grewAt, gapAt time.Time
	// present: the sample in progress has seen the group in the topic.
	present bool
}

type losses struct {
	mu   sync.Mutex
	of   map[groupTopic]*loss
	gaps int // the entries of all loss.counted
	// refused counts the gaps without room since the last sample, and dropped those of the sample before.
	refused, dropped int
}

// unread returns the number of offsets from first to end that the group has not committed or finished.
func (p *groupPosition) unread(first, end int64) int64 {
	if p.Offset < 0 {
		return 0
	}
	return p.lag(span{first, end})
}

// add counts the offsets before start that a group has not read, and returns the number of the new ones.
func (all *losses) add(p groupPosition, start int64, now time.Time) int64 {
	all.mu.Lock()
	defer all.mu.Unlock()
	key, share := groupTopic{p.Group, p.Topic}, 2
	if p.active {
		share = 1
	}
	l := all.of[key]
	isNewGap := l == nil || l.counted[p.partition] == 0
	if (l == nil && len(all.of) >= maxLosses/share) || (isNewGap && all.gaps >= maxGaps/share) {
		all.refused++
		return 0
	}
	if l == nil {
		l = &loss{groupTopic: key, counted: map[ident.RaftGroupID]int64{}}
		all.of[key] = l
	}
	if isNewGap {
		all.gaps++
	}
	n := p.unread(l.counted[p.partition], start)
	l.counted[p.partition] = max(l.counted[p.partition], start)
	l.gapAt, l.present = now, true
	if n > 0 {
		l.records += n
		l.grewAt = now
	}
	return n
}

func (all *losses) markPresent(p groupPosition) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if l := all.of[groupTopic{p.Group, p.Topic}]; l != nil {
		l.present = true
	}
}

// endSample forgets old losses, and those of groups that are deleted or have another coordinator.
func (all *losses) endSample(now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for key, l := range all.of {
		if !l.present || now.Sub(l.gapAt) > keepLoss {
			all.gaps -= len(l.counted)
			delete(all.of, key)
		}
		l.present = false
	}
	all.dropped, all.refused = all.refused, 0
}

// list returns copies of the losses, the largest first, and the number of gaps without room.
func (all *losses) list() (list []loss, dropped int) {
	all.mu.Lock()
	for l := range maps.Values(all.of) {
		list = append(list, *l)
	}
	dropped = all.dropped
	all.mu.Unlock()
	slices.SortFunc(list, func(a, b loss) int {
		return cmp.Or(cmp.Compare(b.records, a.records), cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
	})
	return list, dropped
}

// sampleRemoved looks for a gap before a position.
func (l *Lag) sampleRemoved(p groupPosition, of span) {
	l.losses.markPresent(p)
	if p.unread(0, of.start) < minGap {
		return
	}
	// The position is older than the span. Kafka Streams removes records right after it has committed them.
	if p.share != nil || p.shard.coordinator.StandsAt(p.CommittedOffset) {
		l.countRemoved(p, of.start)
	}
}

// BeforeCommit looks for a gap before a position that a group is about to leave.
func (l *Lag) BeforeCommit(o group.CommittedOffset) {
	partition := l.opt.Metadata.Image().TopicPartition(o.Topic, o.Partition)
	if partition == nil {
		return
	}
	p := groupPosition{CommittedOffset: o, partition: partition.RaftGroup, active: true}
	if of, ok := l.span(p.partition); ok && p.unread(0, of.start) >= minGap {
		l.countRemoved(p, of.start)
	}
}

func (l *Lag) countRemoved(p groupPosition, start int64) {
	if n := l.losses.add(p, start, l.opt.Wall()); n > 0 {
		l.opt.Log.Info("records were removed before a group read them", "group", metric.Name(p.Group), "topic", p.Topic,
			"partition", p.Partition, "committed", p.Offset, "log_start", start, "records", n)
	}
}

// Removed returns the topics that have lost records before a group here read them.
func (l *Lag) Removed(id string) (all []api.RemovedUnread) {
	list, _ := l.losses.list()
	for _, lost := range list {
		if lost.group == id {
			all = append(all, api.RemovedUnread{Topic: lost.topic, Records: lost.records, Time: lost.grewAt.UTC()})
		}
	}
	return all
}

// notes returns the notes about the largest recent losses.
func (all *losses) notes(now time.Time) (notes []api.GroupProblem) {
	list, _ := all.list()
	list = slices.DeleteFunc(list, func(l loss) bool { return now.Sub(l.grewAt) > noteLoss })
	for _, l := range list[:min(len(list), maxLossNotes)] {
		notes = append(notes, api.GroupProblem{Group: metric.Name(l.group), Problem: finding.RecordsUnread.About(l.topic).
			Textf("%d records of %s were removed before the group read them", l.records, l.topic)})
	}
	if more := len(list) - len(notes); more > 0 {
		notes[len(notes)-1].Text += fmt.Sprintf("; further such cases: %d", more)
	}
	return notes
}

func (all *losses) collect(ch chan<- prometheus.Metric) {
	list, dropped := all.list()
	metric.Dropped(ch, "removed", dropped)
	for _, l := range list {
		metric.Counter(ch, "chronik_group_removed_unread_records_total{group,topic}",
			"Records that were removed before a group had committed or finished them. The series appears with the "+
				"first ones, and ends a day after the group has moved on.", l.records, metric.Name(l.group), l.topic)
	}
}
