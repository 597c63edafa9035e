package fetchers

import (
	"time"

	"chronik/internal/base/ident"
)

// Question asks where the consumers of a group began in some partitions.
type Question struct {
	Consumers  []Consumer          `json:"consumers"`
	Partitions []ident.RaftGroupID `json:"partitions"`
}

// Consumer is a client whose first fetch is expected between FromMs and ToMs milliseconds ago.
type Consumer struct {
	Client
	FromMs int64 `json:"from_ms"`
	ToMs   int64 `json:"to_ms"`
}

// Match tells how likely a connection with a consumer's client id belongs to that consumer. A higher one is better.
type Match uint8

// The matches. SameHost is added to the others. It is not required, because nodes can see different addresses of a
// client behind a proxy.
const (
	None    Match = iota
	Earlier       // the connection already fetched in the partition, so its last offset counts
	Later         // it began later than expected
	InTime
	SameHost
)

// Found is the answer about a partition.
type Found struct {
	Offset int64 `json:"offset"`
	Match  Match `json:"match"`
}

// Or returns the better match. Of equal ones it returns the lower offset, which hides no lag.
func (f Found) Or(o Found) Found {
	if o.Match > f.Match || (o.Match == f.Match && o.Offset < f.Offset) {
		return o
	}
	return f
}

// Answer has a list for each of the first questions, with an element for each partition.
type Answer struct {
	Found [][]Found `json:"found"`
	// Incomplete: fetches may be missing, because the Table was full.
	Incomplete bool `json:"incomplete,omitempty"`
}

// findTime is the time after which Find begins no further question.
const findTime = 500 * time.Millisecond

type fetcher struct {
	Client
	position
}

// Find answers questions.
func (t *Table) Find(questions []Question) Answer {
	fetchers := t.fetchers(questions)
	now := time.Since(t.began)
	a := Answer{Incomplete: int64(now) < t.completeAt.Load()}
	for _, q := range questions {
		if time.Since(t.began) > now+findTime {
			break
		}
		byID := map[uint64][]Consumer{}
		for _, c := range q.Consumers {
			byID[c.ID] = append(byID[c.ID], c)
		}

		found := make([]Found, len(q.Partitions))
		for i, partition := range q.Partitions {
			for _, f := range fetchers[partition] {
				for _, c := range byID[f.ID] {
					found[i] = found[i].Or(f.match(c, now))
				}
			}
		}
		a.Found = append(a.Found, found)
	}
	return a
}

// fetchers returns the positions in the partitions of the questions.
func (t *Table) fetchers(questions []Question) map[ident.RaftGroupID][]fetcher {
	all := map[ident.RaftGroupID][]fetcher{}
	for _, q := range questions {
		for _, partition := range q.Partitions {
			all[partition] = nil
		}
	}

	for c := range t.locked {
		for partition, p := range c.of {
			if list, wanted := all[partition]; wanted {
				all[partition] = append(list, fetcher{c.client, *p})
			}
		}
	}
	return all
}

func (f fetcher) match(c Consumer, now time.Duration) Found {
	found := Found{f.first, InTime}
	switch first, last := (now - f.firstAt).Milliseconds(), (now - f.lastAt).Milliseconds(); {
	case last > c.FromMs: // it had stopped before the consumer began
		return Found{}
	case first > c.FromMs:
		found = Found{f.last, Earlier}
	case first < c.ToMs:
		found.Match = Later
	}

	if f.Host == c.Host {
		found.Match += SameHost
	}
	return found
}
