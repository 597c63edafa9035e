package share

import (
	"fmt"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// This file tells operators about jobs that are held back or removed (rules Q18 and Q19). The methods need the lock.

// reportRemovedFor is how long 'chronik status' shows that jobs were removed.
const reportRemovedFor = time.Hour

// removal counts the unfinished records that have left the log.
type removal struct {
	at       int64 // of the last one; 0 without one
	unlogged int64
	// oldGapsEnd is the log's clean offset if the group stood at the log start when its state was loaded. The gaps
	// below it may be older than the group.
	oldGapsEnd int64
}

// risks says how the settings of a topic can remove the jobs of a group.
type risks struct {
	compacted bool
	// delayExpires and backoffExpires: the retention is no longer than that wait.
	delayExpires, backoffExpires bool
}

func (r risks) problems(topic string) (all []api.Problem) {
	if r.delayExpires {
		all = append(all, finding.JobsRemoved.Advise("raise the topic's retention.ms").
			Textf("retention can remove delayed records of %s before they are due", topic))
	}
	if r.backoffExpires {
		all = append(all, finding.JobsRemoved.Advise("raise the topic's retention.ms, or shorten the group's backoff").
			Textf("retention can remove records of %s during their retry backoff", topic))
	}
	if r.compacted {
		all = append(all, finding.JobsRemoved.Advise("set the topic's cleanup.policy to delete, unless you want that").
			Textf("compaction removes a waiting record of %s if a later one has its key", topic))
	}
	return all
}

// skipRemoved finishes the records below the start of the log.
func (q *queue) skipRemoved() {
	q.state.SkipTo(q.replica.LogStartOffset())
	q.flush()
}

// noteRemoved takes the removed records that the state has found.
func (q *queue) noteRemoved() {
	if q.state == nil {
		return
	}
	if records := q.state.TakeRemoved(); records > 0 {
		q.all.removed.Add(records)
		q.removal.at = q.all.now()
		q.removal.unlogged += records
	}
}

func (q *queue) reportsRemoval() bool {
	return q.removal.at > 0 && q.all.now()-q.removal.at < int64(reportRemovedFor)
}

// jobProblems returns the problems of a leader's jobs. Their texts are the same in all partitions of a topic.
func (q *queue) jobProblems() []api.Problem {
	if q.state == nil {
		return nil
	}
	risks := q.scheduling.risks
	risks.delayExpires = risks.delayExpires || q.scheduling.outlives > q.all.opt.Wall().UnixMilli()

	all := append(q.scheduleProblems(), risks.problems(q.of.Topic)...)
	if q.reportsRemoval() {
		all = append(all, finding.JobsRemoved.
			Advise("the leader's log has their number. Check the topic's retention.ms, retention.bytes and "+
				"cleanup.policy").
			Textf("unfinished records were removed from %s within the last hour", q.of.Topic))
	}
	return all
}

func (q *queue) scheduleProblems() (all []api.Problem) {
	if !q.isScheduled() {
		return nil
	}
	s, size := &q.scheduling, q.state.Size()
	if s.err != nil && q.all.now()-s.failingSince >= int64(blockedAfter) {
		all = append(all, finding.JobsHeldBack.RaiseIf(true).Advise("see the other problems. The leader tries again").
			Textf("further records of %s cannot be read: %v", q.of.Topic, s.err))
	}

	// The margin keeps the note while the schedule is filled up again and again.
	const margin = maxScheduleBytes / 16
	if size.Ready == 0 && scanRoom(size, q.all.scheduleBytes.Load()+margin) == 0 && q.needsScan() {
		all = append(all, finding.JobsHeldBack.
			Advise("spread the records over more partitions and nodes, or give long delays and slow keys a "+
				"topic of their own").
			Textf("the leader's memory for waiting records is full, so later records of %s can be delivered late",
				q.of.Topic))
	}
	return all
}

// note returns the text of api.PartitionQueue.Note.
func (q *queue) note() string {
	texts := sentences(q.jobProblems())
	s := &q.scheduling
	if q.isScheduled() && s.OrderByKey && s.hold.Until > q.all.time().Elapsed {
		texts = append(texts, fmt.Sprintf("The leader has changed, so older records with a key count as delayed for "+
			"%v. Workers of the last leader may still have them. This ends by itself.", s.lock))
	}
	return strings.Join(texts, " ")
}

func sentences(problems []api.Problem) (texts []string) {
	for _, p := range problems {
		texts = append(texts, strings.ToUpper(p.Text[:1])+p.Text[1:]+"; "+p.Advice+".")
	}
	return texts
}
