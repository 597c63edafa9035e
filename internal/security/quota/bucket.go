package quota

import (
	"strings"
	"sync"
	"time"
)

const (
	// burst is the time whose units a bucket holds.
	burst = 10 * time.Second
	// maxBuckets is the number of buckets above which full ones are removed. A full bucket is like a new one.
	maxBuckets = 10_000
)

// Buckets has the token buckets of clients.
type Buckets struct {
	mu    sync.Mutex
	all   map[Owner]*bucket
	clean int // the number of buckets at which full ones are removed
}

type bucket struct {
	tokens float64 // negative: the owner is above its rate
	rate   float64 // the last one
	at     time.Time
}

// NewBuckets returns Buckets without entries.
func NewBuckets() *Buckets { return &Buckets{all: map[Owner]*bucket{}, clean: maxBuckets} }

// Take removes units from the owner's bucket. It returns the time after which the bucket is level again; 0 if it is not
// negative. Units of 0 only ask.
func (b *Buckets) Take(o Owner, rate, units float64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := b.all[o]
	if k == nil {
		b.makeRoom(now)
		k = &bucket{tokens: rate * burst.Seconds(), rate: rate, at: now}
		b.all[o.clone()] = k
	}
	k.fill(rate, now)
	k.tokens -= units
	if k.tokens >= 0 {
		return 0
	}
	return time.Duration(min(-k.tokens/rate, maxWait.Seconds()) * float64(time.Second))
}

// maxWait keeps the returned time in the range of its type. Callers have lower limits.
const maxWait = 24 * time.Hour

// fill adds the units since the last call. After a change of the rate, the time that the owner has to wait stays the
// same.
func (k *bucket) fill(rate float64, now time.Time) {
	if k.rate != rate {
		k.tokens *= rate / k.rate
		k.rate = rate
	}
	if d := now.Sub(k.at); d > 0 {
		k.tokens = min(k.tokens+rate*d.Seconds(), rate*burst.Seconds())
		k.at = now
	}
}

// makeRoom removes full buckets, if there are many. Clients may choose any client id, so there may be very many.
func (b *Buckets) makeRoom(now time.Time) {
	if len(b.all) < b.clean {
		return
	}
	for o, k := range b.all {
		k.fill(k.rate, now)
		if k.tokens >= k.rate*burst.Seconds() {
			delete(b.all, o)
		}
	}
	b.clean = max(maxBuckets, 2*len(b.all))
}

// clone copies the texts, because those of a request are only valid until its end.
func (o Owner) clone() Owner {
	return Owner{strings.Clone(o.limit), strings.Clone(o.user), strings.Clone(o.client), strings.Clone(o.ip)}
}
