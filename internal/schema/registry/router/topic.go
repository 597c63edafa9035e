package router

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/schema/registry"
	"chronik/internal/security/audit"
)

// cluster implements registry.Cluster.
type cluster struct {
	Rights
	*audit.Log
	opt *Options
}

// topic returns the topic and its settings; nil if it does not exist.
func (c cluster) topic() (*metadata.Topic, topicconfig.Values) {
	img := c.opt.Metadata.Image()
	t := img.Topic(registry.Topic)
	return t, c.opt.Settings(img, cmp.Or(t, &metadata.Topic{}))
}

func (c cluster) HasTopic(name string) bool { return c.opt.Metadata.Image().Topic(name) != nil }

func (c cluster) IDFloor() int32 { return c.opt.Metadata.Image().SchemaIDFloor }

func (c cluster) MaxRecord() int {
	_, settings := c.topic()
	return settings.MaxMessageBytes
}

func (c cluster) Findings() (findings []string) {
	t, settings := c.topic()
	if t != nil && len(t.Partitions) > 1 {
		findings = append(findings, fmt.Sprintf("The topic %s has %d partitions, and the registry reads only the "+
			"first.", t.Name, len(t.Partitions)))
	}
	if t != nil && !onlyCompacted(settings) {
		findings = append(findings, fmt.Sprintf("The topic %s lacks cleanup.policy=compact. Retention spares it "+
			"all the same.", t.Name))
	}
	return findings
}

func onlyCompacted(settings topicconfig.Values) bool { return settings.Compact && !settings.Delete }

// Prepare creates the topic, or corrects its policy (rule G16).
func (c cluster) Prepare(ctx context.Context) error {
	refuse := registry.NotPermitted.Errorf
	t, settings := c.topic()
	switch {
	case t == nil:
		return c.create(ctx)
	case t.Mirroring.Live():
		return refuse("the mirror %s still copies the topic %s: run 'chronik mirror promote' for it first",
			t.Mirroring.Mirror, t.Name)
	case t.Mirroring.RefusesWrites():
		return refuse("%v", t.Returned())
	case len(t.Partitions) > 1:
		return refuse("the topic %s has %d partitions, and the registry needs exactly one", t.Name, len(t.Partitions))
	case onlyCompacted(settings):
		return nil
	}
	res, err := c.opt.Submit(ctx, &metadata.AlterConfigs{Resources: []metadata.AlterResource{{
		Type: metadata.ResourceTopic, Name: t.Name,
		Ops: []metadata.ConfigAlterOp{{Name: "cleanup.policy", Op: metadata.OpSet, Value: new("compact")}},
	}}})
	if altered, ok := res.(*metadata.AlterConfigsResult); ok && altered.Resources[0].Err != nil {
		return refuse("the topic %s cannot get cleanup.policy=compact: %v", t.Name, altered.Resources[0].Err)
	}
	return again(err)
}

// create creates the topic. It returns ErrAgain on success, because the request must now go to the topic's leader.
func (c cluster) create(ctx context.Context) error {
	if len(c.opt.Claims(ctx, []string{registry.Topic})) > 0 { // rule M21
		return registry.NotPermitted.Errorf("a mirror is about to copy the topic %s", registry.Topic)
	}
	topic := registry.NewTopic(c.opt.Metadata.Image().DefaultFactor())
	cmd := &metadata.CreateTopics{Topics: []metadata.NewTopic{topic}}
	cmd.Avoid = c.opt.Avoided(c.opt.Metadata.Image())
	res, err := c.opt.Submit(ctx, cmd)
	if err != nil {
		return again(err)
	}
	created, ok := res.(*metadata.CreateTopicsResult)
	if ok && created.Topics[0].Err != nil && created.Topics[0].Err.Code != kerr.TopicAlreadyExists.Code {
		return fmt.Errorf("the topic cannot be created: %w", created.Topics[0].Err)
	}
	return registry.ErrAgain
}

// again marks the error of a metadata command. Both commands may be repeated, and the request has had no effect yet.
func again(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", registry.ErrAgain, err.Error())
}
