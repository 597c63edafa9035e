package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
	"chronik/internal/storage/partition"
)

// This file lets the nodes write dead-letter records by the rules that hold for producers. Permissions and quotas do
// not count. Nor do the bounds of timestamps, because a node with a wrong clock would then stop its queues. Nor do the
// checks of single records, because a job often fails just because it is not valid.

const (
	ownWriteTimeout = 5 * time.Second
	// ownWriteVersion is the version of Produce whose rules apply. It allows each codec.
	ownWriteVersion = produceMaxZstdless + 1
)

// AppendBatch writes a batch to a partition that this node leads, and waits for its commit. After an error it may still
// be written.
func (h *Handler) AppendBatch(ctx context.Context, g ident.RaftGroupID, records []byte) error {
	w, img := &h.produce, h.cluster.Image()
	mp := img.Partition(g)
	if mp == nil || img.Topic(mp.Topic) == nil {
		return kerr.UnknownTopicOrPartition
	}
	if err := w.checkDisk(); err != nil {
		return err
	}
	t := img.Topic(mp.Topic)
	_, p, err := w.leader(t, mp.Partition)
	if err != nil {
		return err
	}

	rules := w.writeRules(t)
	rules.TimestampAfterMs, rules.TimestampBeforeMs = math.MaxInt64, math.MaxInt64
	batch, err := rules.check(ownWriteVersion, records, nil)
	if err != nil {
		return err
	}

	result := make(chan error, 1)
	b := &checkedBatch{batch, mp, p, rules.appendOptions(mp, -1, ownWriteTimeout)}
	b.opt.MayCopy = true
	w.appendBatch(b, &rules, func(res partition.AppendResult) { result <- res.Err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CreateOnDemand creates a topic with the cluster's defaults and these settings, unless it exists.
func (h *Handler) CreateOnDemand(ctx context.Context, name string, settings map[string]string) error {
	if err := checkNewTopicName(name); err != nil {
		return err
	}
	if name == registry.Topic {
		return errors.New("the name belongs to the schema registry")
	}
	img := h.cluster.Image()
	topic := topicOnDemand(name, img)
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
