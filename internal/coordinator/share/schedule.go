package share

import (
	"math"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/share/sharestate"
)

const (
	// keepScheduleFor is how long a queue with a schedule outlives its last Reader or look. The coordinator looks every
	// 10 s, so the log is not read again and again, and pauses do not begin anew with each new member.
	keepScheduleFor = time.Minute
	// minSleep lets jobs that are due one after the other share a response.
	minSleep = 10 * time.Millisecond
)

// rules has the settings of a group and its topic on which a schedule depends.
type rules struct {
	sharestate.Policy
	committed bool
	// retentionMs is set only if the Policy delays and records expire.
	retentionMs int64
}

// scheduling is the work of a queue on its schedule. It is under the queue's lock.
type scheduling struct {
	rules
	risks risks
	image *metadata.Image   // of the rules and the risks
	lock  time.Duration     // share.record.lock.duration.ms in it
	state *sharestate.Queue // that has got the rules
	// version rises when the schedule is made anew.
	version uint64
	// wake wakes the goroutine of runSchedule. It is nil while there is none.
	wake   chan struct{}
	usedAt int64
	bytes  int // its part of Queues.scheduleBytes
	hold   sharestate.Hold
	// err is the error of the last scan. No scan has succeeded since failingSince.
	err          error
	failingSince int64
	// outlives is the last date at which a job is due that retention can remove earlier.
	outlives int64
}

// Policy returns the settings that decide when a group gets the records of a partition.
func (qs *Queues) Policy(group string, of *metadata.Partition) sharestate.Policy {
	r, _ := qs.rulesOf(qs.opt.Image(), group, of)
	return r.Policy
}

func (qs *Queues) rulesOf(img *metadata.Image, group string, of *metadata.Partition) (rules, risks) {
	var topic topicconfig.Values
	if t := img.Topic(of.Topic); t != nil {
		topic = img.TopicSettings(t.Configs)
	}
	g := img.GroupSettings(group)
	r := rules{committed: g.ReadCommitted}
	r.Delay, r.DeliverAt, r.OrderByKey = g.Delay.Milliseconds(), topic.DeliverAt, g.OrderByKey
	if g.BackoffMode != groupconfig.BackoffOff {
		r.Backoff, r.MaxBackoff = g.Backoff.Milliseconds(), g.MaxBackoff.Milliseconds()
		r.Exponential = g.BackoffMode == groupconfig.BackoffExponential
	}

	risk := risks{compacted: topic.Compact}
	if topic.Delete && topic.RetentionMs >= 0 {
		retentionMs := max(topic.RetentionMs, 1)
		if r.Delays() {
			r.retentionMs = retentionMs
		}
		risk.delayExpires, risk.backoffExpires = r.Delay >= retentionMs, r.TotalBackoff(g.DeliveryLimit) >= retentionMs
	}
	return r, risk
}

func (qs *Queues) time() sharestate.Time {
	return sharestate.Time{Date: qs.opt.Reached().UnixMilli(), Elapsed: time.Since(qs.began).Milliseconds()}
}

// The methods from here to checkSchedule need the lock.

func (q *queue) isScheduled() bool { return q.state != nil && q.state.IsScheduled() }

// advance gives the state the present settings and the time. The settings of a request would not do: it may have
// waited for minutes.
func (q *queue) advance() {
	if q.state == nil {
		return
	}
	s := &q.scheduling
	before := s.rules
	if img := q.all.opt.Image(); img != s.image {
		s.image, s.lock = img, img.GroupSettings(q.group).LockDuration
		s.rules, s.risks = q.all.rulesOf(img, q.group, q.of)
	}
	q.state.CountGapsFrom = math.MaxInt64 // other logs have gaps only from a mirror or a recovery
	if s.risks.compacted {
		q.state.CountGapsFrom = q.removal.oldGapsEnd
	}
	if s.rules != before || s.state != q.state {
		s.state, s.outlives, s.err = q.state, 0, nil
		s.version++
		q.state.SetPolicy(s.Policy, q.all.time())
		q.wakeSchedule()
	}
	if q.state.IsScheduled() {
		q.state.Tick(q.all.time())
	}
}

// wakeSchedule has the goroutine of the schedule look for work. It starts one if that is needed.
func (q *queue) wakeSchedule() {
	s := &q.scheduling
	if s.wake != nil {
		task.Nudge(s.wake)
		return
	}
	if !q.isScheduled() || q.dropped {
		return
	}
	q.all.starting.Lock()
	defer q.all.starting.Unlock()
	if q.all.life.Err() == nil {
		wake := make(chan struct{}, 1)
		s.wake = wake
		q.all.schedules.Go(func() { q.runSchedule(wake) })
	}
}

// holdBack keeps back the keys of the records below an offset, whose locks may have begun up to a time (rule Q17).
func (q *queue) holdBack(below int64, lockedAt time.Time) {
	s := &q.scheduling
	s.hold.Below = max(s.hold.Below, below)
	s.hold.Until = max(s.hold.Until, lockedAt.Add(lease+s.lock).Sub(q.all.began).Milliseconds()+1)
}

// account notes the memory of the schedule.
func (q *queue) account(bytes int) {
	q.all.scheduleBytes.Add(int64(bytes - q.scheduling.bytes))
	q.scheduling.bytes = bytes
}

// checkSchedule is the part of check for a leader with a state. It reports whether the queue is still needed.
func (q *queue) checkSchedule(readers int32) bool {
	q.advance()
	q.wakeSchedule()
	if readers > 0 {
		q.scheduling.usedAt = q.all.now()
	}
	hasJobs := q.state.Size().Jobs > 0 || q.state.InFlight() > 0
	q.worksInOrder.Store(q.scheduling.OrderByKey && readers > 0 && hasJobs)
	watched := q.all.now()-q.scheduling.usedAt < int64(keepScheduleFor)
	if !q.isScheduled() {
		return watched && q.reportsRemoval()
	}
	q.state.Shrink()
	return watched || q.state.InFlight() > 0
}

// runSchedule reads the log into the schedule, and wakes a Reader when a job is due.
func (q *queue) runSchedule(wake <-chan struct{}) {
	timer := time.NewTimer(checkEvery)
	defer timer.Stop()
	for q.all.life.Err() == nil {
		next, sleep, ok := q.planSchedule()
		if !ok {
			return
		}
		if next != nil && q.scan(next) {
			continue
		}
		timer.Reset(sleep)
		select {
		case <-wake:
		case <-timer.C:
		case <-q.all.life.Done():
		}
	}
}

// planSchedule returns the next scan or nil, and the time to sleep without one. ok is false if the goroutine must end.
func (q *queue) planSchedule() (next *scan, sleep time.Duration, ok bool) {
	leads := q.leads()
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.wakeNext()
	q.advance()
	if !leads || q.dropped || !q.isScheduled() {
		q.scheduling.wake = nil
		q.account(0)
		return nil, 0, false
	}
	q.skipRemoved()
	q.account(q.state.Size().Bytes)
	sleep = time.Minute // check wakes it earlier
	if ms, waits := q.state.UntilDue(); waits && ms < sleep.Milliseconds() {
		sleep = max(time.Duration(ms)*time.Millisecond, minSleep)
	}
	return q.nextScan(), sleep, true
}
