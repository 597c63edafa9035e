// Package records reads and writes the records of a topic for people. The commands and the web console share it.
//
//	Client.Search             pages of records, forwards or backwards, within limits of time and memory
//	Client.Reader             whole records by their offsets
//	Stream                    records as a consumer gets them, also in a group
//	Client.Outcomes           whether the transaction of a record is committed
//	Client.Send               writes one record, and never twice
//	Client.KeyIndex           the partitions that have a key, for its tombstone
//	Printer, ParseRecord      a record as text, and the reverse
//	SchemaCheck               encodes a record with the schemas of its topic
package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
)

// requestTimeout limits the wait for the leaders of a topic.
const requestTimeout = 10 * time.Second

// Client reads and writes records with the permissions of one user.
type Client struct {
	client *kgo.Client
	adm    *kadm.Client
	sizes  func(context.Context) api.PartitionSizes
}

// New returns a Client. sizes asks the nodes for the sizes of partitions. Without it, the client asks for offsets,
// which wakes the idle Raft groups of the topics.
func New(client *kgo.Client, sizes func(context.Context) api.PartitionSizes) *Client {
	return &Client{client: client, adm: kadm.NewClient(client), sizes: sizes}
}

// Errors that pass by themselves.
var (
	ErrNoLeader  = errors.New("there is no leader that answers")
	ErrNoRecords = errors.New("the records have not arrived in time")
)

// Topic returns a topic that the user may describe.
func (c *Client) Topic(ctx context.Context, topic string) (kadm.TopicDetail, error) {
	all, err := c.adm.ListTopics(ctx, topic)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	t := all[topic]
	if t.Err != nil {
		return t, fmt.Errorf("topic %s: %w", topic, t.Err)
	}
	return t, nil
}

// Sizes returns the sizes of the topics. Without a function for them, the bytes are unknown, and an error that comes
// with the sizes names the leaders that do not answer.
func (c *Client) Sizes(ctx context.Context, topics ...string) (api.PartitionSizes, error) {
	if c.sizes != nil {
		return c.sizes(ctx), nil
	}
	if len(topics) == 0 {
		return api.PartitionSizes{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var starts, ends, stables kadm.ListedOffsets
	var startErr, endErr, stableErr error
	var wg sync.WaitGroup
	wg.Go(func() { starts, startErr = c.adm.ListStartOffsets(ctx, topics...) })
	wg.Go(func() { ends, endErr = c.adm.ListEndOffsets(ctx, topics...) })
	wg.Go(func() { stables, stableErr = c.adm.ListCommittedOffsets(ctx, topics...) })
	wg.Wait()
	var missing error
	for _, err := range []error{startErr, endErr, stableErr} {
		silent, err := kafkaerr.MissingParts(err, false)
		if err != nil {
			return nil, err
		}
		missing = cmp.Or(missing, silent)
	}
	sizes := api.PartitionSizes{}
	starts.Each(func(start kadm.ListedOffset) {
		end, hasEnd := ends.Lookup(start.Topic, start.Partition)
		stable, hasStable := stables.Lookup(start.Topic, start.Partition)
		name := api.PartitionName(start.Topic, start.Partition)
		switch err := cmp.Or(start.Err, end.Err, stable.Err); {
		case err == nil && hasEnd && hasStable:
			sizes[name] = api.PartitionSize{Start: start.Offset, End: end.Offset, Stable: stable.Offset, Bytes: -1}
		case errors.Is(err, kerr.NotLeaderForPartition), errors.Is(err, kerr.LeaderNotAvailable):
			missing = cmp.Or(missing, kafkaerr.Incomplete(fmt.Errorf("%s: %w", name, err)))
		}
	})
	return sizes, missing
}
