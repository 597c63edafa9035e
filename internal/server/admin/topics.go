package admin

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

func topicRoutes(with backend[kafka]) []Route {
	return []Route{
		handle(with, listTopics),
		handle(with, createTopic),
		handle(with, getTopic),
		handle(with, getTopicStorage),
		handle(with, alterTopic),
		handle(with, addPartitions),
		handle(with, emptyTopic),
		handle(with, deleteTopic),
	}
}

func listTopics(ctx context.Context, c kafka, _ adminapi.ListTopics) (adminapi.TopicList, error) {
	list, err := c.Topics(ctx)
	gaps, err := partial(list, err)
	all := c.permissions.SeesAll(userOf(ctx), acl.Describe, acl.Topic)
	return adminapi.TopicList{Topics: list, Partial: gaps, Restricted: !all}, err
}

func createTopic(ctx context.Context, c kafka, r adminapi.CreateTopic) (api.CreatedTopic, error) {
	configs, err := operate.SettingsOf(r.Configs)
	if err != nil {
		return api.CreatedTopic{}, err
	}
	short := operate.ShortRetentions(configs)
	refusal := unconfirmed(short, r.AllowShortRetention, r.DryRun)
	create := c.CreateTopic
	if r.DryRun || refusal != nil {
		create = c.CheckNewTopic
	}
	done, err := create(ctx, r.Topic, *r.Partitions, *r.ReplicationFactor, configs)
	if errors.Is(err, kerr.InvalidTopicException) { // other routes answer 404 for such a name
		err = invalidf("%v", err)
	}
	factor := int(max(*r.ReplicationFactor, done.ReplicationFactor))
	return api.CreatedTopic{
		Topic: r.Topic, Partitions: done.NumPartitions, ReplicationFactor: done.ReplicationFactor, DryRun: r.DryRun,
		Warnings: operate.NewTopicWarnings(c.Witnessing(ctx, factor), factor, configs), ShortRetentions: short,
	}, cmp.Or(err, refusal)
}

// unconfirmed returns the refusal of short retentions, or nil. A refused request still gets the cluster's checks, whose
// errors come first.
func unconfirmed(short []string, allowed, dryRun bool) error {
	if allowed || dryRun {
		return nil
	}
	return operate.RefuseShortRetentions(short)
}

func getTopic(ctx context.Context, c kafka, r adminapi.GetTopic) (*adminapi.TopicDetail, error) {
	topic, err := c.Topic(ctx, r.Topic)
	if topic == nil {
		return nil, err
	}
	if s, err := c.gateway.Storage.TopicStorage(ctx, r.Topic); err == nil {
		operate.AddRoles(topic, &s)
	}
	return topic, nil // its missing parts have values that say so
}

func getTopicStorage(ctx context.Context, c kafka, r adminapi.GetTopicStorage) (api.TopicStorage, error) {
	if err := c.CheckTopic(ctx, r.Topic); err != nil { // this also checks the permission
		return api.TopicStorage{}, err
	}
	return c.gateway.Storage.TopicStorage(ctx, r.Topic)
}

func alterTopic(ctx context.Context, c kafka, r adminapi.AlterTopic) (api.AlteredTopic, error) {
	changes, err := changesOf(r.SettingChanges)
	if err != nil {
		return api.AlteredTopic{}, err
	}
	short := operate.ShortRetentions(operate.ValuesOf(changes))
	refusal := unconfirmed(short, r.AllowShortRetention, r.DryRun)
	done, err := c.AlterTopic(ctx, r.Topic, changes, r.DryRun || refusal != nil)
	answer := api.AlteredTopic{Topic: r.Topic, Altered: api.Altered{Configs: done, DryRun: r.DryRun}}
	answer.ShortRetentions = short
	if err == nil && r.DryRun {
		answer.Losses, answer.JobWarnings, err = c.TopicLosses(ctx, r.Topic, done)
		answer.TopicID = c.TopicID(ctx, r.Topic)
	}
	return answer, cmp.Or(err, refusal)
}

func addPartitions(ctx context.Context, c kafka, r adminapi.AddPartitions) (api.ExtendedTopic, error) {
	set := c.SetPartitions
	if r.DryRun {
		set = c.CheckPartitions
	}
	err := set(ctx, r.Topic, int(r.Partitions))
	answer := api.ExtendedTopic{Topic: r.Topic, Partitions: r.Partitions, DryRun: r.DryRun}
	if err == nil && r.DryRun {
		answer.JobWarnings = c.PartitionWarnings(ctx, r.Topic)[r.Topic]
		answer.Streams = c.StreamsWarnings(ctx, false, r.Topic)
		answer.TopicID = c.TopicID(ctx, r.Topic)
	}
	return answer, err
}

func setReplication(ctx context.Context, p Placement, r adminapi.SetReplication) (api.Plan, error) {
	return p.SetReplication(ctx, r.Topic, r.Factor, r.DryRun)
}

func compactTopic(ctx context.Context, compact CompactFunc, r adminapi.CompactTopic) (api.Compactions, error) {
	return compact(ctx, r.Topic, *r.Partition, r.Wait)
}

func explainTopicSettings(context.Context, adminapi.ExplainTopicSettings) (adminapi.TopicSettings, error) {
	var all []adminapi.TopicSetting
	for _, s := range topicconfig.Table {
		all = append(all, adminapi.TopicSetting{Name: s.Name, Doc: s.Doc, Choices: s.Choices(), NoEffect: s.Ignored})
	}
	return adminapi.TopicSettings{Settings: all}, nil
}

func emptyTopic(ctx context.Context, c kafka, r adminapi.EmptyTopic) (*adminapi.Emptied, error) {
	c.Force = r.Force
	if seen := previewOf[*adminapi.Emptied](ctx); seen != nil && !r.DryRun {
		seen.Topic = r.Topic // the audit line names this one
		return c.DeleteRecords(ctx, seen)
	}
	return c.EmptyTopic(ctx, r.Topic, r.DryRun)
}

func deleteTopic(ctx context.Context, c kafka, r adminapi.DeleteTopic) (adminapi.DeletedTopic, error) {
	c.Force = r.Force
	topics, err := c.TopicsToDelete(ctx, r.Topic)
	if err != nil {
		return adminapi.DeletedTopic{}, err
	}
	if r.DryRun {
		return c.PreviewDeletion(ctx, topics...)[0], c.CheckDelete(ctx, r.Topic)
	}

	answer := adminapi.DeletedTopic{Topic: topics[0].Row}
	if seen := previewOf[adminapi.DeletedTopic](ctx); seen.ID != "" && seen.ID != answer.ID {
		return answer, api.Errorf(api.ErrConflict, "nothing was deleted: topic %s was created again just now", r.Topic)
	}
	done, err := c.DeleteTopics(ctx, topics...)
	for _, d := range done {
		answer.Warning = d.Warning
		err = errors.Join(err, d.Err)
	}
	return answer, err
}

func changesOf(r adminapi.SettingChanges) ([]kadm.AlterConfig, error) {
	var changes []kadm.AlterConfig
	for _, text := range r.Set {
		one, err := operate.SettingsOf([]string{text})
		if err != nil {
			return nil, invalidf("config=%q: want a setting and its value, such as retention.ms=604800000", text)
		}
		for name, value := range one {
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: value})
		}
	}
	for _, name := range r.Delete {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	if len(changes) == 0 {
		return nil, invalidf("config or delete_config is needed")
	}
	return changes, nil
}
