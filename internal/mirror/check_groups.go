package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file has the part of a check about consumer groups: where they read, and whether they can move and go back.

func (c *checker) checkGroups(ctx context.Context) {
	m := c.settings()
	found := surveyGroups(ctx, c.src, m)
	c.checkUnseenGroups(&found)
	all := found
	if !slices.Contains(m.Groups, "*") { // the others lose their new records at the cutover, too
		all = surveyGroups(ctx, c.src, &metadata.Mirror{Groups: []string{"*"}})
		c.add(api.StepConsumers, fact("only the groups that the mirror selects get their offsets. Of the others, the "+
			"check sees only those that the mirror's user may describe"))
	}
	running, err := c.src.RunningGroups(ctx)
	if err = cmp.Or(err, all.err); err != nil {
		c.add(api.StepPromote, unknown("the source does not show all its consumer groups: "+err.Error(), checkAgain))
	}
	for _, id := range only(found.byType["share"], func(id string) bool { return running[id] }) {
		c.add(api.StepPromote, unknown(fmt.Sprintf("the share group %q runs in the source, and may read the topics",
			id),
			"stop it, or leave it out with '"+c.command("alter", "--groups")+"'. Its positions are not copied"))
	}
	rights := map[string]source.Rights{} // of the groups whose positions would go back
	for id, g := range all.groups {
		c.checkGroup(id, g)
		if m.SelectsGroup(id) && len(among(c.same, g.OffsetTopics())) > 0 {
			rights[id] = g.Rights
		}
	}
	for _, g := range c.status.Groups {
		if _, seen := rights[g.Group]; !seen && len(among(c.same, g.Topics)) > 0 {
			rights[g.Group] = 0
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
	c.checkWayBack(ctx, rights)
}

// among returns those of the topics that are in a sorted list.
func among(sorted, topics []string) []string {
	return only(topics, func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

// checkUnseenGroups names the groups that the source does not show. Each may read any topic.
func (c *checker) checkUnseenGroups(found *groupSurvey) {
	for _, text := range found.warnings() {
		f := unknown(text, checkAgain)
		if ids := found.unseen(); len(ids) > 0 {
			f.Advice = "give the right, or leave the groups out with '" + c.command("alter", "--groups") + "'"
			f.Commands = c.opt.grants(c.settings(), "--operation Read", "--group", ids)
		}
		c.add(api.StepPromote, f)
		c.add(api.StepWayBack, f)
		if len(found.denied()) > 0 {
			f.Result = api.CheckNotReady
		}
		c.add(api.StepConsumers, f)
	}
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

// checkWayBack checks that the offsets of groups can go back. rights has the groups, with the rights that the source
// has named. It names none for a group that exists only here.
func (c *checker) checkWayBack(ctx context.Context, rights map[string]source.Rights) {
	var denied []string
	for _, id := range slices.Sorted(maps.Keys(rights)) {
		var err error
		if !rights[id].Known() {
			err = c.src.MayCommit(ctx, c.layout, id)
		}
		switch {
		case forbidden(err) || rights[id].Lack(kmsg.ACLOperationRead):
			denied = append(denied, id)
		case err != nil:
			c.add(api.StepWayBack, unknown("the right Read on some groups is not checked: "+err.Error(), checkAgain))
		}
	}
	if len(denied) > 0 {
		c.add(api.StepWayBack, notReady("the mirror's user may not write back the offsets of the groups "+list(denied),
			giveRight, c.opt.grants(c.settings(), "--operation Read", "--group", denied)...))
	}
}
