// Package waiting judges a queue that has pauses between tries, delayed jobs and order by key. It sees only what
// producers and workers see, and its rules hold during all faults. They must share the clock of the nodes.
package waiting

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	groupDelay = 200 * time.Millisecond
	backoff    = 400 * time.Millisecond
	// leastBackoff allows for the jitter.
	leastBackoff = backoff * 8 / 10
	keys         = 7

	// Failing is the value of a job that the worker releases at its first delivery.
	Failing = "fails"
	// TopicSetting must be true for the topic.
	TopicSetting = "share.deliver.at.enable"
	// Lock is the duration of the locks. The nodes must allow it.
	Lock = 2 * time.Second
)

// GroupSettings returns the names and values of the settings that the group needs.
func GroupSettings() [][2]string {
	return [][2]string{
		{"share.auto.offset.reset", "earliest"},
		{"share.delivery.count.limit", "10"},
		{"share.record.lock.duration.ms", fmt.Sprint(Lock.Milliseconds())},
		{"share.release.backoff.mode", "fixed"},
		{"share.release.backoff.ms", fmt.Sprint(backoff.Milliseconds())},
		{"share.delivery.delay.ms", fmt.Sprint(groupDelay.Milliseconds())},
		{"share.delivery.order", "key"},
	}
}

// The verdicts.
var (
	ErrEarly      = errors.New("a job came before its time")
	ErrNoPause    = errors.New("a job came again without a pause")
	ErrOrder      = errors.New("a job began before the previous one of its key was done")
	ErrUnfinished = errors.New("a job is not done")
)

type job struct {
	due   time.Time
	fails bool
	// began and done are the numbers of its first delivery and of the first one that the worker has accepted, or 0.
	began, done int
}

// Judge makes the jobs of one partition, and checks their deliveries. Its zero value is ready for use.
type Judge struct {
	mu         sync.Mutex
	jobs       []job
	deliveries int
	verdict    error // the first one
}

// NewJob returns the next job. Every third one fails once, and every fifth one has a time of its own.
func (j *Judge) NewJob(topic string) *kgo.Record {
	j.mu.Lock()
	defer j.mu.Unlock()
	n, now := len(j.jobs), time.Now().Truncate(time.Millisecond)
	next := job{due: now.Add(groupDelay), fails: n%3 == 0}
	r := &kgo.Record{Topic: topic, Timestamp: now, Key: fmt.Append(nil, n%keys), Value: []byte("works")}
	r.Headers = []kgo.RecordHeader{{Key: "number", Value: fmt.Append(nil, n)}}
	if next.fails {
		r.Value = []byte(Failing)
	}
	if n%5 == 0 {
		next.due = now.Add(time.Second)
		at := kgo.RecordHeader{Key: "chronik.deliver.at", Value: fmt.Append(nil, next.due.UnixMilli())}
		r.Headers = append(r.Headers, at)
	}
	j.jobs = append(j.jobs, next)
	return r
}

// Number returns how many jobs were made before this one.
func Number(r *kgo.Record) (n int) {
	_, _ = fmt.Sscan(string(r.Headers[0].Value), &n) // NewJob has written it
	return n
}

// Delivered notes that a worker has got a job with this delivery count. It returns what the worker must answer.
//
// A delivery can wait in a client until its lock has ended. So the pauses count from the time at which the job was due,
// and not from the last delivery.
func (j *Judge) Delivered(number, count int) kgo.AckStatus {
	j.mu.Lock()
	defer j.mu.Unlock()
	got := &j.jobs[number]
	switch late := time.Since(got.due); {
	case j.verdict != nil:
	case late < 0:
		j.verdict = fmt.Errorf("%w: job %d, by %v", ErrEarly, number, -late)
	case late < time.Duration(count-1)*leastBackoff:
		j.verdict = fmt.Errorf("%w: delivery %d of job %d came %v after its time", ErrNoPause, count, number, late)
	}
	j.deliveries++
	if got.began == 0 {
		got.began = j.deliveries
	}
	if got.fails && count == 1 {
		return kgo.AckRelease
	}
	if got.done == 0 {
		got.done = j.deliveries
	}
	return kgo.AckAccept
}

// Check returns the first verdict. stored has the numbers of the jobs in the partition, in the order of its log.
// ErrUnfinished comes only if nothing else is wrong.
func (j *Judge) Check(stored []int) (unfinished error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.verdict != nil {
		return j.verdict
	}
	previous := map[int]int{} // by key
	for _, n := range stored {
		if before, ok := previous[n%keys]; ok && j.jobs[n].overtook(j.jobs[before]) {
			return fmt.Errorf("%w: job %d overtook job %d", ErrOrder, n, before)
		}
		previous[n%keys] = n
		if j.jobs[n].done == 0 && unfinished == nil {
			unfinished = fmt.Errorf("%w: job %d of %d", ErrUnfinished, n, len(j.jobs))
		}
	}
	return unfinished
}

func (j job) overtook(before job) bool {
	return j.began > 0 && (before.done == 0 || before.done > j.began)
}
