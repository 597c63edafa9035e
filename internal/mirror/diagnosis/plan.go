package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/mirror/survey"
	"chronik/internal/security/acl"
)

// This file describes a new mirror for the operator: its topics, its risks, and the permissions on both sides.

// DefaultRate is the MaxRate of a new mirror.
const DefaultRate = 100_000_000

// planner describes the topics of a survey.
type planner struct {
	*survey.Survey
	user account
}

// DescribePlan puts the result of a survey into a plan. after is the Image with its topics.
func DescribePlan(
	ctx context.Context, found *survey.Survey, layout source.Layout, after *metadata.Image, plan *api.MirrorPlan,
) {
	s := planner{found, accountOf(found.Opt, found.Mirror)}
	s.describeTopics(ctx, plan)
	plan.Settings = s.changedSettings(layout, after)
	plan.Skipped = s.Skipped
	for _, pattern := range s.Mirror.Topics {
		one := metadata.Mirror{Topics: []string{pattern}}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(layout.Topics)), one.Selects) {
			warn(plan, fact(fmt.Sprintf("the source has no topic for the pattern %q, or the mirror's user may not "+
				"describe it", pattern)))
		}
	}
	if slices.ContainsFunc(s.Create, func(t metadata.NewTopic) bool { return t.Mirroring.SourceID.IsZero() }) {
		warn(plan, fact("the source has no topic ids: if a topic is deleted there and created again, the "+
			"copy may not notice it"))
	}
	s.warnOfTombstones(plan)
	s.checkTopicPermissions(ctx, layout, plan)
	s.describeGroups(ctx, layout, plan)
}

// tierSettings are the settings that turn on tiered storage in Apache Kafka, Confluent's servers and Redpanda.
var tierSettings = []string{topicconfig.RemoteStorage, "confluent.tier.enable", "redpanda.remote.write"}

func (s planner) isTiered(topic string) bool {
	on := func(name string) bool { return s.Settings[topic].Values[name].Value == "true" }
	return slices.ContainsFunc(tierSettings, on)
}

// sizes returns the sizes of the source's partitions, and the planned topics whose sizes lack their tiers.
func (s planner) sizes(ctx context.Context) (sizes map[source.Key]int64, partly []string) {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	sizes, _ = s.Src.Sizes(ctx) // older releases of Kafka refuse with an empty answer
	remote := slices.DeleteFunc(slices.Clone(s.Create), func(t metadata.NewTopic) bool { return !s.isTiered(t.Name) })
	return sizes, s.addRemoteBytes(ctx, remote, sizes)
}

// sizeOf sums up the partitions of a topic. known is false if one is missing.
func sizeOf(t metadata.NewTopic, sizes map[source.Key]int64) (bytes int64, known bool) {
	known = true
	for i := range t.Partitions {
		size, ok := sizes[source.Key{Topic: t.Name, Partition: i}]
		bytes += size
		known = known && ok
	}
	return bytes, known
}

// describeTopics lists the planned topics with their sizes.
func (s planner) describeTopics(ctx context.Context, plan *api.MirrorPlan) {
	sizes, partly := s.sizes(ctx)
	var tiered, unknown []string
	for _, t := range s.Create {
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
	plan.Warnings = slices.Concat(plan.Warnings,
		naming(unknown, "the source does not show the sizes of %s: that needs the permission Describe on its cluster"),
		naming(tiered, "these topics are tiered in the source, and their copies are not tiered: %s. Each replica "+
			"needs their whole size, which is an estimate, until 'chronik topic alter' sets "+
			topicconfig.RemoteStorage+"=true"),
		naming(partly, "the sizes of these topics lack records in tiered storage, and may be far too low: %s"))
}

// addRemoteBytes raises the sizes of tiered partitions, as if all offsets were as large as those on the source's disks.
// It returns the topics for which that is not possible.
func (s planner) addRemoteBytes(ctx context.Context, topics []metadata.NewTopic, sizes map[source.Key]int64) []string {
	starts, ends := s.offsets(ctx, topics, source.Earliest), s.offsets(ctx, topics, source.Latest)
	locals := s.offsets(ctx, topics, source.EarliestLocal)
	var partly []string
	for _, t := range topics {
		for i := range t.Partitions {
			key := source.Key{Topic: t.Name, Partition: i}
			start, hasStart := starts[key]
			local, hasLocal := locals[key]
			switch end := ends[key]; {
			case !hasStart || !hasLocal || (start < local && end <= local):
				partly = append(partly, t.Name)
			case start < local && sizes[key] > 0:
				sizes[key] = int64(float64(sizes[key]) / float64(end-local) * float64(end-start))
			}
		}
	}
	return slices.Compact(partly)
}

// offsets returns one end of the source's log for those partitions of the topics for which it answers.
func (s planner) offsets(ctx context.Context, topics []metadata.NewTopic, end int64) map[source.Key]int64 {
	var asks []source.Ask
	for _, t := range topics {
		for i := range t.Partitions {
			asks = append(asks, source.Ask{Key: source.Key{Topic: t.Name, Partition: i}, Epoch: -1})
		}
	}
	if len(asks) == 0 {
		return nil
	}
	got, _ := source.Offsets(ctx, s.Src, asks, end) // each partition has its error
	all := map[source.Key]int64{}
	for i, o := range got {
		if o.Err == nil {
			all[asks[i].Key] = o.Offset
		}
	}
	return all
}

// warnOfTombstones names the compacted topics whose first copy may take too long (rule M6).
func (s planner) warnOfTombstones(plan *api.MirrorPlan) {
	var bytes int64
	for _, t := range plan.Topics {
		bytes += t.Bytes
	}
	rate := cmp.Or(s.Mirror.MaxRate, DefaultRate)
	takes := time.Duration(min(bytes/rate, 1<<30)) * time.Second
	for _, t := range s.Create {
		if set := s.Opt.TopicValues(t.Configs); set.Compact && 2*takes > source.TombstoneTime(set.DeleteRetentionMs) {
			raise := fmt.Sprintf("kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config "+
				"delete.retention.ms=%d", s.Mirror.From[0], t.Name,
				4*max(takes, source.ShortestRetention).Milliseconds())
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("the first copy takes about %v, and the source keeps "+
				"the tombstones of %s for %v, so its copy may stop. Run first: %s", takes, t.Name,
				time.Duration(set.DeleteRetentionMs)*time.Millisecond, raise))
		}
	}
}

// checkTopicPermissions names the permissions on topics that the mirror's user lacks: for the copy, and for the later
// steps.
func (s planner) checkTopicPermissions(ctx context.Context, layout source.Layout, plan *api.MirrorPlan) {
	plan.Errors = append(plan.Errors, naming(s.Unreadable,
		"the mirror's user lacks permissions in the source for %s")...)
	plan.Grants = append(plan.Grants,
		s.user.grants("--operation Read --operation DescribeConfigs", "--topic", s.Unreadable)...)
	if s.NoEpochs { // the source answers OffsetForLeaderEpoch only for brokers
		plan.Grants = append(plan.Grants, s.user.clusterGrant("ClusterAction"))
	}
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	if hidden, _ := s.Src.HiddenTopics(ctx, s.Mirror.Topics); len(hidden) > 0 { // it has just answered for all topics
		plan.Warnings = append(plan.Warnings, "the source may hide topics: the mirror's user may not describe all "+
			"with the pattern "+link.List(hidden))
	}
	var names []string
	for i := range s.Create {
		names = append(names, s.Create[i].Name)
	}
	later := func(step string, op acl.Operation) {
		for _, f := range s.user.judgeTopics(layout, op, names) {
			f.Text = fmt.Sprintf("%s needs the permission %v, and %s", step, op, f.Text)
			warn(plan, f)
		}
	}
	later("forwarding", acl.Write)
	later("closing the source at the cutover", acl.AlterConfigs)
}

// ReadACLs puts the source's ACLs and quotas into a plan. They are only shown (rule M19).
func (in *Inspector) ReadACLs(ctx context.Context, src *source.Client, plan *api.MirrorPlan) {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	var err error
	plan.ACLs, err = in.opt.ListACLs(ctx, src.Kafka)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		plan.Warnings = append(plan.Warnings, "the source does not show its ACLs: "+err.Error())
	}
	users := in.opt.Metadata.Image().Security().Users
	for _, a := range plan.ACLs {
		if name := acl.UserName(a.Principal); acl.NeedsUser(a.Principal) && users[name] != nil {
			plan.ExistingUsers = append(plan.ExistingUsers, name)
		}
	}
	plan.ExistingUsers = sortedSet(plan.ExistingUsers)

	if !src.Serves(kmsg.DescribeClientQuotas) {
		plan.Warnings = append(plan.Warnings, "the source cannot show its quotas: 'kafka-configs.sh --describe' does")
		return
	}
	if plan.Quotas, err = in.opt.ListQuotas(ctx, src.Kafka); err != nil {
		plan.Warnings = append(plan.Warnings, "the source does not show its quotas: "+err.Error())
	}
}

// changedSettings compares the planned topics with the mirrored topics in after.
func (s planner) changedSettings(layout source.Layout, after *metadata.Image) (all []api.ChangedSetting) {
	topics := map[[3]string][]string{}
	for i := range s.Create {
		t := after.Topic(s.Create[i].Name)
		note := func(name, there, here string) {
			if there != here {
				key := [3]string{name, there, here}
				topics[key] = append(topics[key], t.Name)
			}
		}
		values := s.Opt.TopicValues(t.Configs)
		for name, v := range s.Settings[t.Name].Values {
			note(name, v.Value, valueHere(name, v, t, &values))
		}
		note(api.ReplicationFactor, strconv.Itoa(layout.Topics[t.Name].Replicas),
			strconv.Itoa(len(t.Partitions[0].TargetNodes())))
	}
	for key, names := range topics {
		all = append(all, api.ChangedSetting{Name: key[0], Source: key[1], Here: key[2], Topics: names})
	}
	slices.SortFunc(all, func(a, b api.ChangedSetting) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Topics[0], b.Topics[0]))
	})
	return all
}

// valueHere returns the value that a setting of the source has in the mirrored topic t, whose values are given. It is
// empty if the setting is dropped. It is the source's value for a default of its brokers that means nothing here.
func valueHere(name string, there source.Setting, t *metadata.Topic, values *topicconfig.Values) string {
	switch name {
	case "min.insync.replicas":
		return strconv.Itoa(min(values.MinInsyncReplicas, len(t.Partitions[0].TargetNodes())))
	case "segment.bytes":
		return strconv.FormatInt(values.SegmentBytes, 10)
	case source.SizeSetting:
		return strconv.Itoa(values.MaxMessageBytes)
	case source.CodecSetting:
		return values.Compression
	}
	stored, isStored := t.Configs[name]
	switch s := topicconfig.Find(name); {
	case s == nil || topicconfig.FindRetired(name) != nil:
		if there.Own && !isStored {
			return ""
		}
		return there.Value
	case s.Droppable:
		return s.Default // it holds, whatever is stored
	case slices.Contains(metadata.OwnSettings, name):
		return cmp.Or(stored, s.Default)
	default:
		if _, err := s.Normalize(there.Value); err != nil && !isStored {
			return ""
		}
		return there.Value
	}
}
