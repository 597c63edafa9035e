//go:build long

package queues

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check/waiting"
)

// queue is a topic with one partition, and a share group of the same name with two workers. The judge's lock guards
// the fields that change.
type queue struct {
	name, library string
	// allowed is the largest poll that is right, and largest the largest one so far.
	allowed, largest int
	// checksums has one item for each job, also for those that are on their way.
	checksums []string
	runs      map[int64]int // by offset
	confirmed map[int64]bool
	// old is the number of jobs that the leader may have handed out before it failed. It is 0 without a fault.
	old int64
	// pause is the longest time in which no job began, since the fault.
	pause     time.Duration
	lastBegin time.Time
	workers   []*worker
	// waiting judges the deliveries of a queue whose jobs wait, and is nil for the others. stored has their numbers.
	waiting *waiting.Judge
	stored  []int
}

func (q *queue) sent() int64 { return int64(len(q.checksums)) }

func checksum(job *kgo.Record) string {
	content := slices.Concat(job.Key, job.Value)
	for _, h := range job.Headers {
		content = append(content, h.Value...)
	}
	return fmt.Sprint(crc32.ChecksumIEEE(content))
}

type worker struct {
	*queue
	id string
	// newest is the highest offset that the worker has begun.
	newest int64
}

// judge checks the events of all programs as they come.
type judge struct {
	mu      sync.Mutex
	workers map[string]*worker
	gaps    map[string]bool // what the libraries lack
	faults  []error
}

// look calls f while no event arrives.
func (j *judge) look(f func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f()
}

func (j *judge) fault(err error) { j.look(func() { j.faults = append(j.faults, err) }) }

func (j *judge) failure() (err error) {
	j.look(func() { err = errors.Join(j.faults[:min(len(j.faults), 10)]...) })
	return err
}

func (j *judge) event(line string) {
	var err error
	j.look(func() { err = j.apply(strings.Fields(line)) })
	if err != nil {
		j.fault(fmt.Errorf("%s: %w", line, err))
	}
}

func (j *judge) apply(words []string) error {
	w, verb := j.workers[words[0]], words[1]
	switch verb {
	case "failed":
		return errors.New("a worker must go on")
	case "lacks":
		j.gaps[w.library+" "+strings.Join(words[1:], " ")] = true
		return nil
	}
	number, err := strconv.ParseInt(words[2], 10, 64)
	if err != nil {
		return err
	}
	if w.waiting != nil && verb != "begins" {
		return nil
	}
	switch verb {
	case "polled":
		w.largest = max(w.largest, int(number))
		if w.largest > w.allowed {
			return fmt.Errorf("the limit is %d", w.allowed)
		}
	case "begins":
		count, err := strconv.Atoi(words[4])
		return errors.Join(err, w.begins(number, words[3], count))
	case "confirmed":
		w.confirmed[number] = true
	case "refused":
		if number >= w.old {
			return errors.New("the leader that has handed out this job has not failed")
		}
	default:
		return errors.New("this is no event")
	}
	return nil
}

// begins permits a second run only for a job that was in flight when its leader failed.
func (w *worker) begins(offset int64, sum string, count int) error {
	if offset >= w.sent() || sum != w.checksums[offset] {
		return errors.New("this is not the job that was written")
	}
	if w.waiting != nil {
		w.waiting.Delivered(int(offset), count)
		return nil
	}
	now := time.Now()
	if w.old > 0 {
		w.pause = max(w.pause, now.Sub(w.lastBegin))
	}
	w.lastBegin, w.newest = now, max(w.newest, offset)
	w.runs[offset]++
	switch {
	case w.confirmed[offset]:
		return errors.New("the job runs again after the leader has confirmed its end")
	case w.runs[offset] > 2, w.runs[offset] == 2 && offset >= w.old:
		return errors.New("the job runs again, although the leader that has handed it out has not failed")
	}
	return nil
}

// loseLeader calls fail, and notes which jobs the queues' leader may have handed out by then.
func (j *judge) loseLeader(queues []*queue, fail func()) {
	j.look(func() {
		for _, q := range queues {
			q.old = math.MaxInt64
		}
	})
	fail()
	j.look(func() {
		for _, q := range queues {
			q.old = q.sent()
		}
	})
}

// done returns an error unless all jobs have run. Those that were in flight at a fault may lack the confirmation.
func (q *queue) done() error {
	for offset := range q.sent() {
		if q.runs[offset] == 0 || (!q.confirmed[offset] && offset >= q.old) {
			return fmt.Errorf("job %d of %d has run %d times and is not confirmed", offset, q.sent(), q.runs[offset])
		}
	}
	return nil
}

func (q *queue) repeats() (n int) {
	for _, runs := range q.runs {
		n += runs - 1
	}
	return n
}
