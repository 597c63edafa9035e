package sharestate

import (
	"cmp"
	"slices"
)

// Wait is the reason why a job is delayed.
type Wait uint8

// The reasons. Nodes send these numbers to each other.
const (
	ForTime    Wait = 0 // its date has not come
	ForBackoff Wait = 1
	ForHold    Wait = 2 // rule Q17
	ForKey     Wait = 3 // an earlier job of its key is due later than itself
)

// Position orders delayed jobs: by the date of their next delivery, and then by offset.
type Position struct{ Due, Offset int64 }

func (p Position) compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Due, other.Due), cmp.Compare(p.Offset, other.Offset))
}

// DelayedJob is a job that counts in View.Delayed.
type DelayedJob struct {
	Position
	Wait     Wait
	Failures uint8
	// Blocker is the offset of the job that has given this one its date. It counts only with ForKey.
	Blocker int64
	// Blocks is the number of jobs whose Blocker this one is.
	Blocks int64
}

// DelayedQuery selects delayed jobs in a log that has the offsets from Start to End.
type DelayedQuery struct {
	Start, End int64
	// After is the position behind which the page begins. Limit is positive.
	After Position
	Limit int
	// Blocking selects the jobs that block others.
	Blocking bool
	// Began is the date at the elapsed time 0.
	Began int64
}

// delayedPage keeps the first of the jobs that it is offered. It never has more than twice its limit.
type delayedPage struct {
	*DelayedQuery
	jobs []DelayedJob
	// last is the position of the last job after a cut; nil before the first one.
	last *Position
}

func (p *delayedPage) offer(j DelayedJob) {
	switch {
	case j.Offset < p.Start, j.Offset >= p.End, p.Blocking && j.Blocks == 0:
	case j.compare(p.After) <= 0, p.last != nil && j.compare(*p.last) > 0:
	default:
		if p.jobs = append(p.jobs, j); len(p.jobs) == 2*p.Limit {
			p.cut()
			p.last = new(p.jobs[p.Limit-1].Position)
		}
	}
}

func (p *delayedPage) cut() {
	slices.SortFunc(p.jobs, func(a, b DelayedJob) int { return a.compare(b.Position) })
	p.jobs = p.jobs[:min(len(p.jobs), p.Limit)]
}

// Delayed returns the first delayed jobs in the order of their positions. Like View, it passes each job once.
func (q *Queue) Delayed(query *DelayedQuery) []DelayedJob {
	s := q.schedule
	if s == nil {
		return nil
	}
	page := delayedPage{DelayedQuery: query}

	heads := map[Key]DelayedJob{} // the delayed jobs that have a line behind them
	meet := func(j job, due int64, wait Wait) {
		d := DelayedJob{Position: Position{due, j.offset}, Wait: wait, Failures: j.failures()}
		if _, taken := heads[j.key]; taken || s.keys.lines[j.key] == nil {
			page.offer(d)
		} else {
			heads[j.key] = d
		}
	}
	for _, j := range s.delayed {
		meet(j, j.time(), ForTime)
	}
	for _, j := range s.paused {
		wait := ForBackoff
		if j.failures() == 0 || (j.key != noKey && j.offset < s.hold.Below && j.time() == s.hold.Until) {
			wait = ForHold
		}
		meet(j, query.Began+j.time(), wait)
	}

	for key, line := range s.keys.lines {
		head, delayed := heads[key]
		page.offerLine(head, delayed, line, s.now.Date)
	}
	page.cut()
	return page.jobs
}

// offerLine offers the jobs of a key. If delayed is set, blocker is the job before the line.
func (p *delayedPage) offerLine(blocker DelayedJob, delayed bool, line []job, now int64) {
	for _, j := range line {
		d := DelayedJob{Position: Position{j.time(), j.offset}, Failures: j.failures()}
		switch {
		case d.Due > now && (!delayed || d.Due > blocker.Due):
			if delayed {
				p.offer(blocker)
			}
			blocker, delayed = d, true
		case delayed:
			d.Due, d.Wait, d.Blocker = blocker.Due, ForKey, blocker.Offset
			blocker.Blocks++
			p.offer(d)
		}
	}
	if delayed {
		p.offer(blocker)
	}
}
