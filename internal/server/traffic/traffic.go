package traffic

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// Traffic counts the records of Kafka clients since the start of the process.
type Traffic struct {
	bytesIn, bytesOut, recordsIn, recordsOut atomic.Int64
	// produce has the times to answer Produce requests. fetch has those of Fetch requests that return records, without
	// the time for which they wait for new records.
	produce, fetch latencies
	// producedAt is the Unix time of the last request in produce.
	producedAt atomic.Int64
	// speedUpUntil is the end of SpeedUp. It is nil before the first one.
	speedUpUntil atomic.Pointer[time.Time]
	past         past
}

// BytesIn returns the size of all records that clients have sent.
func (t *Traffic) BytesIn() int64 { return t.bytesIn.Load() }

// Bytes returns the size of all records that clients have sent and received.
func (t *Traffic) Bytes() int64 { return t.bytesIn.Load() + t.bytesOut.Load() }

// produced records the answer to a Produce request.
func (t *Traffic) produced(received time.Time, took time.Duration) {
	t.produce.add(took)
	if at := received.Unix(); t.producedAt.Load() != at {
		t.producedAt.Store(at)
	}
}

// Each power of two of microseconds has four buckets. The last one has all times from two hours on.
const latencyBuckets = 4 * 32

// latencies is a histogram of times. A percentile is wrong by at most a quarter.
type latencies [latencyBuckets]atomic.Uint64

// counts is a copy of a histogram.
type counts [latencyBuckets]uint64

func (l *latencies) add(d time.Duration) { l[bucketOf(max(0, d.Microseconds()))].Add(1) }

func (l *latencies) load() (c counts) {
	for i := range l {
		c[i] = l[i].Load()
	}
	return c
}

func bucketOf(us int64) int {
	if us < 4 {
		return int(us)
	}
	power := bits.Len64(uint64(us)) - 1
	return min(4*(power-1)+int(us>>(power-2)&3), latencyBuckets-1)
}

// startOf returns the lowest number of microseconds in a bucket.
func startOf(bucket int) float64 {
	if bucket < 4 {
		return float64(bucket)
	}
	return float64(uint64(4+bucket%4) << (bucket/4 - 1))
}

// percentile returns the time in milliseconds that a part of the times since before does not exceed; -1 if there are
// none.
func (c *counts) percentile(before *counts, part float64) float64 {
	total := uint64(0)
	for i := range c {
		total += c[i] - before[i]
	}
	if total == 0 {
		return -1
	}
	rank, seen := part*float64(total), 0.0
	for i := range c {
		n := float64(c[i] - before[i])
		if n > 0 && seen+n >= rank {
			from, to := startOf(i), startOf(i+1)
			return (from + (to-from)*(rank-seen)/n) / 1000
		}
		seen += n
	}
	return startOf(latencyBuckets) / 1000
}

// fewWrites is the number of answers that are too few for a typical time.
const fewWrites = 20

// producersGoneSeconds is the time without writes after which no work yields to the producers before it.
const producersGoneSeconds = 15

// Waits returns a snapshot.Waits: it returns how long producers have waited since its last call that did not return 0.
func (t *Traffic) Waits() func() time.Duration {
	var mu sync.Mutex
	before := t.produce.load()
	return func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		now := t.produce.load()
		n := uint64(0)
		for i := range now {
			n += now[i] - before[i]
		}
		if n < fewWrites || time.Now().Unix()-t.producedAt.Load() > producersGoneSeconds {
			return 0
		}
		ms := now.percentile(&before, 0.9)
		before = now
		return time.Duration(ms * float64(time.Millisecond))
	}
}

// RecoveryWaits is Waits for the work that brings replicas up to date. It sees no producers during a SpeedUp.
func (t *Traffic) RecoveryWaits() func() time.Duration {
	waits := t.Waits()
	return func() time.Duration {
		waited := waits() // also during a SpeedUp, so that its long waits never count as the usual ones
		if t.SpeedUpLeft() > 0 {
			return 0
		}
		return waited
	}
}

// SpeedUp hides the producers from RecoveryWaits for a time, which replaces that of an earlier call.
func (t *Traffic) SpeedUp(d time.Duration) { t.speedUpUntil.Store(new(time.Now().Add(d))) }

// SpeedUpLeft returns the time until the end of a SpeedUp, or 0.
func (t *Traffic) SpeedUpLeft() time.Duration {
	if until := t.speedUpUntil.Load(); until != nil {
		return max(time.Until(*until), 0)
	}
	return 0
}
