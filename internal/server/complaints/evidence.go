package complaints

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/server/wire"
)

const (
	// minFailing is how long a probe must have failed.
	minFailing = 4 * time.Second
	// minRepeated is how long it must have complained. After a pause of this process, complaints may be read before the
	// requests that have waited just as long.
	minRepeated = time.Second
	// minSilence is how long the listener must have had no request.
	minSilence = 5 * time.Second
	// minSteady is how long clients must have kept sending, so that their silence means something.
	minSteady = 3 * time.Second
	// coincidence is how far the last request of these clients may be from the probe's first failure.
	coincidence = 4 * time.Second
	// expiry ends a complaint that is not repeated. Probes repeat theirs each second.
	expiry = 10 * time.Second
	// maxProbes bounds the complaints about one listener.
	maxProbes = 32
)

// Reasons why complaints are no safe evidence.
const (
	caveatRequests    = "the node still gets requests there"
	caveatUnconfirmed = "neither a probe at another address nor a sudden silence of clients confirms it"
)

// complaint is that of one probe. Its times are of this node's clock.
type complaint struct {
	from        string
	began       time.Time // the probe's first failure
	first, last time.Time // when it has arrived
}

// evidence has the complaints about one listener.
type evidence struct {
	address string
	probes  map[string]complaint // by the name of the probe
	// confirmed is the beginning of the last silence that had a second sign.
	confirmed time.Time
	// confirmedBy has the addresses of the probes that complained then.
	confirmedBy []string
}

func newEvidence(address string) *evidence {
	return &evidence{address: address, probes: map[string]complaint{}}
}

func (e *evidence) add(c api.Complaint, now time.Time) error {
	e.expire(now)
	kept, known := e.probes[c.Probe]
	if !known {
		if len(e.probes) >= maxProbes {
			return fmt.Errorf("%d other probes complain already", maxProbes)
		}
		kept = complaint{from: c.From, first: now}
	}
	kept.began = now.Add(-time.Duration(c.FailingMs) * time.Millisecond)
	kept.last = now
	e.probes[c.Probe] = kept
	return nil
}

func (e *evidence) expire(now time.Time) {
	maps.DeleteFunc(e.probes, func(_ string, c complaint) bool { return now.Sub(c.last) >= expiry })
}

// weigh judges the complaints that have lasted. The result has no probes if there is none.
func (e *evidence) weigh(heard wire.Heard, now time.Time) api.UnreachedAddress {
	e.expire(now)
	out := api.UnreachedAddress{Address: e.address}
	var lasting []complaint
	for _, c := range e.probes {
		if c.last.Sub(c.began) >= minFailing && c.last.Sub(c.first) >= minRepeated {
			lasting = append(lasting, c)
			out.Probes = append(out.Probes, c.from)
			out.Seconds = max(out.Seconds, int64(c.last.Sub(c.began)/time.Second))
		}
	}
	slices.Sort(out.Probes)
	out.Probes = slices.Compact(out.Probes)
	isConfirmed := func(c complaint) bool {
		current := c.last.Sub(heard.Any) >= minSilence-minRepeated // otherwise the request may have ended its cause
		return current && (c.clientsAgree(heard) || slices.ContainsFunc(lasting, c.probeAgrees))
	}
	switch {
	case now.Sub(heard.Any) < minSilence:
		out.Caveat = caveatRequests
	case slices.ContainsFunc(lasting, isConfirmed):
		e.confirmed, e.confirmedBy = heard.Any, out.Probes
	case !e.confirmed.Equal(heard.Any):
		out.Caveat = caveatUnconfirmed
	case len(lasting) == 0: // the probes may have ended, or lost their majority; that shows no cure
		out.Probes, out.Seconds = e.confirmedBy, int64(now.Sub(heard.Any)/time.Second)
	}
	return out
}

// clientsAgree reports whether steady clients fell silent when the probe began to fail.
func (c complaint) clientsAgree(heard wire.Heard) bool {
	return heard.Steady >= minSteady && heard.Records.Sub(c.began).Abs() <= coincidence
}

// probeAgrees reports whether the other complaint is independent. The two must overlap in time, because a probe may
// have been restarted at another address.
func (c complaint) probeAgrees(other complaint) bool {
	return c.from != other.from && c.last.After(other.first) && other.last.After(c.first)
}
