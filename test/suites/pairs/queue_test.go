//go:build integration

package pairs

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
	"chronik/test/lib/harness/kafkamodel"
)

// plan says how the worker answers the deliveries of a job.
type plan string

const (
	planAccept  plan = "accept"
	planReject  plan = "reject"
	planRelease plan = "release" // once, and then accept
	planExhaust plan = "exhaust" // release each time
	planExpire  plan = "expire"  // no answer at first, and then accept
	planRenew   plan = "renew"   // and then accept
)

// The types of acknowledgements.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

// delivery is the state of a job in the share group.
type delivery struct {
	plan       plan
	deliveries int64
	// The job must not come again before lockedUntil and pausedUntil.
	lockedUntil, pausedUntil time.Time
	// finished: it is accepted, failed, or before the group's start.
	finished bool
	// failed: it is rejected or out of deliveries. Then needsDLQ says whether the group had a dead-letter topic.
	failed, needsDLQ, inDLQ bool
}

// worker is the member of the share group.
type worker struct {
	*member
	log *jobLog
	dlq *dlqReader
	// sessions has the next epoch of the share session with each node.
	sessions map[int]int32
}

func newWorker(c *cluster, log *jobLog) *worker {
	reset := c.text(groupScope, "share.auto.offset.reset")
	for _, j := range slices.Concat(log.jobs[:]...) {
		j.finished = reset == "latest" || reset == "by_duration:PT0S"
	}

	first, second := joinTwo(c, "share", shareGroup)
	second.leave()
	w := &worker{member: first, log: log, dlq: &dlqReader{jobLog: log}, sessions: map[int]int32{}}
	w.pollOnce() // by_duration counts from the first fetch
	return w
}

// pollOnce must get nothing but jobs that are due.
func (w *worker) pollOnce() {
	w.t.Helper()
	w.poll(500 * time.Millisecond)
	w.closeSessions()
}

// finishJobs works until each job is finished or removed, and each failed one has its dead-letter record.
func (w *worker) finishJobs() {
	w.t.Helper()
	limit := 5 * time.Second
	if lock := w.duration("record.lock.duration.ms"); lock < time.Minute {
		limit += lock
	}
	if w.work(limit) != nil {
		w.shortenWaits()
		if j := w.work(time.Minute); j != nil {
			w.t.Fatalf("%v is not delivered: %+v", j, j.delivery)
		}
	}
	w.dlq.awaitRecords()
}

// work returns a job that is still unfinished after the limit, or nil.
func (w *worker) work(limit time.Duration) *job {
	defer w.closeSessions()
	end, nextAudit := time.Now().Add(limit), time.Now()
	for {
		if w.poll(0) > 0 {
			continue // the number of deliveries is bounded
		}
		if time.Now().After(nextAudit) {
			w.log.audit()
			nextAudit = time.Now().Add(10 * time.Second)
		}
		if j := w.unfinishedJob(); j == nil || time.Now().After(end) {
			return j
		}
		time.Sleep(time.Second)
	}
}

func (w *worker) unfinishedJob() *job {
	farFuture := time.Now().AddDate(100, 0, 0).UnixMilli()
	for _, j := range slices.Concat(w.log.jobs[:]...) {
		switch {
		case j.finished || !w.mayGet(j) || w.dueTime(j) > farFuture:
		case j.removed:
			w.events[jobRemoved] = true
		default:
			return j
		}
	}
	return nil
}

// shortenWaits changes the settings that can hold a job back for longer than the test runs, but keeps them in effect.
func (w *worker) shortenWaits() {
	for _, name := range []string{
		"share.delivery.delay.ms", "share.record.lock.duration.ms", "share.release.backoff.ms",
		"share.release.backoff.max.ms",
	} {
		if w.number(groupScope, name) > 1000 {
			w.change(groupScope, name, "1000")
		}
	}
	for _, j := range slices.Concat(w.log.jobs[:]...) {
		j.pausedUntil = time.Time{}
	}
}

// stopScheduling turns off delays, backoff and order. A queue without any of them reads the log in another way, and
// hardly a row has all four settings off.
func (w *worker) stopScheduling() {
	w.change(groupScope, "share.delivery.delay.ms", "0")
	w.change(groupScope, "share.delivery.order", "none")
	w.change(groupScope, "share.release.backoff.mode", "off")
	w.change(jobsTopic, topicconfig.DeliverAt, "false")
}

func (w *worker) mayGet(j *job) bool {
	return w.text(groupScope, "share.isolation.level") == "read_uncommitted" || w.log.isVisible(j)
}

// dueTime returns the time from which a job may be delivered, in milliseconds.
func (w *worker) dueTime(j *job) (ms int64) {
	if delay := w.number(groupScope, "share.delivery.delay.ms"); delay > 0 {
		ms = max(j.timestamp, j.timestamp+delay) // the sum may overflow
	}
	if w.enabled(jobsTopic, topicconfig.DeliverAt) {
		ms = max(ms, j.deliverAt)
	}
	return ms
}

// poll fetches from each leader, and answers for the jobs. It returns their number.
func (w *worker) poll(wait time.Duration) (n int) {
	w.t.Helper()
	for _, node := range slices.Compact(slices.Clone(w.leaders[jobsTopic])) {
		w.heartbeat()
		topic := kmsg.ShareFetchRequestTopic{TopicID: w.jobsID}
		for p, leader := range w.leaders[jobsTopic] {
			if leader == node {
				topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: int32(p)})
			}
		}

		// One leader rounds the number of records up to whole batches, and the other one does not.
		resp := w.request(node, &kmsg.ShareFetchRequest{
			Version: 2, GroupID: &w.group, MemberID: &w.id, ShareSessionEpoch: w.nextEpoch(node), MaxBytes: 1 << 20,
			MaxRecords: 110, ShareAcquireMode: int8(node / 2 % 2), MaxWaitMillis: int32(wait.Milliseconds()),
			Topics: []kmsg.ShareFetchRequestTopic{topic},
		}).(*kmsg.ShareFetchResponse)
		testkit.NoErr(w.t, errorOf(resp.ErrorCode, resp.ErrorMessage))
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				testkit.NoErr(w.t, errorOf(p.ErrorCode, p.ErrorMessage))
				n += w.process(node, p)
			}
		}
	}
	if n > 0 {
		w.dlq.readNew()
	}
	return n
}

func (w *worker) nextEpoch(node int) int32 {
	w.sessions[node]++
	return w.sessions[node] - 1
}

// closeSessions releases all locks.
func (w *worker) closeSessions() {
	if w.t.Failed() {
		return
	}
	for node := range w.sessions {
		resp := w.request(node, &kmsg.ShareAcknowledgeRequest{
			Version: 2, GroupID: &w.group, MemberID: &w.id, ShareSessionEpoch: -1,
		}).(*kmsg.ShareAcknowledgeResponse)
		testkit.NoErr(w.t, errorOf(resp.ErrorCode, resp.ErrorMessage))
	}
	clear(w.sessions)
	for _, j := range slices.Concat(w.log.jobs[:]...) {
		j.lockedUntil = time.Time{}
	}
}

type acknowledgement = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func acknowledgementOf(offset int64, typ int8) acknowledgement {
	return acknowledgement{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{typ}}
}

// process checks all deliveries of a response before it answers any, because order by key forbids two of one key.
func (w *worker) process(node int, p kmsg.ShareFetchResponseTopicPartition) int {
	records, _, err := kafkamodel.Decode(p.Records)
	testkit.NoErr(w.t, err)
	var jobs []*job
	var acks []acknowledgement
	for _, acquired := range p.AcquiredRecords {
		for offset := acquired.FirstOffset; offset <= acquired.LastOffset; offset++ {
			at := slices.IndexFunc(records, func(r kafkamodel.Record) bool { return r.Offset == offset && !r.Marker })
			if at < 0 {
				acks = append(acks, acknowledgementOf(offset, ackGap))
				continue
			}
			j := w.log.jobOf(p.Partition, records[at])
			w.checkDelivery(j, int64(acquired.DeliveryCount))
			jobs = append(jobs, j)
		}
	}

	for _, j := range jobs {
		if j.plan == planRenew {
			w.renew(node, j)
		}
		if typ, answers := w.answer(j); answers {
			acks = append(acks, acknowledgementOf(j.offset, typ))
		}
	}
	if len(acks) > 0 {
		slices.SortFunc(acks, func(a, b acknowledgement) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
		testkit.NoErr(w.t, w.acknowledge(node, p.Partition, acks...))
	}
	return len(jobs)
}

func (w *worker) checkDelivery(j *job, count int64) {
	now := time.Now().Add(skew)
	switch {
	case j.finished:
		w.t.Fatalf("%v is finished, and is delivered: %+v", j, j.delivery)
	case !w.mayGet(j):
		w.t.Fatalf("%v is not committed or behind an open transaction, and is delivered", j)
	case count != j.deliveries+1:
		w.t.Fatalf("%v has the delivery count %d after %d deliveries", j, count, j.deliveries)
	case now.UnixMilli() < w.dueTime(j) || now.Before(j.lockedUntil) || now.Before(j.pausedUntil):
		w.t.Fatalf("%v is early at %v: it is due at %d, %+v", j, now, w.dueTime(j), j.delivery)
	}
	if !j.lockedUntil.IsZero() {
		w.events[lockExpired] = true
	}
	if j.key == nil || w.text(groupScope, "share.delivery.order") != "key" {
		return
	}

	for _, earlier := range w.log.jobs[j.partition] {
		blocks := earlier.offset < j.offset && bytes.Equal(earlier.key, j.key) && !earlier.finished && w.mayGet(earlier)
		if blocks && !earlier.removed {
			w.log.audit()
		}
		if blocks && !earlier.removed {
			w.t.Fatalf("%v overtakes %v", j, earlier)
		}
	}
}

// answer follows the plan of a job, and notes the outcome.
func (w *worker) answer(j *job) (typ int8, answers bool) {
	j.deliveries++
	j.lockedUntil = time.Time{}
	switch first := j.deliveries == 1; {
	case j.plan == planExpire && first:
		j.lockedUntil = time.Now().Add(w.duration("record.lock.duration.ms"))
		return 0, false

	case j.plan == planReject:
		w.noteFailure(j)
		return ackReject, true

	case j.plan == planExhaust || (j.plan == planRelease && first):
		if w.text(groupScope, "share.release.backoff.mode") != "off" {
			j.pausedUntil = time.Now().Add(w.duration("release.backoff.ms"))
		}
		if j.deliveries == w.number(groupScope, "share.delivery.count.limit") {
			w.noteFailure(j)
			w.events[jobExhausted] = true
		}
		return ackRelease, true
	}
	j.finished = true
	return ackAccept, true
}

func (w *worker) noteFailure(j *job) {
	j.finished, j.failed, j.needsDLQ = true, true, w.text(groupScope, groupconfig.DeadLetterTopic) != ""
}

func (w *worker) renew(node int, j *job) {
	var want error
	if !w.enabled(groupScope, "share.renew.acknowledge.enable") {
		want = kerr.InvalidRecordState
	}
	if err := w.acknowledge(node, j.partition, acknowledgementOf(j.offset, ackRenew)); !errors.Is(err, want) {
		w.t.Fatalf("the renewal of %v gets %v, want %v", j, err, want)
	}
}

func (w *worker) acknowledge(node int, partition int32, acks ...acknowledgement) error {
	resp := w.request(node, &kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: &w.group, MemberID: &w.id, ShareSessionEpoch: w.nextEpoch(node),
		IsRenewAck: acks[0].AcknowledgeTypes[0] == ackRenew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID: w.jobsID,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{
				{Partition: partition, AcknowledgementBatches: acks},
			},
		}},
	}).(*kmsg.ShareAcknowledgeResponse)
	if err := errorOf(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	p := resp.Topics[0].Partitions[0]
	return errorOf(p.ErrorCode, p.ErrorMessage)
}
