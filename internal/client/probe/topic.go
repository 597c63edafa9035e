package probe

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
)

// topicSettings keep the topic small, whatever the cluster's defaults and the probe's clock are.
var topicSettings = []kmsg.CreateTopicsRequestTopicConfig{
	{Name: "cleanup.policy", Value: new("delete")},
	{Name: "message.timestamp.type", Value: new("LogAppendTime")},
	{Name: "retention.bytes", Value: new("1048576")},
	{Name: "retention.ms", Value: new("3600000")},
	{Name: "segment.bytes", Value: new("1048576")},
	{Name: "segment.ms", Value: new("3600000")},
}

// fitTopic creates or changes the topic so that it fits the nodes, and reports whether it had to. Unless knowsDrains is
// set, it gives no existing partition another leader, because that could undo a drain.
func (l *link) fitTopic(ctx context.Context, nodes []api.Node, knowsDrains bool) (changed bool, _ error) {
	t, err := l.describe(ctx)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return true, l.createTopic(ctx, planTopic(nil, nodes).added)
	}
	if err != nil {
		return false, err
	}
	var partitions [][]int32
	for _, p := range t.Partitions {
		if len(p.Replicas) == 0 || len(p.Replicas) != len(t.Partitions[0].Replicas) {
			return false, nil // replicas are moving
		}
		partitions = append(partitions, p.Replicas)
	}
	pl := planTopic(partitions, nodes)
	if !knowsDrains {
		maps.DeleteFunc(pl.moved, func(p int32, to []int32) bool { return to[0] != partitions[p][0] })
	}
	if len(pl.moved) > 0 {
		err = l.movePartitions(ctx, pl.moved)
	}
	if len(pl.added) > 0 && err == nil {
		err = l.addPartitions(ctx, len(partitions), pl.added)
	}
	return len(pl.moved)+len(pl.added) > 0, err
}

func (l *link) createTopic(ctx context.Context, partitions [][]int32) error {
	t := kmsg.CreateTopicsRequestTopic{
		Topic: api.ProbeTopic, NumPartitions: -1, ReplicationFactor: -1, Configs: topicSettings,
	}
	for i, replicas := range partitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, l)
	switch {
	case err != nil:
		return err
	case len(resp.Topics) != 1:
		return errIncomplete
	case resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code: // another probe was faster
		return nil
	}
	return kafkaerr.FromCode("create topic "+api.ProbeTopic, resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func (l *link) addPartitions(ctx context.Context, existing int, added [][]int32) error {
	t := kmsg.CreatePartitionsRequestTopic{Topic: api.ProbeTopic, Count: int32(existing + len(added))}
	for _, replicas := range added {
		t.Assignment = append(t.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: replicas})
	}
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, l)
	switch {
	case err != nil:
		return err
	case len(resp.Topics) != 1:
		return errIncomplete
	}
	return kafkaerr.FromCode("add partitions to "+api.ProbeTopic, resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func (l *link) movePartitions(ctx context.Context, moved map[int32][]int32) error {
	t := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: api.ProbeTopic}
	for _, p := range slices.Sorted(maps.Keys(moved)) {
		t.Partitions = append(t.Partitions,
			kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p, Replicas: moved[p]})
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, l)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return kafkaerr.FromCode("move "+partitionName(p.Partition), p.ErrorCode, p.ErrorMessage)
			}
		}
	}
	return kafkaerr.FromCode("move partitions of "+api.ProbeTopic, resp.ErrorCode, resp.ErrorMessage)
}
