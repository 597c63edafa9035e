package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Setting is the value that holds for a topic. Own is true if the topic has set it itself.
type Setting struct {
	Value string
	Own   bool
}

// Settings are those of a topic, by name.
type Settings struct {
	Err    error
	Values map[string]Setting
}

// settingsAtOnce is the number of topics in one request for settings.
const settingsAtOnce = 500

// Settings returns the settings of topics, by their names.
func (c *Client) Settings(ctx context.Context, topics []string) (map[string]Settings, error) {
	all := map[string]Settings{}
	for some := range slices.Chunk(topics, settingsAtOnce) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, t := range some {
			all[t] = Settings{Err: errNoAnswer}
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t})
		}
		resp, err := req.RequestWith(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("the settings of topics: %w", err)
		}
		for _, r := range resp.Resources {
			s := Settings{Err: kerr.ErrorForCode(r.ErrorCode), Values: map[string]Setting{}}
			for _, v := range r.Configs {
				if v.Value != nil {
					s.Values[v.Name] = Setting{*v.Value, v.Source == kmsg.ConfigSourceDynamicTopicConfig}
				}
			}
			all[r.ResourceName] = s
		}
	}
	return all, nil
}

// Set gives topics the same values of some settings, and returns the result for each. An empty value removes the
// setting. With dry, the source only checks the request.
func (c *Client) Set(ctx context.Context, topics []string, values map[string]string, dry bool) map[string]error {
	errs, set := map[string]error{}, c.setSome
	if !c.Serves(kmsg.IncrementalAlterConfigs) {
		set = c.setWithOthers
	}
	for some := range slices.Chunk(topics, settingsAtOnce) {
		err := set(ctx, some, values, dry, errs)
		for _, topic := range some {
			if _, answered := errs[topic]; !answered {
				errs[topic] = cmp.Or(err, errNoAnswer)
			}
		}
	}
	return errs
}

func (c *Client) setSome(
	ctx context.Context, topics []string, values map[string]string, dry bool, errs map[string]error,
) error {
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: dry}
	for _, topic := range topics {
		r := kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		}
		for name, value := range values {
			change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
			if value == "" {
				change.Op, change.Value = kmsg.IncrementalAlterConfigOpDelete, nil
			}
			r.Configs = append(r.Configs, change)
		}
		req.Resources = append(req.Resources, r)
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		errs[r.ResourceName] = withText(r.ErrorCode, r.ErrorMessage)
	}
	return nil
}

// setWithOthers is setSome for Kafka 2.2, whose request replaces all settings.
func (c *Client) setWithOthers(
	ctx context.Context, topics []string, values map[string]string, dry bool, errs map[string]error,
) error {
	all, err := c.Settings(ctx, topics)
	if err != nil {
		return err
	}
	req := &kmsg.AlterConfigsRequest{ValidateOnly: dry}
	for topic, settings := range all {
		if settings.Err != nil {
			errs[topic] = settings.Err
			continue
		}
		for name, value := range values {
			settings.Values[name] = Setting{value, value != ""}
		}
		r := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
		for name, s := range settings.Values {
			if s.Own {
				r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &s.Value})
			}
		}
		req.Resources = append(req.Resources, r)
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		errs[r.ResourceName] = withText(r.ErrorCode, r.ErrorMessage)
	}
	return nil
}

// Sizes returns the bytes of each partition on the source's disks: those of its largest replica.
func (c *Client) Sizes(ctx context.Context) (map[Key]int64, error) {
	resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, c)
	if resp == nil {
		return nil, err
	}
	sizes := map[Key]int64{}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				key := Key{t.Topic, p.Partition}
				sizes[key] = max(sizes[key], p.Size)
			}
		}
	}
	return sizes, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}

// changeTimeout is how long the source may wait for its replicas.
const changeTimeout = 10 * time.Second

// DeleteRecords removes the records of a partition before an offset. It returns the new log start.
func (c *Client) DeleteRecords(ctx context.Context, key Key, before int64) (int64, error) {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = int32(changeTimeout.Milliseconds())
	partitions := []kmsg.DeleteRecordsRequestTopicPartition{{Partition: key.Partition, Offset: before}}
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: key.Topic, Partitions: partitions}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return -1, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			return p.LowWatermark, kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return -1, errNoAnswer
}

// NewProducer returns a new id for an idempotent producer; -1 after an error.
func (c *Client) NewProducer(ctx context.Context) (id int64, epoch int16, err error) {
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, c)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return -1, 0, err
	}
	return resp.ProducerID, resp.ProducerEpoch, nil
}

// Write is a batch for Produce.
type Write struct {
	Key
	Batch []byte
}

// Written is the source's answer for a Write.
type Written struct {
	Err error
	// Base is the offset of the first record, and Time its timestamp if the source has set one, else -1.
	Base, Time int64
}

// Produce writes batches of different partitions with acks=all. The answers are in their order.
func Produce(ctx context.Context, c *Conn, writes []Write) (all []Written, throttle time.Duration, err error) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(changeTimeout.Milliseconds())
	all = make([]Written, len(writes))
	topics, index := map[string]int{}, map[Key]int{}
	for i, w := range writes {
		all[i].Err, index[w.Key] = kerr.RequestTimedOut, i // unless the answer names it
		at, ok := topics[w.Topic]
		if !ok {
			at, topics[w.Topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: w.Topic})
		}
		req.Topics[at].Partitions = append(req.Topics[at].Partitions,
			kmsg.ProduceRequestTopicPartition{Partition: w.Partition, Records: w.Batch})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, 0, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if i, ok := index[Key{t.Topic, p.Partition}]; ok {
				all[i] = Written{withText(p.ErrorCode, p.ErrorMessage), p.BaseOffset, p.LogAppendTime}
			}
		}
	}
	return all, time.Duration(resp.ThrottleMillis) * time.Millisecond, nil
}
