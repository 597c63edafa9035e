package usage

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxPrograms = 512
	// shareOfRest: see rule 3.
	shareOfRest = 16
	// refusalPause slows a client that repeats a refused request at once.
	refusalPause = time.Second
)

// Kind describes something that clients create.
type Kind struct {
	// Name is the label of the metrics, such as "producer_ids". Noun is for sentences, such as "producer ids".
	Name, Noun string
	// Named comes before the name of a request in a sentence, such as "in topic".
	Named string
	// Setting names the limit.
	Setting string
	// Use returns how much the node holds, and its limit. Admit calls it each time. It may be nil.
	Use func() (used, limit int64)
	// Evicts is set if the node makes room by itself. It is then healthy at the limit.
	Evicts bool
	// Harmless is set if the cluster stays healthy during a flood.
	Harmless bool
	// A program may create Burst at once, and then Rate in a second. With a Rate of 0, there are no floods.
	Rate, Burst float64
	// Advice tells the operator what to do about a program. The Holder is empty if none is known.
	Advice func(Holder) string
}

// Tracker counts one Kind by program. Add and Admit of a nil Tracker allow everything.
type Tracker struct {
	kind Kind

	mu       sync.Mutex
	programs map[key]*program
	// held is the sum of all that was added, after the corrections of fit.
	held             float64
	fittedAt         time.Time
	slowed, refusals uint64
}

// NewTracker returns a Tracker that is not reported. Node.Tracker returns one that is.
func NewTracker(k Kind) *Tracker {
	if k.Use == nil {
		k.Use = func() (int64, int64) { return 0, 0 }
	}
	return &Tracker{kind: k, programs: map[key]*program{}}
}

// Add counts that a client has created something of this size, in the unit of Kind.Use. It returns how long the client
// should pause. The name may be empty.
func (c *Tracker) Add(client Client, name string, size int64) time.Duration {
	if c == nil {
		return 0
	}
	keys := keysOf(client, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	programs := c.find(keys, client, name)
	c.hold(programs, size)
	return c.count(programs, client)
}

// Admit is Add for something that may be refused. The error is a sentence for the client.
func (c *Tracker) Admit(client Client, name string, size int64) (time.Duration, error) {
	if c == nil {
		return 0, nil
	}
	used, limit := c.kind.Use()
	keys := keysOf(client, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fit(used)
	programs := c.find(keys, client, name)
	pause := c.count(programs, client)
	blamed := slices.IndexFunc(programs, func(p *program) bool {
		return 2*used >= limit && p.held > float64(limit-used)/shareOfRest && !p.spares(client.Host)
	})
	var err error
	switch {
	case used+size > limit:
		err = fmt.Errorf("the node has no capacity for more %s (%s)", c.kind.Noun, c.kind.Setting)
	case blamed >= 0:
		programs[blamed].refusedAt = time.Now()
		err = fmt.Errorf("this client has created too many %s (%s)", c.kind.Noun, c.kind.Setting)
	default:
		c.hold(programs, size)
		return pause, nil
	}
	c.refusals++
	return max(pause, refusalPause), err
}

// find returns the programs for which a request counts.
func (c *Tracker) find(keys [4]key, client Client, name string) (found []*program) {
	if len(c.programs)+len(keys) > maxPrograms {
		for _, p := range c.sorted()[maxPrograms/2:] {
			delete(c.programs, p.key)
		}
	}
	for _, k := range keys {
		p := c.programs[k]
		if p == nil {
			k.user = strings.Clone(k.user)
			p = &program{key: k, hosts: map[netip.Addr]*host{}, since: time.Now()}
			c.programs[k] = p
		}
		p.lastID, p.lastName = Shortened(client.ID), Shortened(name)
		found = append(found, p)
		if p.requests >= few {
			break
		}
	}
	return found
}

func (c *Tracker) count(programs []*program, client Client) (pause time.Duration) {
	now := time.Now()
	for _, p := range programs {
		pause = max(pause, p.count(&c.kind, client.Host, now))
	}
	if pause > 0 {
		c.slowed++
	}
	return pause
}

func (c *Tracker) hold(programs []*program, size int64) {
	c.held += float64(size)
	for _, p := range programs {
		p.held += float64(size)
	}
}

// fit lowers all holdings alike if the node holds less than their sum. Nobody tells a Tracker whose things are gone.
func (c *Tracker) fit(used int64) {
	if c.held <= float64(used) || time.Since(c.fittedAt) < time.Second {
		return
	}
	for _, p := range c.programs {
		p.held *= float64(used) / c.held
	}
	c.held, c.fittedAt = float64(used), time.Now()
}

// sorted returns the programs, the largest first. Of equal ones, the narrowest comes first.
func (c *Tracker) sorted() []*program {
	return slices.SortedFunc(maps.Values(c.programs), func(a, b *program) int {
		return cmp.Or(cmp.Compare(b.held, a.held), cmp.Compare(b.requests, a.requests),
			cmp.Compare(a.width(), b.width()), cmp.Compare(b.id, a.id),
			cmp.Compare(b.name, a.name), cmp.Compare(a.user, b.user))
	})
}

// Largest returns the n programs that hold most.
func (c *Tracker) Largest(n int) (all []Holder) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.sorted()[:min(n, len(c.programs))] {
		all = append(all, p.holder())
	}
	return all
}
