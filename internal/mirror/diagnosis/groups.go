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
	for _, id := range link.Filter(slices.Sorted(maps.Keys(types)), m.SelectsGroup) {
		typ := strings.ToLower(types[id])
		s.byType[typ] = append(s.byType[typ], id)
		if typ != "share" {
			ids = append(ids, id)
		}
	}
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
func (s *groupSurvey) ids(cond func(*source.Group) bool) []string {
	return link.Filter(slices.Sorted(maps.Keys(s.groups)), func(id string) bool { return cond(s.groups[id]) })
}

func (s *groupSurvey) denied() []string {
	return s.ids(func(g *source.Group) bool { return source.Forbidden(g.Err) })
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
		add("the mirror's user may not describe these consumer groups, so they would begin here without their " +
			"offsets: " + link.List(denied))
	}
	return all
}

// describeGroups lists the consumer groups of the planned topics, and names those that cannot move as they are.
func (s planner) describeGroups(ctx context.Context, layout source.Layout, plan *api.MirrorPlan) {
	ctx, cancel := context.WithTimeout(ctx, 4*link.AskTimeout)
	defer cancel()
	found := surveyGroups(ctx, s.Src, s.Mirror)
	plan.Warnings = append(plan.Warnings, found.judge(s.user, s.Mirror.Name).Texts()...)
	plan.Warnings = append(plan.Warnings, naming(found.byType["share"], "these share groups are not copied: %s")...)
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
	found := surveyGroups(ctx, c.Src, m)
	for _, f := range found.judge(c.user, c.Name) {
		c.add(api.StepPromote, f)
		c.add(api.StepRollbackCopy, f)
		if len(found.denied()) > 0 {
			f.Result = api.CheckNotReady
		}
		c.add(api.StepConsumers, f)
	}
	all := found
	if !slices.Contains(m.Groups, "*") { // the others lose their new records at the cutover, too
		all = surveyGroups(ctx, c.Src, &metadata.Mirror{Groups: []string{"*"}})
		c.add(api.StepConsumers, fact("only the groups that the mirror selects get their offsets. Of the others, the "+
			"check sees only those that the mirror's user may describe"))
	}
	running, err := c.Src.RunningGroups(ctx)
	if err = cmp.Or(err, all.err); err != nil {
		c.add(api.StepPromote, unknown("the source does not show all its consumer groups: "+err.Error(), checkAgain))
	}
	for _, id := range link.Filter(found.byType["share"], func(id string) bool { return running[id] }) {
		c.add(api.StepPromote, unknown(fmt.Sprintf("the share group %q runs in the source, and may read the topics",
			id),
			"stop it, or leave it out with '"+c.command("alter", "--groups")+"'. Its positions are not copied"))
	}
	permissions := map[string]source.Permissions{} // of the groups whose positions would go back
	for id, g := range all.groups {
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
	const advice = "restart its consumers with the addresses of this cluster, or stop them"
	switch {
	case len(reads) > 0:
		text := fmt.Sprintf("the group %q still reads in the source (members: %d)", id, g.Members)
		c.add(api.StepConsumers, fact(text), reads...)
		c.add(api.StepPromote, notReady(text+", and would get no new records there", advice), reads...)
	case len(has) > 0 && !slices.ContainsFunc(c.status.Groups, func(h api.MirrorGroup) bool {
		return h.Group == id && h.Here
	}):
		c.add(api.StepConsumers, fact(fmt.Sprintf("the group %q has offsets in the source, and no member that reads "+
			"the topic. A consumer that assigns its partitions itself is no member", id)), has...)
	}
}
