package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/schema/registry"
)

// This file lets the nodes write dead letters by the rules that hold for producers. Permissions and quotas do not
// count. Nor do the bounds of timestamps, because a node with a wrong date would then stop its queues.
// Nor do the checks of single records, because a job often fails just because it is not valid.

// AppendBatch writes a batch to a partition that this node leads, and waits for its commit. After an error it may still
// be written.
func (h *Handler) AppendBatch(ctx context.Context, g ident.RaftGroupID, batch []byte) error {
	answered := make(chan struct{})
	c := &produce{
		h: &h.produce, ctx: ctx, img: h.cluster.Image(), reply: func(kmsg.Response) { close(answered) },
		req: &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 5000}, resp: &kmsg.ProduceResponse{},
	}
	mp := c.img.Partition(g)
	if mp == nil || c.img.Topic(mp.Topic) == nil {
		return kerr.UnknownTopicOrPartition
	}
	if err := c.refusal(); err != nil {
		return err
	}
	t := c.img.Topic(mp.Topic)
	rules := c.h.writeRules(t)
	rules.TimestampAfterMs, rules.TimestampBeforeMs = math.MaxInt64, math.MaxInt64
	rules.Validation, rules.DeliverAt = topicconfig.Validation{}, false
	var answer kmsg.ProduceResponseTopicPartition
	c.pending.Store(1)
	c.partition(t, &rules, &kmsg.ProduceRequestTopicPartition{Partition: mp.Partition, Records: batch}, &answer)
	c.done()
	select {
	case <-answered:
	case <-ctx.Done():
		return ctx.Err()
	}
	if answer.ErrorMessage != nil {
		return errors.New(*answer.ErrorMessage)
	}
	return kerr.ErrorForCode(answer.ErrorCode)
}

// CreateOnDemand creates a topic with the node's defaults and these settings, unless it exists.
func (h *Handler) CreateOnDemand(ctx context.Context, name string, settings map[string]string) error {
	if err := checkNewTopicName(name); err != nil {
		return err
	}
	if name == registry.Topic {
		return errors.New("the name belongs to the schema registry")
	}
	img, topic := h.cluster.Image(), topicOnDemand(name, h.topics.config)
	topic.Configs = settings
	cmd := &metadata.CreateTopics{Avoid: h.topics.dead(img), Topics: []metadata.NewTopic{topic}}
	h.topics.leaveToMirrors(ctx, img, cmd, map[string]error{})
	if len(cmd.Topics) == 0 {
		return errors.New("the source of a mirror may have a topic of this name")
	}
	created, err := submit[metadata.CreateTopicsResult](ctx, h.topics.commands, nil, cmd)
	if err != nil {
		return err
	}
	switch refused := created.Topics[0].Err; {
	case refused == nil:
		h.log.Info("created a dead-letter topic", "topic", name)
	case refused.Code != kerr.TopicAlreadyExists.Code:
		return fmt.Errorf("the metadata refuses it: %w", refused)
	}
	h.topics.awaitLeaders(ctx, []string{name})
	return nil
}
