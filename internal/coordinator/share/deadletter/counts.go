package deadletter

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/metric"
	"chronik/internal/coordinator/share/sharestate"
)

// noteFor is the time for which Problems reports a dead-letter record without its copy.
const noteFor = time.Hour

// counts has what became of the dead-letter records of a node.
type counts struct {
	mu sync.Mutex
	// written counts dead-letter records by their value of api.DeadLetterHeaderOmitted, which is "" for complete ones.
	written   map[string]int64
	discarded int64
	omissions map[omission]time.Time // the last one of each
}

type omission struct{ group, topic, reason string }

func (c *counts) sent(group, topic string, deadLetters []deadLetter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetOld()
	for _, l := range deadLetters {
		c.written[l.omitted]++
		if l.omitted != "" {
			c.omissions[omission{group, topic, l.omitted}] = time.Now()
		}
	}
}

func (c *counts) forgetOld() {
	maps.DeleteFunc(c.omissions, func(_ omission, at time.Time) bool { return time.Since(at) > noteFor })
}

func (w *Writer) discard(job *Job) {
	n := (&sharestate.State{Runs: sharestate.RunsOf(job.DeadLetters...)}).WaitingDeadLetters()
	w.opt.Log.Warn("dead-letter records are discarded, because their share group has no dead-letter topic any more",
		"share_group", job.Group, "group", job.Of.Name(), "records", n, "first_offset", job.DeadLetters[0].First)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.discarded += n
}

// withoutCopies reports the groups whose dead-letter records have lacked their copies in the last hour, in a fixed order.
func (c *counts) withoutCopies() (all []api.GroupProblem) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetOld()
	for o := range c.omissions {
		cause, advice := "were too large for it", "raise its max.message.bytes"
		if o.reason == removed {
			cause, advice = "were removed from the queue before", "let the queue's topic keep its records longer"
		}
		advice += ". These records have the header " + api.DeadLetterHeaderOmitted + ". This note ends after an hour"
		all = append(all, api.GroupProblem{Group: o.group, Problem: finding.DeadLettersNoCopy.Advise(advice).
			Textf("dead-letter records in %s have no key and value, because their originals %s", o.topic, cause)})
	}
	slices.SortFunc(all, func(a, b api.GroupProblem) int { return cmp.Compare(a.Group+a.Text, b.Group+b.Text) })
	return all
}

// Collect writes the metrics of the dead-letter records.
func (c *counts) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	written, discarded := maps.Clone(c.written), c.discarded
	c.mu.Unlock()
	for outcome, n := range map[string]int64{
		"written": written[""], "too_large": written[tooLarge], "removed": written[removed], "discarded": discarded,
	} {
		metric.Counter(ch, "chronik_share_dead_letters_total{outcome}",
			"Dead-letter records of this leader: written; written without the copy, because the original was "+
				"too_large or removed; or discarded, because the group has no dead-letter topic any more.", n, outcome)
	}
}
