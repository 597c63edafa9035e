package demotion

import (
	"slices"
	"time"
)

const (
	// windowSeconds is the number of seconds that a window remembers.
	windowSeconds = 10
	// The low estimate of a delay is that of the fourth worst second, and the high one that of the second worst. So a
	// single pause counts for nothing, however long it is. Lost packets delay only some operations, and still count.
	lowRank, highRank = 4, 2
)

// window has the mean time of an operation in each of the last seconds in which operations have ended.
type window struct {
	means [windowSeconds]time.Duration
	next  int
	// These describe the current second.
	began time.Time
	sum   time.Duration
	count int
}

func (w *window) add(took time.Duration) {
	if w.count == 0 {
		w.began = time.Now().Add(-took - interval)
	}
	w.sum += took
	w.count++
	if time.Since(w.began) >= time.Second-interval/2 {
		w.means[w.next] = (w.sum / time.Duration(w.count)).Truncate(time.Millisecond)
		w.next = (w.next + 1) % windowSeconds
		w.sum, w.count = 0, 0
	}
}

func (w *window) delay() delay {
	sorted := w.means
	slices.Sort(sorted[:])
	return delay{Low: sorted[windowSeconds-lowRank], High: sorted[windowSeconds-highRank]}
}

// peakLasts is how long a stall that has ended stays in the high estimate.
const peakLasts = 3 * time.Second

// peak remembers the longest stall of the last seconds.
type peak struct {
	longest time.Duration
	at      time.Time
}

// delay takes the age of the oldest open operation.
func (p *peak) delay(age time.Duration) delay {
	age = age.Truncate(interval / 2)
	if age >= p.longest || time.Since(p.at) > peakLasts {
		p.longest, p.at = age, time.Now()
	}
	return delay{Low: age, High: p.longest}
}

// loadMeter turns the totals of a node's work into rates, over the time of a window.
type loadMeter struct {
	samples []workSample
	rate    Work
}

type workSample struct {
	Work
	at time.Time
}

func (m *loadMeter) read(total func() Work) Work {
	if n := len(m.samples); n > 0 && time.Since(m.samples[n-1].at) < time.Second {
		return m.rate
	}
	last := workSample{total(), time.Now()}
	m.samples = append(m.samples[max(0, len(m.samples)-windowSeconds):], last)
	first := m.samples[0]
	seconds := max(last.at.Sub(first.at).Seconds(), 1)
	m.rate = Work{
		CPU:          time.Duration(float64(last.CPU-first.CPU) / seconds),
		DiskBytes:    int64(float64(last.DiskBytes-first.DiskBytes) / seconds),
		NetworkBytes: int64(float64(last.NetworkBytes-first.NetworkBytes) / seconds),
	}
	return m.rate
}

// rejoinEcho knows for how long the windows still have delays from a rejoin.
type rejoinEcho struct{ left time.Duration }

// add takes one round, and reports whether it counts as a part of a rejoin. A short rejoin fills too few seconds of a
// window to matter, so the echo grows with the rejoin.
func (e *rejoinEcho) add(rejoining bool) bool {
	if rejoining {
		e.left = min(e.left+2*interval, windowSeconds*time.Second)
	} else {
		e.left = max(e.left-interval, 0)
	}
	return e.left > 0
}
