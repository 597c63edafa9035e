package share

import (
	"fmt"
	"strings"
	"time"

	"chronik/internal/base/api"
)

// This file tells operators about jobs that a schedule holds back or loses (rules Q18 and Q19). All needs the lock.

// reportRemovedFor is how long 'chronik status' shows that jobs were removed.
const reportRemovedFor = time.Hour

// removal counts the unfinished records that have left the log.
type removal struct {
	at       int64 // of the last one; 0 without one
	unlogged int64
}

// skipRemoved finishes the records below the start of the log.
func (q *queue) skipRemoved() {
	q.noteRemoved(q.state.SkipTo(q.replica.LogStartOffset()))
	q.flush()
}

func (q *queue) noteRemoved(records int64) {
	if records > 0 {
		q.all.removed.Add(records)
		q.removal.at = q.all.now()
		q.removal.unlogged += records
	}
}

// scheduleProblems returns the problems of a leader's schedule. Their texts are the same in all partitions of a topic.
func (q *queue) scheduleProblems() (all []api.Problem) {
	if !q.isScheduled() {
		return nil
	}
	s, now, size := &q.scheduling, q.all.now(), q.state.Size()
	note := func(kind, text, advice string) {
		text = fmt.Sprintf(text, q.of.Topic)
		all = append(all, api.Problem{Kind: kind, Level: api.LevelNote, Text: text, Advice: advice})
	}
	if s.err != nil && now-s.failingSince >= int64(blockedAfter) {
		all = append(all, api.Problem{
			Kind: api.JobsHeldBack, Level: api.LevelWarning, Advice: "see the other problems. The leader tries again",
			Text: fmt.Sprintf("further jobs of %s cannot be read: %v", q.of.Topic, s.err),
		})
	}
	// The margin keeps the note while the schedule is filled up again and again.
	const margin = maxScheduleBytes / 16
	if size.Ready == 0 && scanRoom(size, q.all.scheduleBytes.Load()+margin) == 0 && q.needsScan() {
		note(api.JobsHeldBack, "the leader's memory for waiting jobs is full, so later jobs of %s can be late",
			"spread the jobs over more partitions and nodes, or give long delays and slow keys a topic of their own")
	}
	if s.retentionMs > 0 && (s.Delay >= s.retentionMs || s.outlives > q.all.opt.Wall().UnixMilli()) {
		note(api.JobsRemoved, "retention can remove delayed jobs of %s before they are due",
			"raise the topic's retention.ms")
	}
	if s.compacted {
		note(api.JobsRemoved, "compaction removes a delayed job of %s if a later record has its key",
			"set the topic's cleanup.policy to delete, unless you want that")
	}
	if q.removal.at > 0 && now-q.removal.at < int64(reportRemovedFor) {
		note(api.JobsRemoved, "unfinished jobs were removed from %s within the last hour",
			"the leader's log has their number. Check the topic's retention.ms, retention.bytes and cleanup.policy")
	}
	return all
}

// note returns the text of api.PartitionQueue.Note.
func (q *queue) note() string {
	var texts []string
	for _, p := range q.scheduleProblems() {
		texts = append(texts, strings.ToUpper(p.Text[:1])+p.Text[1:]+"; "+p.Advice+".")
	}
	s := &q.scheduling
	if q.isScheduled() && s.OrderByKey && s.hold.Until > q.all.time().Elapsed {
		texts = append(texts, fmt.Sprintf("The leader has changed, so older jobs with a key count as delayed for "+
			"%v. Workers of the last leader may still have them. This ends by itself.", s.lock))
	}
	return strings.Join(texts, " ")
}
