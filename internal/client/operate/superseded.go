package operate

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/cluster/topicconfig"
)

// In a compacted topic, the last record of a key is its value. So a copy of an old record, written to the end of the
// log, undoes all later writes of that key. This file finds those writes. It cannot exclude one that arrives between
// the check and the copy, because Kafka has no conditional write.

// supersededPage is the number of records in one read of the log.
const supersededPage = 10_000

// errCheckTimeout means that the time was over before the end of the log.
var errCheckTimeout = errors.New("the later records could not be read in time")

type digest [sha256.Size]byte

// keyVersion is a record of a tracked key.
type keyVersion struct {
	offset    int64
	key       digest
	content   digest
	tombstone bool
}

// keyTracker follows the keys of some records to the end of their partition. It reads each record once, and its memory
// depends only on the number of tracked records.
type keyTracker struct {
	partition topicPartition
	// next is the first offset that has not been read.
	next int64
	// tracked has nil for a record that has not been read, is not in the log, or has no key.
	tracked map[int64]*keyVersion
	// latest has the last record of each tracked key that is not aborted.
	latest map[digest]keyVersion
}

// newKeyTracker needs at least one offset.
func newKeyTracker(p topicPartition, offsets []int64) *keyTracker {
	k := &keyTracker{
		partition: p, next: slices.Min(offsets), tracked: map[int64]*keyVersion{}, latest: map[digest]keyVersion{},
	}
	for _, offset := range offsets {
		k.tracked[offset] = nil
	}
	return k
}

// catchUp reads all records that were acknowledged before the call. It can be repeated after any error.
func (k *keyTracker) catchUp(ctx context.Context, c *Cluster, late func() bool) error {
	start, end, err := c.boundsOf(ctx, k.partition)
	if err != nil {
		return err
	}

	name := records.PartitionName(k.partition.topic, k.partition.number)
	for k.next = max(k.next, start); k.next < end; {
		page, err := c.Records.Scan(ctx, &records.Query{
			Topic: k.partition.topic, Partition: k.partition.number, Limit: supersededPage, Whole: true,
			Next: param.Offsets{k.partition.number: k.next},
		})
		if err != nil {
			return err
		}
		if len(page.Summary.Errors) > 0 {
			return api.Errorf(records.ErrNoRecords, "%s: %s", name, page.Summary.Errors[0].Error)
		}
		next := page.Summary.Next[k.partition.number]
		if next <= k.next {
			return fmt.Errorf("%s: %w", name, records.ErrNoRecords)
		}

		for i := range page.Matches {
			k.observe(&page.Matches[i])
		}
		if k.next = next; k.next < end && late() {
			return errCheckTimeout
		}
	}
	return nil
}

func (k *keyTracker) observe(r *records.Match) {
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
		if !isRetryHeader(header.Key) {
			add([]byte(header.Key))
			add(header.Value)
		}
	}
	return digest(h.Sum(nil))
}

// removedFromLog is the harm of a record that compaction or retention has removed. The tombstone that has replaced it
// may be gone, too.
const removedFromLog = "the record has been removed, so a copy may overwrite a newer value or restore a deleted key"

// harm says what a copy of a tracked record would undo. It returns "" if the record is the current value of its key.
func (k *keyTracker) harm(offset int64) string {
	own := k.tracked[offset]
	if own == nil {
		return removedFromLog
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

// isCompacted reports whether a topic is compacted. Without the permission to know that, it returns a warning.
func (c *Cluster) isCompacted(ctx context.Context, topic string) (compacted bool, warning string, _ error) {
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
	compacted, warning, err := c.isCompacted(ctx, topic)
	switch {
	case err != nil:
		return []string{fmt.Sprintf("If topic %s is compacted, a copy overwrites newer values of its key. Its settings "+
			"could not be read: %v.", topic, err)}
	case warning != "":
		return []string{warning}
	case !compacted:
		return nil
	}

	keys := newKeyTracker(topicPartition{topic, partition}, []int64{offset})
	err = keys.catchUp(ctx, c, afterAThird(ctx))
	harm := keys.harm(offset)
	if err != nil {
		harm = fmt.Sprint("a copy may overwrite a newer value of its key: ", err)
	}
	if harm == "" {
		return nil
	}
	return []string{fmt.Sprintf("Topic %s is compacted, and %s.", topic, harm)}
}

// withoutSuperseded returns the jobs of one partition that undo no later write. The others get their result.
func (s *retryRun) withoutSuperseded(ctx context.Context, jobs []unsentJob) ([]unsentJob, error) {
	if !slices.ContainsFunc(jobs, func(job unsentJob) bool { return job.record.Key != nil }) {
		return jobs, nil
	}
	p := jobs[0].letter.queue()
	keys, err := s.trackerOf(ctx, p)
	if err != nil || keys == nil {
		return jobs, err
	}

	// Each batch reads what was written since the last one, which keeps the time between check and write short.
	err = keys.catchUp(ctx, s.c, s.late)
	timedOut := errors.Is(err, errCheckTimeout)
	if err != nil && !timedOut {
		return nil, err
	}

	return slices.DeleteFunc(jobs, func(job unsentJob) bool {
		harm, remedy := keys.harm(job.letter.Offset), "'chronik group redrive --overwrite' sends it anyway"
		switch {
		case job.record.Key == nil:
			return false
		case job.fromCopy: // a new topic of the same name has another record at the offset
			harm = removedFromLog
		case timedOut:
			harm, remedy = err.Error(), "'chronik group redrive' has no time limit"
		case harm == "":
			return false
		}
		s.finish(job.letter, -1, fmt.Sprintf("the topic is compacted, and %s; %s", harm, remedy))
		return true
	}), nil
}

// trackerOf returns the tracker for the jobs of a partition, or nil if they need no check.
func (s *retryRun) trackerOf(ctx context.Context, p topicPartition) (*keyTracker, error) {
	if keys, known := s.trackers[p]; known {
		return keys, nil
	}
	compacted, warning, err := s.c.isCompacted(ctx, p.topic)
	if err != nil {
		return nil, err
	}

	s.trackers[p] = nil
	switch {
	case warning != "":
		s.warn(warning)
	case compacted && s.overwrite:
		s.warn(fmt.Sprintf("Topic %s is compacted, so each redriven record becomes the current value of its key.",
			p.topic))
	case compacted:
		var offsets []int64
		for _, one := range s.left {
			if one.queue() == p {
				offsets = append(offsets, one.Offset)
			}
		}
		s.trackers[p] = newKeyTracker(p, offsets)
	}
	return s.trackers[p], nil
}
