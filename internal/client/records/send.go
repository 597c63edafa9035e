package records

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/search"
	"chronik/internal/storage/record"
)

// maxSendBytes limits the batch of a record that is sent. With its request, it fits into the 16 MiB that a node takes
// from its admin address.
const maxSendBytes = 16_000_000

// findKeyTime limits the search for the key of one tombstone. It leaves a request of the admin API the time to send it.
const findKeyTime = 10 * time.Second

// Destination names the place for a record.
type Destination struct {
	Topic string
	// Partition is -1 for the partition that Kafka's clients choose for the key, or for any one without a key.
	Partition int32
	DryRun    bool
	// Uncommitted allows a copy of a record whose transaction is not committed. The copy has no transaction.
	Uncommitted bool
	// CopyTo is the topic for the copy of a stored record, if that is another one. The key chooses its partition.
	CopyTo string
	// Schemas is the check for the topic CopyTo, or nil. It adds warnings.
	Schemas *SchemaCheck

	// FindKey sends a tombstone without a Partition to the partitions that have its key. Pace limits that search, and
	// may be nil.
	FindKey bool
	Pace    *Pace

	// WantTicket lets a dry run return a ticket. With that as Ticket, any number of calls write the record once.
	WantTicket bool
	Ticket     string
	// Overwrites: the record may undo a newer one of its key. A ticket allows that only if its dry run knew it.
	Overwrites bool
}

// Send writes one record. Without a time of its own it gets the present one.
func (c *Client) Send(ctx context.Context, to Destination, rec *kgo.Record) (*adminapi.Sent, error) {
	r := Plain(rec)
	if rec.Timestamp.IsZero() {
		r.Timestamp = time.Now().UnixMilli()
	}
	return c.send(ctx, to, r)
}

func (c *Client) send(ctx context.Context, to Destination, r record.Record) (*adminapi.Sent, error) {
	t, err := c.Topic(kadm.WithAuthorizedOps(ctx), to.Topic)
	if err != nil {
		return nil, err
	}
	switch n := len(t.Partitions); {
	case to.DryRun && !slices.Contains(t.AuthorizedOperations, kadm.OpWrite): // a dry run sends no request
		return nil, SendError(to.Topic, kerr.TopicAuthorizationFailed)
	case int(to.Partition) >= n || n == 0:
		return nil, api.Errorf(api.ErrInput, "topic %s has no partition %d: it has %d", to.Topic, to.Partition, n)
	}

	b := batchOf(r)
	var given ticket
	if to.Ticket != "" {
		given, err = parseTicket(to.Ticket)
		if err != nil {
			return nil, err
		}
		if err := given.admits(t, to, r); err != nil {
			return nil, err
		}
		b.SetProducer(given.Producer, 0, 0)
	}
	partitions, warnings, err := c.partitionsFor(ctx, t, to, r, given.partitions)
	if err != nil {
		return nil, err
	}

	sent, err := c.sendToEach(ctx, t, to, b, partitions)
	if err != nil {
		return nil, err
	}
	sent.Warnings = append(sent.Warnings, warnings...)
	if to.DryRun && to.WantTicket {
		sent.Ticket, err = c.newTicket(ctx, t, to, r, partitions)
	}
	return sent, err
}

// partitionsFor returns the partitions that get a record. previewed are those of its ticket, or nil.
func (c *Client) partitionsFor(
	ctx context.Context, t kadm.TopicDetail, to Destination, r record.Record, previewed []int32,
) (partitions []int32, warnings []string, err error) {
	if to.Partition >= 0 {
		return []int32{to.Partition}, nil, nil
	}
	if to.FindKey && IsTombstone(r.Key, r.Value) {
		partitions, warnings, err = c.findKey(ctx, to, r.Key)
		if err != nil {
			return nil, nil, err
		}
	}

	isNew := func(p int32) bool { return !slices.Contains(previewed, p) }
	switch {
	case previewed != nil && slices.ContainsFunc(partitions, isNew):
		return nil, nil, outdated("since the preview, the key has been written to another partition")
	case previewed != nil:
		partitions = previewed
	case partitions != nil:
	case r.Key == nil:
		partitions = []int32{int32(rand.IntN(len(t.Partitions)))}
	default:
		partitions = []int32{HashPartition(r.Key, len(t.Partitions))}
	}
	return partitions, warnings, nil
}

// findKey returns the partitions that have the key of a tombstone; nil if none has it, or if that does not matter.
func (c *Client) findKey(ctx context.Context, to Destination, key []byte) (_ []int32, warnings []string, _ error) {
	index, err := c.KeyIndex(ctx, to.Topic, false)
	if index == nil {
		return nil, nil, err
	}
	index.Pace = to.Pace

	limited, cancel := context.WithTimeout(ctx, findKeyTime)
	defer cancel()
	err = errors.Join(index.Track(key), index.CatchUp(limited))
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, nil, api.Errorf(api.ErrConflict, "nothing was sent, because topic %s could not be searched for the "+
			"tombstone's key within %v: name the partition, or use 'chronik produce', which has no time limit",
			to.Topic, findKeyTime)
	}
	if err != nil {
		return nil, nil, err
	}

	found := index.Partitions(key)
	if found == nil {
		warnings = []string{"no partition has this key, so the tombstone deletes nothing from the topic"}
	}
	return found, warnings, nil
}

// sendToEach writes a batch to each of the partitions.
func (c *Client) sendToEach(
	ctx context.Context, t kadm.TopicDetail, to Destination, b *record.Builder, partitions []int32,
) (first *adminapi.Sent, _ error) {
	for i, partition := range partitions {
		to.Partition = partition
		sent, err := c.SendBatch(ctx, t, to, b)
		switch {
		case err != nil && i > 0 && !to.DryRun:
			// The kind of the error is dropped, because it could say that nothing has changed.
			return nil, api.Errorf(api.ErrUnavailable, "the tombstone has reached only the partitions %v of %v, so "+
				"send it again: %v", partitions[:i], partitions, err)
		case err != nil:
			return nil, err
		case i == 0:
			first = sent
		default:
			first.Others = append(first.Others, adminapi.SentPlace{Partition: partition, Offset: sent.Offset})
		}
	}
	return first, nil
}

// Plain returns a record of the client library as one of a batch. Both share their bytes.
func Plain(rec *kgo.Record) record.Record {
	r := record.Record{Offset: rec.Offset, Timestamp: rec.Timestamp.UnixMilli(), Key: rec.Key, Value: rec.Value}
	for _, h := range rec.Headers {
		r.Headers = append(r.Headers, record.HeaderField(h))
	}
	return r
}

func batchOf(r record.Record) *record.Builder {
	var b record.Builder
	b.Append(r)
	return &b
}

// SendAgain writes a copy of the record at an offset to the end of its partition, or to the topic CopyTo. The copy has
// the same key, value and headers, and the present time.
func (c *Client) SendAgain(ctx context.Context, to Destination, offset int64) (*adminapi.Sent, error) {
	r, outcome, err := c.Get(ctx, to.Topic, to.Partition, offset)
	if err != nil {
		return nil, err
	}
	if r == nil {
		return nil, api.Errorf(api.ErrConflict, "%s has no record at offset %d", api.PartitionName(to.Topic, to.Partition),
			offset)
	}
	if outcome != adminapi.OutcomeCommitted && !to.Uncommitted {
		return nil, api.Errorf(api.ErrConflict,
			"the record at offset %d of %s belongs to %s. Consumers with read_committed "+
				"would get the copy like a committed record. uncommitted=true sends it anyway",
			offset, api.PartitionName(to.Topic, to.Partition), outcome.Describe())
	}
	r.Timestamp = time.Now().UnixMilli()
	if to.CopyTo != "" && to.CopyTo != to.Topic {
		return c.sendCopy(ctx, to, *r)
	}
	return c.send(ctx, to, *r)
}

// sendCopy writes a stored record to the topic CopyTo.
func (c *Client) sendCopy(ctx context.Context, to Destination, r record.Record) (*adminapi.Sent, error) {
	to.Topic, to.Partition = to.CopyTo, -1
	sent, err := c.send(ctx, to, r)
	if err == nil && to.Schemas != nil {
		var g Input
		to.Schemas.checkID(ctx, &g, search.PartKey, r.Key)
		to.Schemas.checkID(ctx, &g, search.PartValue, r.Value)
		sent.Warnings = append(sent.Warnings, g.Warnings...)
	}
	return sent, err
}

// SendBatch writes a batch, and compresses it if it does not fit otherwise. It repeats only a request that was refused
// for its size, so that no record can arrive twice.
func (c *Client) SendBatch(
	ctx context.Context, t kadm.TopicDetail, to Destination, b *record.Builder,
) (*adminapi.Sent, error) {
	name := api.PartitionName(to.Topic, to.Partition)
	if t.Partitions[to.Partition].Leader < 0 {
		return nil, fmt.Errorf("%s: %w", name, ErrNoLeader)
	}

	// A small batch rarely fails for its size, and then the broker says so.
	var limit SizeLimit
	var err error
	large := b.Size() > DefaultMaxBytes
	if to.DryRun || large {
		if limit, err = c.sizeLimit(ctx, to.Topic); err != nil {
			return nil, err
		}
	}

	sent := &adminapi.Sent{Topic: to.Topic, Partition: to.Partition, Offset: -1, DryRun: to.DryRun}
	if to.DryRun && large && !limit.Known {
		sent.Warnings = []string{fmt.Sprintf("the size of %d bytes is not checked, because that needs the operation "+
			"DescribeConfigs on the topic %s", b.Size(), to.Topic)}
	}
	err = limit.Fit(b, FallbackCodecs, func(_ record.Codec, batch []byte) (err error) {
		if len(batch) > maxSendBytes {
			return tooLarge("the record takes more than %d MB: 'chronik produce' can send it", maxSendBytes/1_000_000)
		}
		if !to.DryRun {
			sent.Offset, err = c.produce(ctx, t, to, batch)
		}
		return err
	})
	if errors.Is(err, kerr.MessageTooLarge) {
		err = api.Errorf(api.ErrInput, "%s: %v", name, err)
	}
	return sent, err
}

// produce sends one request, and returns the offset of the batch.
func (c *Client) produce(ctx context.Context, t kadm.TopicDetail, to Destination, batch []byte) (int64, error) {
	name, leader := api.PartitionName(to.Topic, to.Partition), t.Partitions[to.Partition].Leader
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(requestTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: to.Topic, TopicID: t.ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: to.Partition, Records: batch}},
	}}
	resp, err := req.RequestWith(ctx, c.client.Broker(int(leader)))
	if err == nil && (len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1) {
		err = errors.New("the response is not about this partition")
	}
	if err != nil {
		return -1, fmt.Errorf("%s: the record may have been written or not: %w", name, err)
	}
	answer := resp.Topics[0].Partitions[0]
	if answer.ErrorCode == kerr.MessageTooLarge.Code {
		return -1, tooLarge("the record is larger than the topic's max.message.bytes, also with compression")
	}
	return answer.BaseOffset, SendError(name, kafkaerr.FromCode(name, answer.ErrorCode, answer.ErrorMessage))
}

// SendError explains the error of a produce request.
func SendError(name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return api.Errorf(err, "%s: sending needs the operation Write on the topic", name)
	case errors.Is(err, kerr.InvalidRecord), errors.Is(err, kerr.InvalidTimestamp):
		return api.Errorf(api.ErrInput, "%v", err)
	case errors.Is(err, kerr.PolicyViolation), errors.Is(err, kerr.InvalidTopicException):
		return api.Errorf(api.ErrConflict, "%v", err)
	case kerr.IsRetriable(err):
		return fmt.Errorf("the record may have been written or not: %w", err)
	}
	return err
}
