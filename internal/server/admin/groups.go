package admin

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/client/search"
	"chronik/internal/security/acl"
)

func groupRoutes(with backend[kafka]) []Route {
	return []Route{
		handle(with, listGroups),
		handle(with, getGroup),
		handle(with, getLagHistory),
		handle(with, getGroupSettings),
		handle(with, alterGroup),
		handle(with, listDeadLetters),
		handle(with, retryDeadLetters),
		handle(with, resetOffsets),
		handle(with, resetAllOffsets),
		handle(with, skipRecord),
		handle(with, deleteGroup),
		handle(with, deleteOffsets),
	}
}

func listGroups(ctx context.Context, c kafka, r adminapi.ListGroups) (adminapi.GroupList, error) {
	var list []adminapi.Group
	var err error
	if r.Topic != "" {
		list, err = c.GroupsOf(ctx, r.Topic)
	} else {
		list, err = c.Groups(ctx, r.Lag)
	}
	gaps, err := partial(list, err)

	// Describe on the cluster lists all groups, but does not show their topics.
	all := c.permissions.SeesAll(userOf(ctx), acl.Describe, acl.Group) ||
		(r.Topic == "" && c.permissions.Sees(userOf(ctx), acl.Describe, acl.Cluster, acl.ClusterName))
	return adminapi.GroupList{Groups: list, Partial: gaps, Restricted: !all}, err
}

func getGroup(ctx context.Context, c kafka, r adminapi.GetGroup) (*adminapi.GroupDetail, error) {
	g, err := c.Group(ctx, r.Group)
	if g == nil {
		return nil, err
	}
	g.Partitions = slices.DeleteFunc(g.Partitions, func(p adminapi.Committed) bool {
		return (r.Topic != "" && p.Topic != r.Topic) || (r.Partition != nil && p.Partition != *r.Partition)
	})
	c.AddWaiting(ctx, g)
	c.AddEvents(ctx, g)
	g.Topics = operate.SumByTopic(g)
	return g, nil
}

// getLagHistory answers with the groups that the user may describe.
func getLagHistory(ctx context.Context, c kafka, r adminapi.GetLagHistory) (api.LagHistory, error) {
	if r.Group != nil {
		if _, err := c.GroupKind(ctx, *r.Group); err != nil {
			return api.LagHistory{}, err
		}
		return c.gateway.LagHistory(ctx, r.Group, r.Due), nil
	}
	list, err := c.Groups(ctx, false)
	if list == nil {
		return api.LagHistory{}, err
	}
	visible := map[string]bool{}
	for _, g := range list {
		visible[g.Group] = true
	}
	all := c.gateway.LagHistory(ctx, nil, r.Due)
	maps.DeleteFunc(all.Groups, func(name string, _ api.Series) bool { return !visible[name] })
	return all, nil
}

func getGroupSettings(ctx context.Context, c kafka, r adminapi.GetGroupSettings) (adminapi.ConfigList, error) {
	list, err := c.GroupSettings(ctx, r.Group)
	gaps, err := partial(list, err)
	return adminapi.ConfigList{Configs: list, Partial: gaps}, err
}

func alterGroup(ctx context.Context, c kafka, r adminapi.AlterGroup) (api.AlteredGroup, error) {
	changes, err := changesOf(r.SettingChanges)
	if err != nil {
		return api.AlteredGroup{}, err
	}
	done, err := c.AlterGroup(ctx, r.Group, changes, r.DryRun)
	answer := api.AlteredGroup{Group: r.Group, Altered: api.Altered{Configs: done, DryRun: r.DryRun}}
	if err == nil && r.DryRun {
		answer.JobWarnings, err = c.GroupWarnings(ctx, r.Group, done)
	}
	return answer, err
}

func listDeadLetters(ctx context.Context, c kafka, r adminapi.ListDeadLetters) (*adminapi.DeadLetters, error) {
	filter, err := search.ParseConditions(search.Conditions{Where: r.Where})
	if err != nil {
		return nil, err
	}
	by := operate.DeadLetterSearch{Filter: filter, Pace: c.server.pace}
	if r.Decode || filter != nil {
		by.Schemas = c.registryOf(&acl.Client{Local: true}) // as in searchRecords
	}
	q := operate.DeadLetterQuery{Group: *r.Group, Topic: r.Topic, Handled: r.Handled, Limit: *r.Limit}
	return c.DeadLetters(ctx, q, by)
}

func retryDeadLetters(ctx context.Context, c kafka, r adminapi.RetryDeadLetters) (*adminapi.Retried, error) {
	if r.All == (len(r.IDs) > 0) {
		return nil, invalidf("either id or all is needed")
	}
	return c.Retry(ctx, &operate.Retry{
		DeadLetterQuery: operate.DeadLetterQuery{Group: *r.Group, Topic: r.Topic, Handled: r.Handled},
		IDs:             r.IDs, Dismiss: r.Dismiss, DryRun: r.DryRun, Uncommitted: r.Uncommitted, Overwrite: r.Overwrite,
		Preview: previewOf[*adminapi.Retried](ctx),
	})
}

func resetOffsets(ctx context.Context, c kafka, r adminapi.ResetOffsets) (*adminapi.ResetResult, error) {
	reset, err := resetOf(ctx, r.OffsetReset, time.Now())
	if err != nil {
		return nil, err
	}
	if r.Topic == "" {
		return nil, invalidf("topic is needed")
	}
	reset.Topic = r.Topic
	if reset.Partitions, err = partitionsOf(r.Partitions); err != nil {
		return nil, err
	}
	return c.Reset(ctx, reset)
}

func resetAllOffsets(ctx context.Context, c kafka, r adminapi.ResetAllOffsets) (*adminapi.ResetResult, error) {
	reset, err := resetOf(ctx, r.OffsetReset, time.Now())
	if err != nil {
		return nil, err
	}
	reset.AllTopics = true
	return c.Reset(ctx, reset)
}

func skipRecord(ctx context.Context, c kafka, r adminapi.SkipRecord) (*adminapi.Skipped, error) {
	if r.Group == nil || r.Topic == "" || r.Partition == nil || (r.Offset == nil && !r.DryRun) {
		return nil, invalidf("group, topic, partition and offset are needed; a dry run without offset lists the " +
			"next records")
	}
	skip := &operate.Skip{
		Group: *r.Group, Topic: r.Topic, Partition: *r.Partition, Offset: -1, Committed: r.Committed,
		PassOver: *r.PassOver, CopyTo: r.CopyTo, DryRun: r.DryRun,
	}
	if r.Offset != nil {
		skip.Offset = *r.Offset
	}
	return c.Skip(ctx, skip)
}

func deleteOffsets(ctx context.Context, c kafka, r adminapi.DeleteOffsets) (*adminapi.DeletedOffsets, error) {
	c.Force = r.Force
	return c.DeleteOffsets(ctx, *r.Group, r.Topic, r.DryRun)
}

func deleteGroup(ctx context.Context, c kafka, r adminapi.DeleteGroup) (*adminapi.DeletedGroup, error) {
	c.Force = r.Force
	return c.DeleteGroup(ctx, *r.Group, r.DryRun)
}

func resetOf(ctx context.Context, r adminapi.OffsetReset, now time.Time) (reset *operate.Reset, err error) {
	if r.Group == nil || (r.To == "") == (r.ShiftBy == nil) {
		return nil, invalidf("group is needed, and either to or shift_by")
	}
	reset = &operate.Reset{Group: *r.Group, Shift: r.ShiftBy, DryRun: r.DryRun}
	reset.Preview = previewOf[*adminapi.ResetResult](ctx)
	if r.To != "" {
		reset.To, err = positionOf(r.To, now)
	}
	return reset, err
}

func partitionsOf(text string) (partitions []int32, _ error) {
	if text == "" {
		return nil, nil
	}
	for one := range strings.SplitSeq(text, ",") {
		n, err := strconv.ParseUint(one, 10, 31)
		if err != nil {
			return nil, invalidf("partitions=%q: want numbers such as 0,3", text)
		}
		partitions = append(partitions, int32(n))
	}
	return partitions, nil
}
