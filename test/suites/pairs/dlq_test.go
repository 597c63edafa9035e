//go:build integration

package pairs

import (
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/kafkamodel"
)

const copyRecord = "errors.deadletterqueue.copy.record.enable"

// dlqReader follows the dead-letter topic closely, so that it sees most records before they can be removed.
type dlqReader struct {
	*jobLog
	position int64
	// unseen counts the records that were removed before the reader came.
	unseen int
}

// remedy is a change of a setting that lets dead-letter records be written.
type remedy struct {
	scope       scope
	name, value string
}

// nextRemedy returns the remedy for the first setting that blocks all dead-letter records, or nil.
func (d *dlqReader) nextRemedy() *remedy {
	switch {
	case d.text(groupScope, groupconfig.DeadLetterTopic) != string(dlqTopic):
		return &remedy{groupScope, groupconfig.DeadLetterTopic, string(dlqTopic)}
	case !d.enabled(dlqTopic, topicconfig.DeadLetters):
		return &remedy{dlqTopic, topicconfig.DeadLetters, "true"}
	case d.number(dlqTopic, "max.message.bytes") < record.HeaderSize:
		return &remedy{dlqTopic, "max.message.bytes", "600"} // for one or two records in a batch
	case d.hasPolicy(dlqTopic, "compact") && !d.enabled(groupScope, copyRecord):
		return &remedy{groupScope, copyRecord, "true"}
	}
	return nil
}

// awaitRecords applies the remedies one by one, so that each obstacle has its turn. The cluster must report each.
func (d *dlqReader) awaitRecords() {
	d.t.Helper()
	for r := d.nextRemedy(); r != nil; r = d.nextRemedy() {
		if d.awaitWrites() > 0 {
			d.expectReport()
		}
		d.change(r.scope, r.name, r.value)
	}

	// The record of a removed job has no key, so a compacted topic refuses it.
	if d.awaitWrites() > 0 && d.hasPolicy(dlqTopic, "compact") {
		d.audit()
		lacksKey := func(j *job) bool { return j.needsDLQ && !j.inDLQ && j.removed }
		if slices.ContainsFunc(slices.Concat(d.jobs[:]...), lacksKey) {
			d.expectReport()
			d.change(dlqTopic, "cleanup.policy", "delete")
		}
	}
	if n := d.awaitWrites(); n != 0 {
		d.t.Fatalf("%d failed jobs have no dead-letter record; the cluster reports %+v", n, d.problems())
	}
	d.checkCounts()
}

// awaitWrites gives the leaders time for a retry, and returns the number of records that are still missing.
func (d *dlqReader) awaitWrites() int {
	if d.readNew(); d.missing() > 0 {
		time.Sleep(2500 * time.Millisecond)
		d.readNew()
	}
	return d.missing()
}

func (d *dlqReader) missing() int {
	n := -d.unseen
	for _, j := range slices.Concat(d.jobs[:]...) {
		if j.needsDLQ && !j.inDLQ {
			n++
		}
	}
	return n
}

func (d *dlqReader) expectReport() {
	d.t.Helper()
	d.events[dlqBlocked] = true
	d.env.Eventually(30*time.Second, "the cluster reports the blocked dead-letter records", func() error {
		problems := d.problems()
		if !slices.ContainsFunc(problems, func(p api.Problem) bool { return p.Kind == finding.DeadLettersWait.Name }) {
			return fmt.Errorf("it reports %+v", problems)
		}
		return nil
	})
	d.checkCounts()
}

// checkCounts compares the numbers that operators see. They are all that remains of a job without a dead-letter topic.
func (d *dlqReader) checkCounts() {
	d.t.Helper()
	time.Sleep(100 * time.Millisecond) // the coordinator learns of the last writes
	failed := slices.DeleteFunc(slices.Concat(d.jobs[:]...), func(j *job) bool { return !j.failed })
	var group struct{ Queue api.Queue }
	testkit.NoErr(d.t, d.Get(1, "/v1/groups/describe?group="+shareGroup, &group))
	if q := group.Queue; q.Failed != int64(len(failed)) || q.UnwrittenDeadLetters != int64(d.missing()) {
		d.t.Fatalf("%d jobs have failed, and %d lack a dead-letter record, but the group has %+v",
			len(failed), d.missing(), q)
	}
}

func (d *dlqReader) readNew() {
	d.t.Helper()
	records, next := d.read(dlqTopic, 0, d.position, readCommitted)
	if r := d.nextRemedy(); r != nil && next > d.position {
		d.t.Fatalf("a dead-letter record is written in spite of %s", r.name)
	}
	if gaps := int(next-d.position) - len(records); gaps > 0 {
		if !d.compacts(dlqTopic) && !d.mayExpire(dlqTopic, time.Now().Add(-time.Hour).UnixMilli()) {
			d.t.Fatalf("%d dead-letter records from offset %d on are lost", gaps, d.position)
		}
		d.unseen += gaps
	}
	d.position = next

	for _, r := range records {
		d.checkRecord(r)
	}
}

func (d *dlqReader) checkRecord(r kafkamodel.Record) {
	d.events[dlqWritten] = true
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	jobs := slices.Concat(d.jobs[:]...)
	at := slices.IndexFunc(jobs, func(j *job) bool {
		return headers[api.DeadLetterHeaderPartition] == fmt.Sprint(j.partition) &&
			headers[api.DeadLetterHeaderOffset] == fmt.Sprint(j.offset)
	})
	if at < 0 || !jobs[at].needsDLQ || jobs[at].inDLQ {
		d.t.Fatalf("a dead-letter record is a duplicate, or its job has not failed: %v", headers)
	}
	j := jobs[at]
	j.inDLQ = true
	if headers[api.DeadLetterHeaderDeliveryCount] != fmt.Sprint(j.deliveries) {
		d.t.Fatalf("%v had %d deliveries, but its dead-letter record has %v", j, j.deliveries, headers)
	}

	var key, value []byte
	if headers[api.DeadLetterHeaderOmitted] != "" {
		d.events[dlqWithoutCopy] = true
		if d.audit(); !j.removed {
			d.t.Fatalf("%v is in the log, but its dead-letter record has %v", j, headers)
		}
	} else if d.enabled(groupScope, copyRecord) {
		key, value = j.key, j.value
	}
	if !sameBytes(r.Key, key) || !sameBytes(r.Value, value) {
		d.t.Fatalf("the dead-letter record of %v has %q=%q, want %q=%q", j, r.Key, r.Value, key, value)
	}
}
