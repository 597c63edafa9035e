package share

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/share/deadletter"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
)

const (
	// writeAgainAfter is the pause after dead-letter records could not be written.
	writeAgainAfter = time.Second
	// blockedAfter is the time for which writes must fail before operators are told. An election takes less.
	blockedAfter = 10 * time.Second
)

// DeadLetters has the methods of *deadletter.Writer that a queue uses.
type DeadLetters interface {
	Fate(group string) sharestate.Fate
	Check(group, source string) *api.Problem
	Write(ctx context.Context, job *deadletter.Job) error
}

// deadLetterState is the work of a queue on its dead-letter records.
type deadLetterState struct {
	writing  bool // a goroutine writes them
	reminded bool // the answer to a Read is on its way
	// err is the error of the last write, from the time failedAt. No write has succeeded since failingSince.
	err                    error
	failedAt, failingSince int64
	logged                 bool // the log has err
}

// Remind takes a shard's reminder that dead-letter records wait in a partition (rule Q12). s has no member.
func (qs *Queues) Remind(s Source) {
	leads, epoch := s.Replica.Leader()
	if !leads || earlierLease(s.Replica) > 0 { // the reminder comes again
		return
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.queueOf(s, epoch)
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.deadLetters.reminded {
		q.deadLetters.reminded = true
		read := sharestate.Update{Kind: sharestate.Read, Group: q.group, Partition: q.partition}
		q.outbox.add(item{q: q, update: read})
	}
}

// stateRead takes the answer to a Read. p is nil if the State is deleted.
func (q *queue) stateRead(p *sharestate.State) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.deadLetters.reminded = false
	if p != nil && (q.state == nil || !q.state.Knows(p)) {
		q.replace(p)
	}
	q.writeDeadLetters()
}

// hasDeadLetters reports whether dead-letter records wait. The lock is held.
func (q *queue) hasDeadLetters() bool { return q.state != nil && len(q.state.DeadLetters()) > 0 }

// writeDeadLetters starts a goroutine that writes the waiting dead-letter records, if it is time for one. The lock is
// held. The caller is an outbox or has Queues.mu, so Close waits for it.
func (q *queue) writeDeadLetters() {
	l := &q.deadLetters
	pauses := l.err != nil && q.all.now()-l.failedAt < int64(writeAgainAfter)
	if l.writing || pauses || q.all.life.Err() != nil {
		return
	}
	if !q.hasDeadLetters() {
		l.err, l.logged = nil, false
		return
	}
	l.writing = true
	q.all.writers.Go(func() {
		for job := q.nextJob(nil); job != nil; {
			job = q.nextJob(q.all.opt.DeadLetters.Write(q.all.life, job))
		}
	})
}

// nextJob takes the result of the last job. It returns the dead-letter records that wait now, or nil if the goroutine
// must end.
func (q *queue) nextJob(err error) *deadletter.Job {
	leads := q.leads() && q.all.life.Err() == nil
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil && leads {
		q.failed(err)
	}
	if err != nil || !leads || !q.hasDeadLetters() {
		q.deadLetters.writing = false
		return nil
	}
	state, runs := q.state, q.state.DeadLetters()
	return &deadletter.Job{Group: q.group, Of: q.of, Replica: q.replica, DeadLetters: runs, Done: func(end int64) error {
		leads := q.leads()
		q.mu.Lock()
		defer q.mu.Unlock()
		q.deadLetters.err, q.deadLetters.logged = nil, false
		state.Archived(runs, end) // also after the leadership, which spares the next leader a repetition
		q.flush()
		if !leads {
			return partition.ErrNotLeader
		}
		return nil
	}}
}

// failed notes the error of a write. The lock is held.
func (q *queue) failed(err error) {
	l := &q.deadLetters
	l.failedAt = q.all.now()
	if l.err == nil {
		l.failingSince = l.failedAt
	}
	l.err = err
	if !l.logged && l.isBlocked() {
		l.logged = true
		q.all.opt.Log.Warn("dead-letter records of a share group wait to be written",
			"share_group", q.group, "group", q.of.Name(), "err", err)
	}
}

func (l *deadLetterState) isBlocked() bool {
	return l.err != nil && l.failedAt-l.failingSince >= int64(blockedAfter)
}

// blockedDeadLetters returns the number of dead-letter records that cannot be written, and the reason.
func (q *queue) blockedDeadLetters() (int64, error) {
	leads := q.leads()
	q.mu.Lock()
	defer q.mu.Unlock()
	if !leads || !q.deadLetters.isBlocked() || !q.hasDeadLetters() {
		return 0, nil
	}
	return q.state.WaitingDeadLetters(), q.deadLetters.err
}

// Blocked returns the reason why the last write of a group's dead-letter records from a partition has failed, with a
// remedy, or "".
func (qs *Queues) Blocked(group string, of ident.RaftGroupID, replica Partition) string {
	_, epoch := replica.Leader()
	qs.mu.Lock()
	q := cmp.Or(qs.queues[queueKey{group, of, epoch}], &queue{})
	qs.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.deadLetters.err == nil {
		return ""
	}
	return fmt.Sprintf("%v; %s", q.deadLetters.err, cmp.Or(hint.Of(q.deadLetters.err), "see 'chronik status'"))
}

// Unfit returns the reason why the settings of a group allow no dead-letter records, with a remedy, or "".
func (qs *Queues) Unfit(group string) string {
	if p := qs.opt.DeadLetters.Check(group, ""); p != nil {
		return p.Text + "; " + p.Advice
	}
	return ""
}

// Problems reports the groups that read from this node and cannot write their dead-letter records, or whose jobs are held
// back or removed, in a fixed order.
func (qs *Queues) Problems() (all []api.GroupProblem) {
	for _, q := range qs.list() {
		p := qs.opt.DeadLetters.Check(q.group, q.of.Topic)
		if _, err := q.blockedDeadLetters(); err != nil {
			advice := cmp.Or(hint.Of(err), "see the other problems") + ". Then they are written. To discard them, " +
				"remove errors.deadletterqueue.topic.name from the group"
			p = new(finding.DeadLettersWait.RaiseIf(true).Advise(advice).
				Textf("dead-letter records from %s wait to be written, and can stop this queue: %v", q.of.Topic, err))
		}
		if p != nil {
			p.RaftGroups = []string{q.of.Name()}
			all = append(all, api.GroupProblem{Group: q.group, Problem: *p})
		}
		if !q.leads() {
			continue
		}
		q.mu.Lock()
		for _, p := range q.jobProblems() {
			p.RaftGroups = []string{q.of.Name()}
			all = append(all, api.GroupProblem{Group: q.group, Problem: p})
		}
		q.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b api.GroupProblem) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Text, b.Text),
			slices.Compare(a.RaftGroups, b.RaftGroups))
	})
	return all
}
