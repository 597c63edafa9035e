package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/records"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// Topic is a row of the list of topics.
type Topic struct {
	Topic             string `json:"topic"`
	ID                string `json:"id"`
	Internal          bool   `json:"internal"`
	Partitions        int    `json:"partitions"`
	ReplicationFactor int    `json:"replication_factor"`
	Error             string `json:"error,omitempty"`
	// Totals is nil if the sizes are not known.
	*Totals
}

// Totals are the records of a topic in the partitions whose leader answers.
type Totals struct {
	Records     int64 `json:"records"`
	SizeBytes   int64 `json:"size_bytes"`
	RemoteBytes int64 `json:"cold_bytes,omitempty"`        // only in the object store, and not part of SizeBytes
	Silent      int   `json:"silent_partitions,omitempty"` // the number of the other partitions
	// Written is the sum of the end offsets. It grows with each record, and does not shrink when old ones are removed.
	Written int64 `json:"written"`
}

// Topics lists the topics that the user may describe.
func (c *Cluster) Topics(ctx context.Context) ([]Topic, error) {
	all, err := c.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	var sizes records.Sizes
	if c.sizes != nil {
		sizes = c.sizes(ctx)
	}
	list := []Topic{}
	for _, t := range all.Sorted() {
		row := rowOf(t)
		if c.sizes != nil {
			row.Totals = totalsOf(sizes, t)
		}
		list = append(list, row)
	}
	return list, nil
}

func rowOf(t kadm.TopicDetail) Topic {
	row := Topic{
		Topic:             t.Topic,
		ID:                t.ID.String(),
		Internal:          t.IsInternal,
		Partitions:        len(t.Partitions),
		ReplicationFactor: t.Partitions.NumReplicas(),
	}
	for _, p := range t.Partitions { // one that moves may have a further replica
		row.ReplicationFactor = min(row.ReplicationFactor, len(p.Replicas))
	}
	if t.Err != nil {
		row.Error = t.Err.Error()
	}
	return row
}

func totalsOf(s records.Sizes, t kadm.TopicDetail) *Totals {
	sum := &Totals{}
	for p := range t.Partitions {
		if size, ok := s.Of(t.Topic, p); ok {
			sum.Records += size.End - size.Start
			sum.Written += size.End
			sum.SizeBytes += size.Bytes
			sum.RemoteBytes += size.RemoteBytes
		} else {
			sum.Silent++
		}
	}
	return sum
}

// TopicDetail describes a topic.
type TopicDetail struct {
	Topic      string      `json:"topic"`
	ID         string      `json:"id"`
	Internal   bool        `json:"internal"`
	Partitions []Partition `json:"partitions"`
	Configs    []Config    `json:"configs"`
	// ConfigError is the reason why the settings are missing.
	ConfigError string `json:"config_error,omitempty"`
}

// Partition is a partition of a topic. The offsets and the size are -1 if its leader does not answer.
type Partition struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"` // -1: none
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Start       int64   `json:"log_start_offset"`
	End         int64   `json:"high_watermark"`
	// Stable is the last stable offset: consumers with read_committed wait there for an open transaction.
	Stable int64 `json:"last_stable_offset"`
	// SizeBytes is nil if the sizes are not known.
	SizeBytes *int64 `json:"size_bytes,omitempty"`
	// RemoteBytes are only in the object store, and not part of SizeBytes.
	RemoteBytes int64 `json:"cold_bytes,omitempty"`
	// OpenTransaction blocks the last stable offset. Only 'chronik topic describe' looks for it.
	OpenTransaction *OpenTransaction `json:"open_transaction,omitempty"`
}

// Config is a setting of a topic or a group with its value.
type Config struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// Source is the place of the value: topic, group, cluster, node or default.
	Source string `json:"source"`
	Doc    string `json:"doc,omitempty"` // the meaning of the setting
}

// ConfigSources are the places of a setting by their names in Kafka.
var ConfigSources = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "topic",
	kmsg.ConfigSourceGroupConfig:                "group",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "cluster",
	kmsg.ConfigSourceDynamicBrokerConfig:        "node",
	kmsg.ConfigSourceStaticBrokerConfig:         "node",
	kmsg.ConfigSourceDefaultConfig:              "default",
}

// Topic describes a topic.
func (c *Cluster) Topic(ctx context.Context, topic string) (*TopicDetail, error) {
	t, err := c.Records.Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	out := &TopicDetail{
		Topic: t.Topic, ID: t.ID.String(), Internal: t.IsInternal, Partitions: []Partition{}, Configs: []Config{},
	}
	sizes, missing := c.Records.Sizes(ctx, topic)
	for _, p := range t.Partitions.Sorted() {
		s, ok := sizes.Of(topic, p.Partition)
		if !ok {
			s = records.Size{Start: -1, End: -1, Stable: -1, Bytes: -1}
		}
		row := Partition{
			Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR,
			Start: s.Start, End: s.End, Stable: s.Stable, RemoteBytes: s.RemoteBytes,
		}
		if c.sizes != nil {
			row.SizeBytes = &s.Bytes
		}
		out.Partitions = append(out.Partitions, row)
	}
	out.Configs, err = c.topicConfigs(ctx, topic)
	if err != nil {
		out.ConfigError = err.Error()
	}
	return out, cmp.Or(missing, err)
}

func (c *Cluster) topicConfigs(ctx context.Context, topic string) ([]Config, error) {
	list := []Config{}
	described, err := c.adm.DescribeTopicConfigs(ctx, topic)
	for _, r := range described {
		err = cmp.Or(err, r.Err)
		for _, one := range r.Configs {
			row := Config{Name: one.Key, Value: one.MaybeValue(), Source: ConfigSources[one.Source]}
			if s := topicconfig.Find(one.Key); s != nil {
				row.Doc = s.Doc
			}
			list = append(list, row)
		}
	}
	slices.SortFunc(list, func(a, b Config) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}

// OpenTransaction is the transaction that blocks the last stable offset of a partition.
type OpenTransaction struct {
	ID         string `json:"transactional_id"` // empty if no coordinator knows the producer
	ProducerID int64  `json:"producer_id"`
	Epoch      int16  `json:"producer_epoch"`
}

// AddOpenTransactions adds the open transactions to the partitions that have records after their last stable offset.
func (c *Cluster) AddOpenTransactions(ctx context.Context, t *TopicDetail) error {
	held := kadm.TopicsSet{}
	for _, p := range t.Partitions {
		if p.Stable < p.End {
			held.Add(t.Topic, p.Partition)
		}
	}
	if len(held) == 0 {
		return nil
	}
	described, err := c.adm.DescribeProducers(ctx, held)
	if err != nil {
		return err
	}
	by := map[int64][]*OpenTransaction{}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		oldest := (*kadm.DescribedProducer)(nil)
		for _, producer := range described[t.Topic].Partitions[p.Partition].ActiveProducers {
			first := producer.CurrentTxnStartOffset
			if first >= 0 && (oldest == nil || first < oldest.CurrentTxnStartOffset) {
				oldest = &producer
			}
		}
		if oldest != nil { // else it has ended in between
			p.OpenTransaction = &OpenTransaction{ProducerID: oldest.ProducerID, Epoch: oldest.ProducerEpoch}
			by[oldest.ProducerID] = append(by[oldest.ProducerID], p.OpenTransaction)
		}
	}
	if len(by) == 0 {
		return nil
	}
	transactions, err := c.adm.ListTransactions(ctx, slices.Collect(maps.Keys(by)), nil)
	for _, t := range transactions {
		for _, open := range by[t.ProducerID] {
			open.ID = t.TxnID
		}
	}
	return err
}

// CreateTopic creates a topic. -1 partitions or replicas mean the cluster's default.
func (c *Cluster) CreateTopic(
	ctx context.Context, topic string, partitions int32, replicas int16, configs map[string]*string,
) (kadm.CreateTopicResponse, error) {
	r, err := c.adm.CreateTopic(ctx, partitions, replicas, configs, topic)
	return r, topicError("create", topic, acl.Create, err, r.ErrMessage)
}

// CheckNewTopic returns the same as CreateTopic, and creates nothing.
func (c *Cluster) CheckNewTopic(
	ctx context.Context, topic string, partitions int32, replicas int16, configs map[string]*string,
) (kadm.CreateTopicResponse, error) {
	all, err := c.adm.ValidateCreateTopics(ctx, partitions, replicas, configs, topic)
	r := all[topic]
	return r, topicError("create", topic, acl.Create, cmp.Or(err, r.Err), r.ErrMessage)
}

// topicError describes the error of an action on a topic, which needs a permission. It returns nil if err is nil.
func topicError(action, topic string, needs acl.Operation, err error, message string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		message = fmt.Sprintf("this needs the operation %v on the topic", needs)
	}
	return kafkaerr.Wrap(action+" topic "+topic, err, message)
}
