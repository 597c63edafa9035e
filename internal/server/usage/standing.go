package usage

import "time"

// many is the number of requests from which a program or a host can be blamed.
const many = 100

// Standing is the judgement of a client by what its program has created.
type Standing int

// The standings, from the best to the worst.
const (
	// Modest: the program, or this host of it, has created only a few.
	Modest Standing = iota
	// Frequent: it has created many, but slowly.
	Frequent
	// Heavy: half of the limit is used, and the program holds more than a sixteenth of the limit.
	Heavy
	// Flooding: the program is beyond Kind.Burst, or is Heavy and does not stop. This host has a large part in that.
	Flooding
)

// Outcome is what the caller of Judge has done with a request.
type Outcome int

// The outcomes.
const (
	Admitted Outcome = iota
	Slowed
	Refused
)

// Judge is for a Kind whose owner slows and refuses by rules of its own. It counts one new thing. The owner then calls
// Record for each unit of Kind.Use that the thing needs, now or later.
func (c *Tracker) Judge(client Client, name string) (worst Standing) {
	used, limit := c.kind.Use()
	keys := keysOf(client, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fit(used)
	for _, p := range c.find(keys, client, name) {
		p.count(&c.kind, client.Host, time.Now())
		isHeavy := 2*used >= limit && p.held > float64(limit)/shareOfRest
		worst = max(worst, p.standing(&c.kind, p.hosts[client.Host], isHeavy))
	}
	return worst
}

// standing judges a host of the program. h is nil if the program has too many hosts.
func (p *program) standing(k *Kind, h *host, isHeavy bool) Standing {
	isBusyHost := h != nil && h.requests > many
	switch {
	case p.requests <= many, h != nil && h.requests <= few:
		return Modest
	case time.Since(p.floodedAt) < WarnFor:
		return Flooding
	case isBusyHost && p.level > k.Burst:
		return Flooding
	case isBusyHost && isHeavy && h.windows >= floodWindows:
		return Flooding
	case isHeavy:
		return Heavy
	}
	return Frequent
}

// Record counts the outcome for one unit. See Judge.
func (c *Tracker) Record(client Client, name string, o Outcome) {
	keys := keysOf(client, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	programs := c.find(keys, client, name)
	if o == Refused {
		c.refusals++
	} else {
		c.hold(programs[:1], 1) // in wider programs, the units of well-behaved clients would add up
	}
	if o == Slowed {
		c.slowed++
	}
	for _, p := range programs {
		switch {
		case p.requests <= many:
		case o == Refused:
			p.refusedAt = time.Now()
		case o == Slowed:
			// The program goes on flooding, even if its pauses keep it below Kind.Rate.
			p.level, p.levelAt = c.kind.Burst+c.kind.Rate*MaxPause.Seconds(), time.Now()
		}
	}
}
