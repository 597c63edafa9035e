package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/mirror/source"
)

// This file describes a new mirror for the operator: its topics, its risks, and the rights on both sides.

// describe puts the result of a survey into a plan. after is the Image with its topics.
func (s *survey) describe(ctx context.Context, layout source.Layout, after *metadata.Image, plan *api.MirrorPlan) {
	s.describeTopics(ctx, plan)
	plan.Settings = s.changedSettings(layout, after)
	plan.Skipped = s.skipped
	warn := func(format string, args ...any) { plan.Warnings = append(plan.Warnings, fmt.Sprintf(format, args...)) }
	for _, pattern := range s.mirror.Topics {
		one := metadata.Mirror{Topics: []string{pattern}}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(layout.Topics)), one.Selects) {
			warn("the source has no topic for the pattern %q, or the mirror's user may not describe it", pattern)
		}
	}
	if slices.ContainsFunc(s.create, func(t metadata.NewTopic) bool { return t.Mirroring.SourceID.IsZero() }) {
		warn("the source has no topic ids: if a topic is deleted there and created anew, the copy may not notice it")
	}
	s.warnOfTombstones(plan)
	s.checkTopicRights(ctx, layout, plan)
	s.describeGroups(ctx, plan)
}

// tierSettings are the settings that turn on tiered storage in Apache Kafka, Confluent's servers and Redpanda.
var tierSettings = []string{topicconfig.RemoteStorage, "confluent.tier.enable", "redpanda.remote.write"}

func (s *survey) isTiered(topic string) bool {
	on := func(name string) bool { return s.settings[topic].Values[name].Value == "true" }
	return slices.ContainsFunc(tierSettings, on)
}

// sizes returns the sizes of the source's partitions, and the planned topics whose sizes lack their tiers.
func (s *survey) sizes(ctx context.Context) (sizes map[source.Key]int64, partly []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	sizes, _ = s.src.Sizes(ctx) // older releases of Kafka refuse with an empty answer
	remote := slices.DeleteFunc(slices.Clone(s.create), func(t metadata.NewTopic) bool { return !s.isTiered(t.Name) })
	return sizes, s.addRemoteBytes(ctx, remote, sizes)
}

// sizeOf sums up the partitions of a topic. known is false if one is missing.
func sizeOf(t metadata.NewTopic, sizes map[source.Key]int64) (bytes int64, known bool) {
	known = true
	for i := range t.Partitions {
		size, ok := sizes[source.Key{Topic: t.Name, Partition: i}]
		bytes, known = bytes+size, known && ok
	}
	return bytes, known
}

// describeTopics lists the planned topics with their sizes.
func (s *survey) describeTopics(ctx context.Context, plan *api.MirrorPlan) {
	sizes, partly := s.sizes(ctx)
	var tiered, unknown []string
	for _, t := range s.create {
		bytes, known := sizeOf(t, sizes)
		row := api.PlannedTopic{
			Topic: t.Name, Partitions: int(t.Partitions), Bytes: bytes, Replaces: t.Replaces != 0,
			Tiered: s.isTiered(t.Name),
		}
		if !known {
			unknown = append(unknown, t.Name)
		}
		if row.Tiered {
			tiered = append(tiered, t.Name)
		}
		plan.Topics = append(plan.Topics, row)
	}
	if len(unknown) > 0 {
		plan.Warnings = append(plan.Warnings, "the source does not show the sizes of "+list(unknown)+
			": that needs the right Describe on its cluster")
	}
	if len(tiered) > 0 {
		plan.Warnings = append(plan.Warnings, "these topics are tiered in the source, and their copies are not "+
			"tiered: "+list(tiered)+". Each replica needs their whole size, which is an estimate, until "+
			"'chronik topic alter' sets "+topicconfig.RemoteStorage+"=true")
	}
	if len(partly) > 0 {
		plan.Warnings = append(plan.Warnings, "the sizes of these topics lack records in tiered storage, and may be "+
			"far too low: "+list(partly))
	}
}

// addRemoteBytes raises the sizes of tiered partitions, as if all offsets were as large as those on the source's disks.
// It returns the topics for which that is not possible.
func (s *survey) addRemoteBytes(ctx context.Context, topics []metadata.NewTopic, sizes map[source.Key]int64) []string {
	starts, ends := s.offsets(ctx, topics, source.Earliest), s.offsets(ctx, topics, source.Latest)
	locals := s.offsets(ctx, topics, source.EarliestLocal)
	var partly []string
	for _, t := range topics {
		for i := range t.Partitions {
			key := source.Key{Topic: t.Name, Partition: i}
			start, hasStart := starts[key]
			local, hasLocal := locals[key]
			switch end := ends[key]; {
			case !hasStart || !hasLocal || start < local && end <= local:
				partly = append(partly, t.Name)
			case start < local && sizes[key] > 0:
				sizes[key] = int64(float64(sizes[key]) / float64(end-local) * float64(end-start))
			}
		}
	}
	return slices.Compact(partly)
}

// offsets returns one end of the source's log for those partitions of the topics for which it answers.
func (s *survey) offsets(ctx context.Context, topics []metadata.NewTopic, end int64) map[source.Key]int64 {
	var asks []source.Ask
	for _, t := range topics {
		for i := range t.Partitions {
			asks = append(asks, source.Ask{Key: source.Key{Topic: t.Name, Partition: i}, Epoch: -1})
		}
	}
	if len(asks) == 0 {
		return nil
	}
	got, _ := source.Offsets(ctx, s.src, asks, end) // each partition has its error
	all := map[source.Key]int64{}
	for i, o := range got {
		if o.Err == nil {
			all[asks[i].Key] = o.Offset
		}
	}
	return all
}

// warnOfTombstones names the compacted topics whose first copy may take too long (rule M6).
func (s *survey) warnOfTombstones(plan *api.MirrorPlan) {
	var bytes int64
	for _, t := range plan.Topics {
		bytes += t.Bytes
	}
	rate := s.mirror.MaxRate
	rate = cmp.Or(rate, defaultRate)
	takes := time.Duration(min(bytes/rate, 1<<30)) * time.Second
	for _, t := range s.create {
		if set := s.opt.settings(t.Configs); set.Compact && 2*takes > tombstoneTime(set.DeleteRetentionMs) {
			raise := fmt.Sprintf("kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config "+
				"delete.retention.ms=%d", s.mirror.From[0], t.Name, 4*max(takes, shortestRetention).Milliseconds())
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("the first copy takes about %v, and the source keeps "+
				"the tombstones of %s for %v, so its copy may stop. Run first: %s", takes, t.Name,
				time.Duration(set.DeleteRetentionMs)*time.Millisecond, raise))
		}
	}
}

const rightsUnknown = "the source does not show the rights of the mirror's user, so those to write are not checked"

// checkTopicRights names the rights on topics that the mirror's user lacks: for the copy, and for the later steps.
func (s *survey) checkTopicRights(ctx context.Context, layout source.Layout, plan *api.MirrorPlan) {
	grant := func(operations string, topics []string) {
		plan.Grants = append(plan.Grants, s.opt.grants(s.mirror, operations, "--topic", topics)...)
	}
	if len(s.unreadable) > 0 {
		plan.Errors = append(plan.Errors, "the mirror's user lacks rights in the source for "+list(s.unreadable))
	}
	grant("--operation Read --operation DescribeConfigs", s.unreadable)
	if s.noEpochs { // the source answers OffsetForLeaderEpoch only for brokers
		plan.Grants = append(plan.Grants, s.opt.grantCommand(s.mirror)+" --operation ClusterAction --cluster")
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if hidden, _ := s.src.HiddenTopics(ctx, s.mirror.Topics); len(hidden) > 0 { // it has just answered for all topics
		plan.Warnings = append(plan.Warnings, "the source may hide topics: the mirror's user may not describe all "+
			"with the pattern "+list(hidden))
	}
	var names []string
	for i := range s.create {
		names = append(names, s.create[i].Name)
	}
	for _, later := range []struct {
		op         kmsg.ACLOperation
		name, step string
	}{
		{kmsg.ACLOperationWrite, "Write", "forwarding"},
		{kmsg.ACLOperationAlterConfigs, "AlterConfigs", "--close-source"},
	} {
		denied, known := lacking(layout, names, later.op)
		if !known {
			plan.Warnings = append(plan.Warnings, rightsUnknown)
			return
		}
		if len(denied) > 0 {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s needs the right %s, which the mirror's user lacks "+
				"for %s", later.step, later.name, list(denied)))
		}
		grant("--operation "+later.name, denied)
	}
}

// lacking returns the topics on which the user lacks a right. known is false if the source does not show rights.
func lacking(layout source.Layout, names []string, op kmsg.ACLOperation) (denied []string, known bool) {
	for _, name := range names {
		switch t := layout.Topics[name]; {
		case t == nil:
		case forbidden(t.Err) || t.Rights.Lack(op):
			denied = append(denied, name)
		case t.Err == nil && !t.Rights.Known():
			return nil, false
		}
	}
	return denied, true
}

// grants returns the commands that allow the mirror's user operations on topics or groups, as flag names them.
func (o *Options) grants(m *metadata.Mirror, operations, flag string, names []string) (all []string) {
	for some := range slices.Chunk(names, 20) {
		command := o.grantCommand(m) + " " + operations
		for _, name := range some {
			command += " " + flag + " " + shellWord(name)
		}
		all = append(all, command)
	}
	return all
}

func (o *Options) grantCommand(m *metadata.Mirror) string {
	return "kafka-acls.sh --bootstrap-server " + m.From[0] + " --add --allow-principal " + shellWord(o.principal(m))
}

// principal returns the mirror's user in the source, or a placeholder if its client file does not name it.
func (o *Options) principal(m *metadata.Mirror) string {
	user := "NAME"
	switch login, _ := o.login(m.Name); { // the connection has read it before
	case login == nil:
		user = "ANONYMOUS"
	case login.User != "":
		user = login.User
	}
	return "User:" + user
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// shellWord returns text as one word of a shell, on one line. The name of a consumer group may have any characters.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(printable(text), "'", `'\''`) + "'"
}

// readRights puts the source's ACLs and quotas into a plan. They are only shown (rule M19).
func (o *Options) readRights(ctx context.Context, src *source.Client, plan *api.MirrorPlan) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var err error
	plan.ACLs, err = o.ListACLs(ctx, src.Kafka)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		plan.Warnings = append(plan.Warnings, "the source does not show its ACLs: "+err.Error())
	}
	if !src.Serves(kmsg.DescribeClientQuotas) {
		plan.Warnings = append(plan.Warnings, "the source cannot show its quotas: 'kafka-configs.sh --describe' does")
		return
	}
	if plan.Quotas, err = o.ListQuotas(ctx, src.Kafka); err != nil {
		plan.Warnings = append(plan.Warnings, "the source does not show its quotas: "+err.Error())
	}
}
