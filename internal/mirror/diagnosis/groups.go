package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/groups"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/mirror/survey"
)

// This file judges the source's consumer groups: where they read, and whether they can move and go back.

// groupSurvey has the consumer groups and share groups of the source that a mirror selects.
type groupSurvey struct {
	groups map[string]*source.Group
	// hidden has the patterns for which the source may hide consumer groups.
	hidden []string
	// err is set if the source has not answered for all.
	err error
}

func surveyGroups(ctx context.Context, src *source.Client, m *metadata.Mirror) groupSurvey {
	s := groupSurvey{groups: map[string]*source.Group{}}
	if len(m.Groups) == 0 {
		return s
	}
	types, unlisted := src.Groups(ctx)
	s.hidden, s.err = src.HiddenGroups(ctx, m.Groups)
	s.err = cmp.Or(unlisted, s.err)
	ids := link.Filter(slices.Sorted(maps.Keys(types)), m.SelectsGroup)
	for some := range slices.Chunk(ids, source.GroupsAtOnce) {
		maps.Copy(s.groups, src.Describe(ctx, some))
	}
	for _, g := range s.groups {
		if !source.Forbidden(g.Err) {
			s.err = cmp.Or(s.err, g.Err)
		}
	}
	return s
}

// ids returns the consumer groups that meet a condition.
func (s *groupSurvey) ids(cond func(id string, g *source.Group) bool) []string {
	return link.Filter(slices.Sorted(maps.Keys(s.groups)), func(id string) bool { return cond(id, s.groups[id]) })
}

// readersOf returns the groups whose members read some of the sorted topics.
func (s *groupSurvey) readersOf(topics []string) []string {
	return s.ids(func(_ string, g *source.Group) bool { return len(among(topics, g.Topics)) > 0 })
}

func (s *groupSurvey) denied() []string {
	return s.ids(func(_ string, g *source.Group) bool { return source.Forbidden(g.Err) })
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

// judge names the consumer groups about which nothing is known. Each may read any topic.
func (s *groupSurvey) judge(user account, mirror string) (all link.Findings) {
	advice, commands := checkAgain, user.grants("--operation Read", "--group", s.unseen())
	if len(commands) > 0 {
		advice = "give the permission, or leave the groups out with 'chronik mirror alter " + mirror + " --groups'"
	}
	add := func(text string) { all = append(all, unknown(text, advice, commands...)) }
	if s.err != nil {
		add("the source does not show all its consumer groups: " + s.err.Error())
	}
	if len(s.hidden) > 0 {
		add(survey.HiddenGroupsText(s.hidden))
	}
	if denied := s.denied(); len(denied) > 0 {
		add("the mirror's user may not describe these consumer groups, so their offsets do not follow, and their " +
			"consumers would wait here: " + link.List(denied))
	}
	return all
}

// cutoverSurvey has the groups that a mirror selects, and all groups. The others lose their new records at a cutover,
// too.
type cutoverSurvey struct{ selected, all groupSurvey }

func surveyCutover(ctx context.Context, l *link.Link) *cutoverSurvey {
	m := l.Settings()
	s := &cutoverSurvey{selected: surveyGroups(ctx, l.Src, m)}
	s.all = s.selected
	if !slices.Contains(m.Groups, "*") {
		s.all = surveyGroups(ctx, l.Src, &metadata.Mirror{Groups: []string{"*"}})
	}
	return s
}

// judgeReaders names the groups that get no new records if the source gets none for the sorted topics.
func (s *cutoverSurvey) judgeReaders(topics []string) (all link.Findings) {
	for _, id := range s.all.readersOf(topics) {
		g := s.all.groups[id]
		f := notReady(stillReads(id, g)+", and would get no new records there",
			"restart its consumers with the addresses of this cluster, or stop them, and let their sessions end")
		all = append(all, about(among(topics, g.Topics), f)...)
	}
	return all
}

func stillReads(id string, g *source.Group) string {
	return fmt.Sprintf("the group %q still reads in the source (members: %d)", id, g.Members)
}

// judgeUnseen says why judgeReaders may miss a group.
func (s *cutoverSurvey) judgeUnseen(user account, mirror string) link.Findings {
	all := s.selected.judge(user, mirror)
	if s.selected.err == nil && s.all.err != nil {
		all = append(all, unknown("the source does not show all its consumer groups: "+s.all.err.Error(), checkAgain))
	}
	return all
}

// describeGroups lists the consumer groups of the planned topics, and names those that cannot move as they are.
func (s planner) describeGroups(ctx context.Context, layout source.Layout, plan *api.MirrorPlan) {
	ctx, cancel := context.WithTimeout(ctx, 4*link.AskTimeout)
	defer cancel()
	found := surveyGroups(ctx, s.Src, s.Mirror)
	plan.Warnings = append(plan.Warnings, found.judge(s.user, s.Mirror.Name).Texts()...)
	ends := s.offsets(ctx, s.Create, source.Latest)
	planned := map[string]bool{}
	for i := range s.Create {
		planned[s.Create[i].Name] = true
	}
	permissions := map[string]source.Permissions{}
	for _, id := range slices.Sorted(maps.Keys(found.groups)) {
		g := found.groups[id]
		row := plannedGroup(id, g, planned, ends)
		if len(row.Topics) > 0 || g.Err != nil {
			plan.Groups = append(plan.Groups, row)
		}
		if len(row.Topics) > 0 && g.Permissions.Known() {
			permissions[id] = g.Permissions
		}
	}
	commits, denied := s.user.judgeCommits(ctx, s.Src, layout, permissions)
	plan.Warnings = append(plan.Warnings, commits.Texts()...)
	ids := sortedSet(slices.Concat(denied, found.unseen())) // one command serves both
	plan.Grants = append(plan.Grants, s.user.grants("--operation Read", "--group", ids)...)
}

func plannedGroup(id string, g *source.Group, planned map[string]bool, ends map[source.Key]int64) api.PlannedGroup {
	topics := link.Filter(slices.Concat(g.Topics, g.OffsetTopics()), func(topic string) bool { return planned[topic] })
	slices.Sort(topics)
	row := api.PlannedGroup{Group: id, Members: g.Members, Topics: link.OrEmpty(slices.Compact(topics))}
	if g.Err != nil {
		row.Problem = groups.UnseenText(g.Err)
	}
	for key, c := range g.Offsets {
		if planned[key.Topic] {
			row.Offsets++
			row.Lag += max(0, ends[key]-c.Offset)
		}
	}
	return row
}

func (c *checker) checkGroups(ctx context.Context) {
	m := c.Settings()
	found := surveyCutover(ctx, c.Link)
	c.addAll(api.StepPromote, slices.Concat(found.judgeReaders(c.live), found.judgeUnseen(c.user, c.Name)))
	for _, f := range found.selected.judge(c.user, c.Name) {
		c.add(api.StepRollbackCopy, f)
		if len(found.selected.denied()) > 0 {
			f.Result = api.CheckNotReady
		}
		c.add(api.StepConsumers, f)
	}
	if !slices.Contains(m.Groups, "*") {
		c.add(api.StepConsumers, fact("only the groups that the mirror selects get their offsets. Of the others, the "+
			"check sees only those that the mirror's user may describe"))
	}
	permissions := map[string]source.Permissions{} // of the groups whose positions would go back
	for id, g := range found.all.groups {
		c.checkGroup(id, g)
		if m.SelectsGroup(id) && len(among(c.same, g.OffsetTopics())) > 0 {
			permissions[id] = g.Permissions
		}
	}
	for _, g := range c.status.Groups {
		if _, seen := permissions[g.Group]; !seen && len(among(c.same, g.Topics)) > 0 {
			permissions[g.Group] = 0
		}
		topics := among(c.live, g.Topics)
		if g.Here && len(topics) > 0 {
			c.add(api.StepConsumers, fact(fmt.Sprintf("the group %q works here (members: %d)", g.Group, g.MembersHere)),
				topics...)
		}
		if g.Problem != "" && len(topics) > 0 {
			c.add(api.StepConsumers, fact(fmt.Sprintf("the group %q: %s", g.Group, g.Problem)), topics...)
		}
	}
	commits, _ := c.user.judgeCommits(ctx, c.Src, c.layout, permissions)
	c.addAll(api.StepRollbackCopy, commits)
}

// among returns those of the topics that are in a sorted list.
func among(sorted, topics []string) []string {
	return link.Filter(topics, func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// checkGroup says where a group of the source reads.
func (c *checker) checkGroup(id string, g *source.Group) {
	reads, has := among(c.live, g.Topics), among(c.live, g.OffsetTopics())
	switch {
	case len(reads) > 0:
		c.add(api.StepConsumers, fact(stillReads(id, g)), reads...)
	case len(has) > 0 && !slices.ContainsFunc(c.status.Groups, func(h api.MirrorGroup) bool {
		return h.Group == id && h.Here
	}):
		c.add(api.StepConsumers, fact(fmt.Sprintf("the group %q has offsets in the source, and no member that reads "+
			"the topic. A consumer that assigns its partitions itself is no member", id)), has...)
	}
}
