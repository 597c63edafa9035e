package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/admin"
	"chronik/internal/metadata"
	"chronik/internal/mirror/source"
	"chronik/internal/operate"
)

// This file describes a new mirror for the operator: its topics, its risks, and the rights on both sides.

// describe puts the result of a survey into a plan.
func (s *survey) describe(ctx context.Context, layout source.Layout, plan *admin.MirrorPlan) {
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	sizes, _ := s.src.Sizes(asking) // they are optional, and need a right on the cluster
	for _, t := range s.create {
		plan.Topics = append(plan.Topics, admin.PlannedTopic{
			Topic: t.Name, Partitions: int(t.Partitions), Bytes: sizes[t.Name], Replaces: t.Replaces != 0,
		})
	}
	plan.Skipped = s.skipped
	warn := func(format string, args ...any) { plan.Warnings = append(plan.Warnings, fmt.Sprintf(format, args...)) }
	for _, pattern := range s.mirror.Topics {
		one := metadata.Mirror{Topics: []string{pattern}}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(layout.Topics)), one.Selects) {
			warn("the source has no topic for the pattern %q, or the mirror's user may not describe it", pattern)
		}
	}
	if slices.ContainsFunc(s.create, func(t metadata.NewTopic) bool { return t.Copy.SourceID.IsZero() }) {
		warn("the source has no topic ids: if a topic is deleted there and created anew, the copy may not notice it")
	}
	s.warnOfTombstones(plan)
	s.warnOfGroups(asking, plan)
	s.grant(plan)
}

// warnOfTombstones names the compacted topics whose first copy may take too long (rule M6).
func (s *survey) warnOfTombstones(plan *admin.MirrorPlan) {
	var bytes int64
	for _, t := range plan.Topics {
		bytes += t.Bytes
	}
	rate := s.mirror.MaxRate
	if rate == 0 {
		rate = defaultRate
	}
	takes := time.Duration(min(bytes/rate, 1<<30)) * time.Second
	for _, t := range s.create {
		if set := s.opt.Settings(t.Configs); set.Compact && 2*takes > tombstoneTime(set.DeleteRetentionMs) {
			raise := fmt.Sprintf("kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config "+
				"delete.retention.ms=%d", s.mirror.From[0], t.Name, 4*max(takes, shortestRetention).Milliseconds())
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("the first copy takes about %v, and the source keeps "+
				"the tombstones of %s for %v, so its copy may stop. Run first: %s", takes, t.Name,
				time.Duration(set.DeleteRetentionMs)*time.Millisecond, raise))
		}
	}
}

// warnOfGroups names the consumer groups whose clients cannot move as they are.
func (s *survey) warnOfGroups(ctx context.Context, plan *admin.MirrorPlan) {
	if len(s.mirror.Groups) == 0 {
		return
	}
	types, err := s.src.Groups(ctx)
	if err != nil {
		plan.Warnings = append(plan.Warnings, "the source does not list its consumer groups: "+err.Error())
	}
	byType := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(types)) {
		if s.mirror.SelectsGroup(id) {
			byType[strings.ToLower(types[id])] = append(byType[strings.ToLower(types[id])], id)
		}
	}
	if ids := byType["streams"]; len(ids) > 0 {
		plan.Warnings = append(plan.Warnings, "these groups use the protocol of Kafka Streams, and their clients need "+
			"group.protocol=classic here: "+list(ids))
	}
	if ids := byType["share"]; len(ids) > 0 {
		plan.Warnings = append(plan.Warnings, "these share groups are not copied: "+list(ids))
	}
}

// grant adds the commands that give the mirror's user the rights that it lacks.
func (s *survey) grant(plan *admin.MirrorPlan) {
	if len(s.unreadable) == 0 {
		return
	}
	plan.Errors = append(plan.Errors, "the mirror's user lacks rights in the source for "+list(s.unreadable))
	user := "NAME"
	switch login, _ := s.opt.login(s.mirror.Name); { // the connection has read it before
	case login == nil:
		user = "ANONYMOUS"
	case login.User != "":
		user = login.User
	}
	command := fmt.Sprintf("kafka-acls.sh --bootstrap-server %s --add --allow-principal 'User:%s'", s.mirror.From[0],
		strings.ReplaceAll(user, "'", `'\''`))
	for some := range slices.Chunk(s.unreadable, 20) {
		plan.Grants = append(plan.Grants,
			command+" --operation Read --operation DescribeConfigs --topic "+strings.Join(some, " --topic "))
	}
	if s.noEpochs { // the source answers OffsetForLeaderEpoch only for brokers
		plan.Grants = append(plan.Grants, command+" --operation ClusterAction --cluster")
	}
}

// readRights puts the source's ACLs and quotas into a plan. They are only shown (rule M19).
func readRights(ctx context.Context, src *source.Client, plan *admin.MirrorPlan) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	cluster := operate.New(src.Kafka, nil)
	acls, err := cluster.ACLs(ctx)
	plan.ACLs = operate.InWords(acls)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		plan.Warnings = append(plan.Warnings, "the source does not show its ACLs: "+operate.Text(err))
	}
	if !src.Serves(kmsg.DescribeClientQuotas) {
		plan.Warnings = append(plan.Warnings, "the source cannot show its quotas: 'kafka-configs.sh --describe' does")
		return
	}
	if plan.Quotas, err = cluster.Quotas(ctx); err != nil {
		plan.Warnings = append(plan.Warnings, "the source does not show its quotas: "+operate.Text(err))
	}
}
