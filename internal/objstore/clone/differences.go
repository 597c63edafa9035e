package clone

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/objstore/layout"
)

// This file names the differences between a copy and its source (rule K7).

// replication returns the replication factor of the source, 0 if it is unknown.
func (s *source) replication() int { return len(s.topic.Partitions[0].TargetNodes()) }

// changes returns the properties that are others in the new topic, which gets this number of replicas.
func (p *plan) changes(t metadata.NewTopic, replicas int) []api.ConfigChange {
	then, now := p.img.TopicDefaults(), p.here.TopicDefaults()
	names := map[string]string{}
	for _, some := range []map[string]string{then, now, t.Configs} {
		maps.Copy(names, some)
	}
	var all []api.ConfigChange
	for _, name := range slices.Sorted(maps.Keys(names)) {
		before, after := cmp.Or(p.topic.Configs[name], then[name]), cmp.Or(t.Configs[name], now[name])
		if before != after && topicconfig.Find(name) != nil {
			all = append(all, api.ConfigChange{Name: name, Before: before, After: after})
		}
	}
	if had := p.replication(); had != replicas {
		change := api.ConfigChange{Name: api.ReplicationChange, After: strconv.Itoa(replicas)}
		if had > 0 {
			change.Before = strconv.Itoa(had)
		}
		all = append(all, change)
	}
	return all
}

// nameGaps describes the records and the offsets that the last backups of the source lack, or may lack.
func (s *source) nameGaps(out *api.Cloned) {
	var lost, empty []string
	var undecided []int
	for i, m := range s.backups {
		info := layout.Info{}
		if m != nil {
			info = m.Info
		}
		noted := s.deletion.End(i)
		switch end := max(noted, s.newestEnds[i]); {
		case end > info.NextOffset:
			out.MissingRecords += end - info.NextOffset
			lost = append(lost, fmt.Sprintf("%d to %d in partition %d", info.NextOffset, end-1, i))
		case noted == layout.UnknownEnd && m == nil:
			empty = append(empty, strconv.Itoa(i))
		case noted == layout.UnknownEnd:
			undecided = append(undecided, i)
		}
	}
	out.LostPartitions = len(empty)
	if len(lost) > 0 {
		out.Gaps = append(out.Gaps, fmt.Sprintf("the backup lacks the last records of %s, %d in all: the offsets %s",
			s.topic.Name, out.MissingRecords, firstOf(lost)))
	}
	if len(empty) > 0 {
		out.Gaps = append(out.Gaps, fmt.Sprintf("these partitions of %s have no backup, so they come back empty, "+
			"whatever records they had: %s", s.topic.Name, strings.Join(empty, ", ")))
	}
	out.Gaps = append(out.Gaps, s.ages(undecided)...)
	if s.oldOffsets {
		out.Gaps = append(out.Gaps, "the backup may lack the last offsets of groups, so they may repeat records")
	}
}

// CheckWhole refuses a copy whose backups are known to lack records.
func CheckWhole(out *api.Cloned) error {
	if out.MissingRecords == 0 && out.LostPartitions == 0 && out.LostSegments == 0 {
		return nil
	}

	causes := slices.Clone(out.Gaps)
	if out.LostSegments > 0 {
		causes = append(causes, fmt.Sprintf("the object store has lost %d of the segments", out.LostSegments))
	}
	return hint.With(api.Errorf(api.ErrRefused, "the new topic would lack records, so it was not created: %s",
		strings.Join(causes, "; ")), "'chronik backup verify TOPIC --all' finds the intact recovery points for --at; "+
		"to go on with this loss, add --accept-loss, or accept_loss=true in the admin API")
}

// shown limits the lists in gaps.
const shown = 8

// ages describes the backups of partitions whose ends are unknown, the oldest first.
func (s *source) ages(partitions []int) (lines []string) {
	slices.SortStableFunc(partitions, func(a, b int) int {
		return s.backups[a].CreatedAt.Compare(s.backups[b].CreatedAt)
	})
	for n, i := range partitions {
		at := layout.RecoveryPointText(s.backups[i].CreatedAt)
		if left := len(partitions) - n; n == shown && left > 1 {
			return append(lines, fmt.Sprintf("the backups of %d more partitions may lack records after %s", left, at))
		}
		lines = append(lines, fmt.Sprintf("the backup of %s-%d may lack records after %s, from offset %d on",
			s.topic.Name, i, at, s.backups[i].NextOffset))
	}
	return lines
}

// firstOf joins the first items of a list.
func firstOf(items []string) string {
	if more := len(items) - shown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:shown], ", "), more)
	}
	return strings.Join(items, ", ")
}

// dropGroups names the groups of the source for a copy whose records are written anew.
func (s *source) dropGroups(out *api.Cloned) {
	for _, g := range s.groups {
		out.LeftOut = append(out.LeftOut, api.LeftOutGroup{Group: g.Group, Reason: "the records get other offsets"})
	}
}
