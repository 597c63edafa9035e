package operate

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// Settings of the whole cluster.
const (
	ACLMode    = "acl.mode"
	Superusers = "super.users" // principals, separated by semicolons
)

// LoginSetting is the name under which a node shows its first listener that takes logins, as PROTOCOLS://HOST:PORT.
// The value is empty if there is none.
const LoginSetting = "kafka.login_listener"

// Settings returns the settings of a node, or without one those of the whole cluster, as far as the user may see them.
func (c *Cluster) Settings(ctx context.Context, node ...int32) (map[string]string, error) {
	described, err := c.adm.DescribeBrokerConfigs(ctx, node...)
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for _, r := range described {
		if r.Err != nil {
			return nil, kafkaerr.Wrap("the cluster's settings", r.Err, r.ErrMessage)
		}
		for _, one := range r.Configs {
			if one.Value != nil {
				found[one.Key] = *one.Value
			}
		}
	}
	return found, nil
}

// AlterSetting changes a setting of the whole cluster.
func (c *Cluster) AlterSetting(ctx context.Context, op kadm.IncrementalOp, name, value string) error {
	answers, err := c.adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: name, Value: &value}})
	return cmp.Or(err, alterError(name, answers))
}

// alterError returns the error of an answer to a change of subject.
func alterError(subject string, answers kadm.AlterConfigsResponses) error {
	for _, r := range answers {
		if r.Err != nil {
			return kafkaerr.Wrap(subject, r.Err, r.ErrMessage)
		}
	}
	return nil
}

// AlterTopic changes settings of a topic. With dryRun, the cluster only checks the values.
func (c *Cluster) AlterTopic(
	ctx context.Context, topic string, changes []kadm.AlterConfig, dryRun bool,
) ([]api.ConfigChange, error) {
	subject := "alter topic " + topic
	described, err := c.adm.DescribeTopicConfigs(ctx, topic)
	if err == nil && len(described) != 1 {
		err = kerr.UnknownTopicOrPartition
	}
	if err == nil && described[0].Err != nil {
		err = kafkaerr.Wrap(subject, described[0].Err, described[0].ErrMessage)
	}
	if err == nil {
		alter := c.adm.AlterTopicConfigs
		if dryRun {
			alter = c.adm.ValidateAlterTopicConfigs
		}
		answers, failed := alter(ctx, changes, topic)
		err = cmp.Or(failed, alterError(subject, answers))
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, api.Errorf(err, "changing settings needs the operation AlterConfigs on the topic %q", topic)
	}
	if err != nil {
		return nil, err
	}
	out := []api.ConfigChange{}
	for _, change := range changes {
		out = append(out, changeOf(described[0].Configs, &change))
	}
	values := map[string]string{}
	for _, one := range described[0].Configs {
		values[one.Key] = one.MaybeValue()
	}
	values = withChanges(values, out)
	for i := range out {
		out[i].Warning = IneffectiveTopicSetting(out[i].Name, values)
		switch name := out[i].Name; {
		case changes[i].Op == kadm.DeleteConfig && topicconfig.Find(name) == nil: // the cluster ignores the name
			out[i].Warning = "deleting " + name + " has no effect: topics have no such setting"
		case name == minInSync:
			t, _ := c.Records.Topic(ctx, topic) // the change has not failed with it
			out[i].Warning = InSyncWarning(t.Partitions.NumReplicas(), values)
		}
	}
	if !dryRun {
		c.readBack(ctx, topic, out)
	}
	return out, nil
}

// readBack corrects the new values of the settings that a cluster without feature.AllSettings may not have stored.
func (c *Cluster) readBack(ctx context.Context, topic string, changes []api.ConfigChange) {
	suspect := map[string]*api.ConfigChange{}
	for i, change := range changes {
		if topicconfig.IsDroppable(change.Name) || topicconfig.IsTierSetting(change.Name) {
			suspect[change.Name] = &changes[i]
		}
	}
	if len(suspect) == 0 {
		return
	}
	now, _ := c.topicConfigs(ctx, topic) // the change itself has succeeded
	for _, one := range now {
		if change := suspect[one.Name]; change != nil {
			change.After = one.Value
		}
	}
}

// changeOf returns the value of a setting before and after a change. Without a value of its own, a topic has the one of
// the cluster or the default.
func changeOf(present []kadm.Config, change *kadm.AlterConfig) api.ConfigChange {
	out := api.ConfigChange{Name: change.Name}
	for _, one := range present {
		if one.Key != change.Name {
			continue
		}
		out.Before = one.MaybeValue()
		for _, other := range one.Synonyms {
			if other.Source != kmsg.ConfigSourceDynamicTopicConfig && other.Value != nil {
				out.After = *other.Value
				break
			}
		}
	}
	if change.Op == kadm.DeleteConfig {
		return out
	}
	out.After = *change.Value
	if s := topicconfig.Find(change.Name); s != nil {
		out.After, _ = s.Normalize(*change.Value) // the cluster has accepted the value
	}
	return out
}

// SetPartitions increases the number of partitions of a topic.
func (c *Cluster) SetPartitions(ctx context.Context, topic string, partitions int) error {
	answers, err := c.adm.UpdatePartitions(ctx, partitions, topic)
	return topicError("alter", topic, acl.Alter, cmp.Or(answers[topic].Err, err), answers[topic].ErrMessage)
}

// CheckPartitions returns the same as SetPartitions, and changes nothing.
func (c *Cluster) CheckPartitions(ctx context.Context, topic string, partitions int) error {
	answers, err := c.adm.ValidateUpdatePartitions(ctx, partitions, topic)
	return topicError("alter", topic, acl.Alter, cmp.Or(answers[topic].Err, err), answers[topic].ErrMessage)
}
