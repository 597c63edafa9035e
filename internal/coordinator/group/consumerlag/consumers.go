package consumerlag

import (
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/fetchers"
	"chronik/internal/coordinator/group/redrivenotes"
)

const (
	// maxConsumers bounds the noted clients of a node, and maxGroupConsumers those of a group. Members are found
	// without a note, but not by the time of their start.
	maxConsumers, maxGroupConsumers = 20_000, 100
	// keepConsumer is the time for which a client is noted. Its fetches are remembered for longer.
	keepConsumer = fetchers.Memory / 2
	// startTime is the time in which a consumer usually fetches after it has asked for its offsets.
	startTime = 3 * time.Second
)

// consumer is a client that has recently asked for offsets of a group, or has committed without being a member.
type consumer struct {
	fetchers.Client
	seen instant
	// firstStart and lastStart are the times at which it found no committed offset, if starts is set.
	starts                bool
	firstStart, lastStart instant
}

type consumers struct {
	mu   sync.Mutex
	of   map[uint64][]consumer // by the hash of the group
	size int
}

// NoteConsumer notes a client that may consume for a group. starts: it has just learned that an offset is missing.
func (l *Lag) NoteConsumer(name string, client fetchers.Client, starts bool) {
	// A client that lists dead-letter records reads them and their redrive state, but consumes nothing.
	if !strings.HasSuffix(name, redrivenotes.Suffix) {
		l.consumers.note(fetchers.Hash(name), client, starts, l.now())
	}
}

func (all *consumers) note(key uint64, client fetchers.Client, starts bool, now instant) {
	all.mu.Lock()
	defer all.mu.Unlock()
	i := slices.IndexFunc(all.of[key], func(c consumer) bool { return c.Client == client })
	if i < 0 {
		if i = len(all.of[key]); i == maxGroupConsumers || all.size == maxConsumers {
			return
		}
		if all.of == nil {
			all.of = map[uint64][]consumer{}
		}
		all.of[key] = append(all.of[key], consumer{Client: client})
		all.size++
	}

	c := &all.of[key][i]
	c.seen = now
	if starts && !c.starts {
		c.starts, c.firstStart = true, now
	}
	if starts {
		c.lastStart = now
	}
}

func (all *consumers) sweep(now instant) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for key, list := range all.of {
		var kept []consumer
		for _, c := range list {
			if now-c.seen <= keepConsumer {
				c.starts = c.starts && now-c.lastStart <= keepConsumer
				kept = append(kept, c)
			}
		}

		all.of[key], all.size = kept, all.size-len(list)+len(kept)
		if kept == nil {
			delete(all.of, key)
		}
	}
}

// has reports whether a group has noted clients, and whether one of them has recently started.
func (all *consumers) has(name string) (some, starts bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	list := all.of[fetchers.Hash(name)]
	return len(list) > 0, slices.ContainsFunc(list, func(c consumer) bool { return c.starts })
}

// list returns the noted clients and the members of a group, each once.
func (all *consumers) list(name string, members group.Subscribers, now instant) (list []fetchers.Consumer) {
	all.mu.Lock()
	found := slices.Clone(all.of[fetchers.Hash(name)])
	all.mu.Unlock()
	for _, client := range members.Clients() {
		found = append(found, consumer{Client: client})
	}

	listed := map[fetchers.Client]bool{}
	for _, c := range found {
		from, to := fetchers.Memory, time.Duration(0)
		if c.starts { // the question can take askTimeout to arrive
			from, to = min(from, now-c.firstStart+askTimeout), now-c.lastStart-startTime
		}
		if !listed[c.Client] {
			list = append(list, fetchers.Consumer{Client: c.Client, FromMs: from.Milliseconds(), ToMs: to.Milliseconds()})
		}
		listed[c.Client] = true
	}
	return list
}
