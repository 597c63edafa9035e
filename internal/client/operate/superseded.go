package operate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/records"
	"chronik/internal/cluster/topicconfig"
)

// In a compacted topic, the last record of a key is its value. So a copy of an old record, written to the end of the
// log, undoes all later writes of that key. This file finds those writes. It cannot exclude one that arrives between
// the check and the copy, because Kafka has no conditional write.

// supersededPage is the number of records in one read of the log.
const supersededPage = 10_000

// ErrCheckTimeout means that the time was over before the end of the log.
var ErrCheckTimeout = errors.New("the later records could not be read in time")

type digest [sha256.Size]byte

// keyVersion is a record of a tracked key.
type keyVersion struct {
	offset    int64
	key       digest
	content   digest
	tombstone bool
}

// KeyTracker follows the keys of some records to the end of their partition. It reads each record once, and its memory
// depends only on the number of tracked records.
type KeyTracker struct {
	partition kafkaext.TopicPartition
	// next is the first offset that has not been read.
	next int64
	// tracked has nil for a record that has not been read, is not in the log, or has no key.
	tracked map[int64]*keyVersion
	// latest has the last record of each tracked key that is not aborted.
	latest map[digest]keyVersion
}

// NewKeyTracker needs at least one offset.
func NewKeyTracker(p kafkaext.TopicPartition, offsets []int64) *KeyTracker {
	k := &KeyTracker{
		partition: p, next: slices.Min(offsets), tracked: map[int64]*keyVersion{}, latest: map[digest]keyVersion{},
	}
	for _, offset := range offsets {
		k.tracked[offset] = nil
	}
	return k
}

// CatchUp reads all records that were acknowledged before the call. It can be repeated after any error.
func (k *KeyTracker) CatchUp(ctx context.Context, c *Cluster, late func() bool) error {
	start, end, err := c.Bounds(ctx, k.partition)
	if err != nil {
		return err
	}

	name := api.PartitionName(k.partition.Topic, k.partition.Partition)
	for k.next = max(k.next, start); k.next < end; {
		page, err := c.Records.Scan(ctx, &records.Query{
			Topic: k.partition.Topic, Partition: k.partition.Partition, Limit: supersededPage, Whole: true,
			Next: param.Offsets{k.partition.Partition: k.next},
		})
		if err != nil {
			return err
		}
		if len(page.Summary.Errors) > 0 {
			return api.Errorf(records.ErrNoRecords, "%s: %s", name, page.Summary.Errors[0].Error)
		}
		next := page.Summary.Next[k.partition.Partition]
		if next <= k.next {
			return fmt.Errorf("%s: %w", name, records.ErrNoRecords)
		}

		for i := range page.Matches {
			k.observe(&page.Matches[i])
		}
		if k.next = next; k.next < end && late() {
			return ErrCheckTimeout
		}
	}
	return nil
}

func (k *KeyTracker) observe(r *records.Match) {
	if r.Whole.Key == nil {
		return
	}
	key := digest(sha256.Sum256(r.Whole.Key))
	_, isTracked := k.tracked[r.Offset]
	_, hasTrackedKey := k.latest[key]
	if !isTracked && !hasTrackedKey {
		return
	}

	v := keyVersion{offset: r.Offset, key: key, content: contentOf(r.Whole), tombstone: r.Whole.Value == nil}
	if isTracked {
		k.tracked[r.Offset] = &v
	}
	// An open transaction may still commit, so only an aborted record replaces nothing.
	if r.Transaction != adminapi.OutcomeAborted || !hasTrackedKey {
		k.latest[key] = v
	}
}

// contentOf identifies the value and the headers of a record. A redriven job has the content of its original.
func contentOf(r *kgo.Record) digest {
	h := sha256.New()
	add := func(b []byte) {
		fmt.Fprint(h, b == nil, len(b), ":")
		h.Write(b)
	}
	add(r.Value)
	for _, header := range r.Headers {
		if !IsRetryHeader(header.Key) {
			add([]byte(header.Key))
			add(header.Value)
		}
	}
	return digest(h.Sum(nil))
}

// RemovedFromLog is the harm of a record that compaction or retention has removed. The tombstone that has replaced it
// may be gone, too.
const RemovedFromLog = "the record has been removed, so a copy may overwrite a newer value or restore a deleted key"

// Harm says what a copy of a tracked record would undo. It returns "" if the record is the current value of its key.
func (k *KeyTracker) Harm(offset int64) string {
	own := k.tracked[offset]
	if own == nil {
		return RemovedFromLog
	}
	switch latest := k.latest[own.key]; {
	case latest.offset <= offset || latest.content == own.content:
		return ""
	case latest.tombstone:
		return fmt.Sprintf("a copy restores the key that the tombstone at offset %d has deleted", latest.offset)
	default:
		return fmt.Sprintf("a copy overwrites the newer value of its key at offset %d", latest.offset)
	}
}

// IsCompacted reports whether a topic is compacted. Without the permission to know that, it returns a warning.
func (c *Cluster) IsCompacted(ctx context.Context, topic string) (compacted bool, warning string, _ error) {
	t, err := c.Records.Topic(kadm.WithAuthorizedOps(ctx), topic)
	if err != nil {
		return false, "", err
	}
	if !slices.Contains(t.AuthorizedOperations, kadm.OpDescribeConfigs) { // the request would be logged as denied
		return false, fmt.Sprintf("If topic %s is compacted, a copy overwrites newer values of its key. Checking that "+
			"needs the operation DescribeConfigs on the topic.", topic), nil
	}

	values, err := c.topicValues(ctx, topic)
	return topicconfig.Effective(nil, nil, values).Compact, "", err
}

// ResendWarnings says what a copy of a record at the end of its partition would undo. A check that fails is a warning,
// too: the request for the copy has the better error.
func (c *Cluster) ResendWarnings(ctx context.Context, topic string, partition int32, offset int64) []string {
	compacted, warning, err := c.IsCompacted(ctx, topic)
	switch {
	case err != nil:
		return []string{fmt.Sprintf("If topic %s is compacted, a copy overwrites newer values of its key. Its settings "+
			"could not be read: %v.", topic, err)}
	case warning != "":
		return []string{warning}
	case !compacted:
		return nil
	}

	keys := NewKeyTracker(kafkaext.TopicPartition{Topic: topic, Partition: partition}, []int64{offset})
	err = keys.CatchUp(ctx, c, AfterAThird(ctx))
	harm := keys.Harm(offset)
	if err != nil {
		harm = fmt.Sprint("a copy may overwrite a newer value of its key: ", err)
	}
	if harm == "" {
		return nil
	}
	return []string{fmt.Sprintf("Topic %s is compacted, and %s.", topic, harm)}
}

// Bounds returns the first offset of a partition, and one after all batches that were acknowledged before the call.
func (c *Cluster) Bounds(ctx context.Context, p kafkaext.TopicPartition) (start, end int64, _ error) {
	const earliest, latest = -2, -1
	var bounds [2]int64
	for i, timestamp := range []int64{earliest, latest} {
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition = p.Partition
		asked.Timestamp = timestamp
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{
			{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{asked}},
		}

		resp, err := req.RequestWith(ctx, c.client)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return 0, 0, cmp.Or(err, records.ErrNoLeader)
		}
		answer := resp.Topics[0].Partitions[0]
		if err := kafkaerr.FromCode(api.PartitionName(p.Topic, p.Partition), answer.ErrorCode, nil); err != nil {
			return 0, 0, err
		}
		bounds[i] = answer.Offset
	}
	return bounds[0], bounds[1], nil
}
