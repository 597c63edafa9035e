package kafka

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// writeRules are a topic's settings that decide whether a batch is accepted.
type writeRules struct {
	topicconfig.Values
	topic *metadata.Topic
	now   int64
	// appendTime is the clock for the dates that this node gives to batches.
	appendTime func() time.Time
}

func (h *produceRequests) writeRules(t *metadata.Topic) writeRules {
	r := writeRules{Values: h.settingsOf(t), topic: t, now: h.wall().UnixMilli(), appendTime: h.appendTime}
	if r.LogAppendTime {
		r.now = h.appendTime().UnixMilli()
	}
	return r
}

// appendOptions returns the options of a write. acks=all waits for min.insync.replicas, and never for more replicas
// than there are.
func (r *writeRules) appendOptions(mp *metadata.Partition, acks int16, timeout time.Duration) partition.AppendOptions {
	return partition.AppendOptions{
		Acks: acks, Timeout: timeout, RaftGroup: mp.RaftGroup,
		MinISR: availability.MinInsync(r.MinInsyncReplicas, voters(mp)),
	}
}

// check validates the records of one partition and returns the batch to
// propose. The batch is empty if there are no records. in may be nil.
func (r *writeRules) check(version int16, records []byte, in record.Inspector) (record.Batch, error) {
	if len(records) == 0 && version < 3 {
		return record.Batch{}, nil
	}
	b, err := r.oneBatch(version, records, in)
	if refused, ok := errors.AsType[*record.RefusedError](err); ok {
		err = r.explain(refused)
	}
	if err != nil {
		return record.Batch{}, fmt.Errorf("topic %s: %w", r.topic.Name, err)
	}
	if err := r.checkHeader(version, b); err != nil {
		return record.Batch{}, err
	}
	r.date(b)
	return b, nil
}

// date gives a validated batch the current time, if the topic has LogAppendTime or the records have no timestamps.
func (r *writeRules) date(b record.Batch) {
	if r.LogAppendTime {
		record.SetLogAppendTime(b.Bytes(), r.now)
	} else {
		record.DateUndated(b, r.appendTime)
	}
}

// magicAt is the position of the magic, in messages of magic 0 and 1 and in batches.
const magicAt = 16

// oneBatch returns the records as one valid batch of magic 2.
func (r *writeRules) oneBatch(version int16, records []byte, in record.Inspector) (record.Batch, error) {
	switch {
	case len(records) == 0:
		return record.Batch{}, failf(kerr.InvalidRecord, "a produce request needs one record batch for each partition")
	case len(records) <= magicAt:
		return record.Batch{}, failf(kerr.CorruptMessage, "%d bytes are too few for a batch", len(records))
	case r.MaxMessageBytes == 0: // package record would take it for no limit
		return record.Batch{}, failf(kerr.MessageTooLarge, "max.message.bytes is 0, so no batch fits")
	}
	opt := r.validation()
	magic := int8(records[magicAt])
	if magic == 0 || magic == 1 {
		if version >= 3 {
			return record.Batch{}, failf(kerr.InvalidRecord, "produce version %d takes batches of magic 2, not %d",
				version, magic)
		}
		batch, err := record.UpConvert(records, opt)
		if err != nil {
			return record.Batch{}, err
		}
		if in != nil {
			return record.Validate(batch, record.ValidateOptions{Inspector: in})
		}
		return record.Header(batch)
	}
	opt.Inspector = in
	return record.Validate(records, opt)
}

func (r *writeRules) validation() record.ValidateOptions {
	return record.ValidateOptions{
		MaxBytes: r.MaxMessageBytes, RequireKeys: r.Compact, LogAppendTime: r.LogAppendTime,
		Times: record.TimesAround(r.now, r.TimestampBeforeMs, r.TimestampAfterMs),
	}
}

// checkHeader refuses batches that a client may not write.
func (r *writeRules) checkHeader(version int16, b record.Batch) error {
	switch {
	case b.IsControl():
		return failf(kerr.InvalidRecord, "a client may not write control records")
	case b.Codec() == record.Zstd && version <= produceMaxZstdless && version >= 3:
		return failf(kerr.UnsupportedCompressionType, "zstd needs produce version 7 or newer")
	}
	return nil
}

// explain returns the error for the producer, with a text for each record (KIP-467).
func (r *writeRules) explain(refused *record.RefusedError) *recordError {
	e := &recordError{code: lookupError(refused), reason: r.reason(refused.Cause)}
	for _, bad := range refused.Records {
		e.offsets, e.causes = append(e.offsets, bad.Index), append(e.causes, "topic "+r.topic.Name+": "+r.reason(bad))
	}
	return e
}

func (r *writeRules) reason(bad record.Refusal) string {
	switch bad.Fault {
	case record.TooNew:
		return fmt.Sprintf("a record's time is %d ms ahead of the broker's clock; the topic allows %d",
			bad.Timestamp-r.now, r.TimestampAfterMs)
	case record.TooOld:
		return fmt.Sprintf("a record's time is %d ms behind the broker's clock; the topic allows %d",
			uint64(r.now-bad.Timestamp), r.TimestampBeforeMs) // the difference can exceed an int64
	case record.OwnAppendTime:
		return record.ErrTimestampType.Error()
	default:
		return "a compacted topic takes only records with a key"
	}
}
