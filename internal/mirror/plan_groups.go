package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file describes the source's consumer groups for the operator.

// groupSurvey has the consumer groups of the source that a mirror selects.
type groupSurvey struct {
	groups map[string]*source.Group
	// byType has their ids by their protocol. It also has the share groups.
	byType map[string][]string
	// hidden has the patterns for which the source may hide consumer groups.
	hidden []string
	// err is set if the source has not answered for all.
	err error
}

func surveyGroups(ctx context.Context, src *source.Client, m *metadata.Mirror) groupSurvey {
	s := groupSurvey{groups: map[string]*source.Group{}, byType: map[string][]string{}}
	if len(m.Groups) == 0 {
		return s
	}
	types, unlisted := src.Groups(ctx)
	s.hidden, s.err = src.HiddenGroups(ctx, m.Groups)
	s.err = cmp.Or(unlisted, s.err)
	var ids []string
	for _, id := range only(slices.Sorted(maps.Keys(types)), m.SelectsGroup) {
		typ := strings.ToLower(types[id])
		s.byType[typ] = append(s.byType[typ], id)
		if typ != "share" {
			ids = append(ids, id)
		}
	}
	for some := range slices.Chunk(ids, groupsAtOnce) {
		maps.Copy(s.groups, src.Describe(ctx, some))
	}
	for _, g := range s.groups {
		if !forbidden(g.Err) {
			s.err = cmp.Or(s.err, g.Err)
		}
	}
	return s
}

// ids returns the consumer groups that meet a condition.
func (s *groupSurvey) ids(cond func(*source.Group) bool) []string {
	return only(slices.Sorted(maps.Keys(s.groups)), func(id string) bool { return cond(s.groups[id]) })
}

func (s *groupSurvey) denied() []string {
	return s.ids(func(g *source.Group) bool { return forbidden(g.Err) })
}

// unseen returns the names for ACLs that would let the source show all groups.
func (s *groupSurvey) unseen() []string {
	ids := s.denied()
	for _, pattern := range s.hidden {
		if strings.Contains(pattern, "*") {
			pattern = "*" // Kafka's ACLs have no other wildcard
		}
		ids = append(ids, pattern)
	}
	return sortedSet(ids)
}

// warnings names the consumer groups about which nothing is known.
func (s *groupSurvey) warnings() (all []string) {
	if s.err != nil {
		all = append(all, "the source does not show all its consumer groups: "+s.err.Error())
	}
	if len(s.hidden) > 0 {
		all = append(all, hiddenGroupsText(s.hidden))
	}
	if denied := s.denied(); len(denied) > 0 {
		all = append(all, "the mirror's user may not describe these consumer groups, so they would begin here "+
			"without their offsets: "+list(denied))
	}
	return all
}

// describeGroups lists the consumer groups of the planned topics, and names those that cannot move as they are.
func (s *survey) describeGroups(ctx context.Context, plan *api.MirrorPlan) {
	ctx, cancel := context.WithTimeout(ctx, 4*askTimeout)
	defer cancel()
	found := surveyGroups(ctx, s.src, s.mirror)
	plan.Warnings = append(plan.Warnings, found.warnings()...)
	if ids := found.byType["share"]; len(ids) > 0 {
		plan.Warnings = append(plan.Warnings, "these share groups are not copied: "+list(ids))
	}
	ends := s.offsets(ctx, s.create, source.Latest)
	planned := map[string]bool{}
	for i := range s.create {
		planned[s.create[i].Name] = true
	}
	var readOnly []string
	for _, id := range slices.Sorted(maps.Keys(found.groups)) {
		g := found.groups[id]
		row := plannedGroup(id, g, planned, ends)
		if len(row.Topics) > 0 || g.Err != nil {
			plan.Groups = append(plan.Groups, row)
		}
		if len(row.Topics) > 0 && g.Rights.Lack(kmsg.ACLOperationRead) {
			readOnly = append(readOnly, id)
		}
	}
	if len(readOnly) > 0 {
		plan.Warnings = append(plan.Warnings, "the mirror's user may not write back the offsets of these consumer "+
			"groups: "+list(readOnly))
	}
	ids := sortedSet(slices.Concat(readOnly, found.unseen()))
	plan.Grants = append(plan.Grants, s.opt.grants(s.mirror, "--operation Read", "--group", ids)...)
}

func plannedGroup(id string, g *source.Group, planned map[string]bool, ends map[source.Key]int64) api.PlannedGroup {
	topics := only(slices.Concat(g.Topics, g.OffsetTopics()), func(topic string) bool { return planned[topic] })
	slices.Sort(topics)
	row := api.PlannedGroup{Group: id, Members: g.Members, Topics: orEmpty(slices.Compact(topics))}
	if g.Err != nil {
		row.Problem = unseen(g.Err)
	}
	for key, c := range g.Offsets {
		if planned[key.Topic] {
			row.Offsets++
			row.Lag += max(0, ends[key]-c.Offset)
		}
	}
	return row
}
