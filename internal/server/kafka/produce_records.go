package kafka

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/server/validation"
	"chronik/internal/storage/record"
)

// This file checks single records, for topics that validate schemas or have delayed jobs.

const (
	// maxBadRecords is how many records of a batch an error names. Each has a text of its own.
	maxBadRecords = 20
	// maxLargeInspections is the number of batches with large records that the node inspects at the same time. Each
	// needs memory for one record, and for its tree if it is JSON.
	maxLargeInspections = 4
)

// inspections has what the checks of all batches share.
type inspections struct {
	validator *validation.Validator
	// large has a token for each batch with a large record.
	large chan struct{}
}

// checked returns a batch that the topic accepts, or that is the retry of a stored one. A retry may break rules that
// the batch once met, because it has aged or the settings have changed. An error would tell its producer that it is not
// stored, and the application would write it again.
func (c *produce) checked(rules *writeRules, p Partition, records []byte) (record.Batch, error) {
	batch, err := c.inspected(rules, p, records)
	if err == nil {
		return batch, nil
	}

	if header, malformed := record.Header(records); malformed == nil && !header.IsControl() && p.Stored(header) {
		return record.Validate(records, record.ValidateOptions{})
	}
	return batch, err
}

// inspected is writeRules.check, and also checks each record if the topic asks for that. It may wait for the schema
// registry. Meanwhile the connection's next requests wait, so that batches keep their order.
func (c *produce) inspected(rules *writeRules, p Partition, records []byte) (record.Batch, error) {
	if !rules.DeliverAt && !rules.Validation.On() {
		return rules.check(c.req.Version, records, nil)
	}
	in := &inspector{rules: *rules, large: c.h.inspections.large}
	defer in.release() // after a panic
	if rules.Validation.On() {
		in.schemas = c.h.inspections.validator.Batch(&c.lookups, rules.topic.Name, rules.Validation)
	}
	batch, err := rules.check(c.req.Version, records, in)
	in.release()
	for err == nil && in.schemas != nil && c.awaitSchemas(in.schemas) {
		in.bad, in.badTimes = recordError{}, 0
		_, err = record.Validate(batch.Bytes(), record.ValidateOptions{Inspector: in})
		in.release()
		rules.date(batch) // Validate has undone it
	}
	if err != nil {
		return batch, err
	}
	err = in.result()
	if err != nil && p.Stored(batch) {
		return batch, err // checked accepts the retry, so its producer must not be reported
	}
	if in.badTimes > 0 {
		c.h.inspections.validator.ReportDeliveryTimes(rules.topic.Name, c.from.Sender(), in.badTimes, in.timeFault)
	}
	// A topic that only counts would report the records of a refused batch as stored.
	if in.schemas != nil && (in.badTimes == 0 || !rules.Validation.OnlyCount) {
		in.schemas.Report(c.from.Sender())
	}
	return batch, err
}

func (c *produce) awaitSchemas(b *validation.Batch) (again bool) {
	defer waits(c.ctx)()
	return b.Again(c.ctx)
}

// inspector finds the invalid records of one batch. It implements record.Inspector.
type inspector struct {
	rules   writeRules
	schemas *validation.Batch // nil without validation
	bad     recordError
	// badTimes counts the records with an invalid delivery time. timeFault is the reason for the last one.
	badTimes  int
	timeFault validation.TimeFault

	large    chan struct{}
	reserved bool
}

func (in *inspector) Reserve() {
	if !in.reserved {
		in.large <- struct{}{}
		in.reserved = true
	}
}

func (in *inspector) release() {
	if in.reserved {
		<-in.large
		in.reserved = false
	}
}

func (in *inspector) Inspect(r *record.View) {
	var err error
	if in.rules.DeliverAt {
		var fault validation.TimeFault
		if fault, err = in.rules.checkDeliverAt(r); err != nil {
			in.badTimes, in.timeFault = in.badTimes+1, fault
		}
	}
	if err == nil && in.schemas != nil {
		err = in.schemas.Check(r)
	}
	if err != nil && len(in.bad.offsets) < maxBadRecords {
		in.bad.offsets = append(in.bad.offsets, r.Index)
		in.bad.causes = append(in.bad.causes, err.Error())
	}
}

// result returns why the batch is not accepted, or nil.
func (in *inspector) result() error {
	topic := in.rules.topic.Name
	if bad := &in.bad; len(bad.offsets) > 0 {
		bad.reason = fmt.Sprintf("topic %s refuses record %d of the batch: %s", topic, bad.offsets[0], bad.causes[0])
		return bad
	}
	if in.schemas != nil && in.schemas.Err() != nil {
		// All clients repeat this code, and know that nothing was stored.
		return failf(kerr.NotEnoughReplicas, "topic %s validates schemas, and %v", topic, in.schemas.Err())
	}
	return nil
}

// checkDeliverAt refuses a delayed job whose time cannot be read, or which retention could remove before that time.
// The fault is for operators. The error is for the producer, and quotes the header.
func (r *writeRules) checkDeliverAt(job *record.View) (validation.TimeFault, error) {
	text, found := job.Header(record.DeliverAtHeader)
	if !found {
		return "", nil
	}
	at, err := record.ParseDeliverAt(text)
	if err != nil {
		return validation.UnreadableTime, err
	}
	written := r.now
	if !r.LogAppendTime && job.Timestamp >= 0 {
		written = min(written, job.Timestamp)
	}
	expires := r.Delete && r.RetentionMs >= 0
	if expires && at > r.now && at-written > r.RetentionMs {
		return validation.ExpiredTime, fmt.Errorf("the time %s in the header %s lies beyond the retention: "+
			"retention.ms keeps the record until %s", formatMillis(at), record.DeliverAtHeader,
			formatMillis(written+r.RetentionMs))
	}
	return "", nil
}

func formatMillis(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }
