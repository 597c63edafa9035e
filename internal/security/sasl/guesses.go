package sasl

import (
	"sync"
	"time"

	"chronik/internal/base/task"
)

// Delays of failed logins.
const (
	firstDelay = 100 * time.Millisecond
	// maxDelay is shorter than the time that clients wait for an answer. Otherwise they report a timeout and not the
	// cause.
	maxDelay = 2 * time.Second
	// forgetGuesses is the time without a failed login after which the delays begin again.
	forgetGuesses = 10 * time.Minute
	// maxGuesses is how many pairs of address and name are counted.
	maxGuesses = 10_000
)

// Guesses counts the failed logins of each pair of client address and user name. A client waits longer after each of
// them. No name and no address is ever locked. All methods are safe for concurrent use.
type Guesses struct {
	mu    sync.Mutex
	pairs map[pair]guess
}

type pair struct{ addr, user string }

type guess struct {
	failures int
	last     time.Time
}

// Failed counts a failed login and returns how long the client must wait for the answer.
func (g *Guesses) Failed(addr, user string, now time.Time) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	key := pair{addr, user[:min(len(user), 64)]}
	old := g.pairs[key]
	if now.Sub(old.last) > forgetGuesses {
		old.failures = 0
	}
	if g.pairs == nil {
		g.pairs = map[pair]guess{}
	}
	if _, ok := g.pairs[key]; !ok && len(g.pairs) >= maxGuesses {
		g.makeRoom(now)
	}
	g.pairs[key] = guess{old.failures + 1, now}
	return task.BackoffAfter(old.failures+1, firstDelay, maxDelay)
}

// Succeeded forgets the failed logins of a pair.
func (g *Guesses) Succeeded(addr, user string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.pairs, pair{addr, user[:min(len(user), 64)]})
}

// makeRoom removes the pair with the fewest failures among some. So a client cannot make the node forget a pair with
// many failures by failing with many other names.
func (g *Guesses) makeRoom(now time.Time) {
	const some = 32
	var least pair
	fewest, seen := 0, 0
	for key, one := range g.pairs { // the order of a map is random
		if now.Sub(one.last) > forgetGuesses {
			least = key
			break
		}
		if seen == 0 || one.failures < fewest {
			least, fewest = key, one.failures
		}
		seen++
		if seen == some {
			break
		}
	}
	delete(g.pairs, least)
}
