package controller

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

const (
	// measureEvery is the time between two measurements of the traffic.
	measureEvery = 10 * time.Second
	// rateWindow is the time of which a rate is the mean. The nodes measure at different moments, so it must be far
	// longer than measureEvery. A burst leaves the window completely, whereas it would only fade in a weighted mean.
	rateWindow = 2 * time.Minute
	// loadsTimeout is the time that a node has to answer methodLoads.
	loadsTimeout = 2 * time.Second
)

// Led is a partition whose group this node leads.
type Led struct {
	RaftGroup ident.RaftGroupID
	Size      func() int64 // bytes of one replica
	Traffic   uint64       // bytes that clients have written and read here since the start of the node
}

// load has the size and the rate of one group, from its leader.
type load struct {
	group ident.RaftGroupID
	size  int64 // bytes of one replica; 0: not asked for
	rate  int64 // bytes a second that clients write and read
}

// traffic has the measurements of the last rateWindow, for the groups that this node leads.
type traffic struct {
	mu     sync.Mutex
	times  []time.Time                    // of the measurements, the oldest first
	totals map[ident.RaftGroupID][]uint64 // Led.Traffic at the last of these times, since this node leads the group
}

// measure adds a measurement, and forgets those that the window does not need any more.
func (t *traffic) measure(now time.Time, led []Led) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.times = append(t.times, now)
	for len(t.times) > 1 && now.Sub(t.times[1]) >= rateWindow {
		t.times = t.times[1:]
	}
	totals := make(map[ident.RaftGroupID][]uint64, len(led))
	for _, l := range led {
		past := t.totals[l.RaftGroup]
		if len(past) > 0 && l.Traffic < past[len(past)-1] {
			past = nil // a new replica counts from zero
		}
		past = append(past, l.Traffic)
		totals[l.RaftGroup] = past[max(0, len(past)-len(t.times)):]
	}
	t.totals = totals
}

// rate returns the bytes a second of a group, 0 before its second measurement. The lock is held.
func (t *traffic) rate(g ident.RaftGroupID) int64 {
	past := t.totals[g]
	if len(past) < 2 {
		return 0
	}
	took := t.times[len(t.times)-1].Sub(t.times[len(t.times)-len(past)])
	return int64(float64(past[len(past)-1]-past[0]) / took.Seconds())
}

// loads lists the groups of led that have traffic or, with sizes, all that have data.
func (t *traffic) loads(led []Led, sizes bool) []load {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []load
	for _, g := range led {
		l := load{group: g.RaftGroup, rate: t.rate(g.RaftGroup)}
		if sizes {
			l.size = g.Size()
		}
		if l.rate > 0 || l.size > 0 {
			out = append(out, l)
		}
	}
	slices.SortFunc(out, func(a, b load) int { return cmp.Compare(a.group, b.group) })
	return out
}

// encodeLoads encodes the answer to methodLoads: for each group, in order, the difference to the group before, the size
// and the rate, as unsigned varints.
func encodeLoads(loads []load) []byte {
	var b []byte
	last := ident.RaftGroupID(0)
	for _, l := range loads {
		b = binary.AppendUvarint(b, uint64(l.group-last))
		b = binary.AppendUvarint(b, uint64(l.size))
		b = binary.AppendUvarint(b, uint64(l.rate))
		last = l.group
	}
	return b
}

func decodeLoads(b []byte) ([]load, error) {
	var out []load
	last := ident.RaftGroupID(0)
	for at := 0; at < len(b); {
		var v [3]uint64
		for i := range v {
			n := 0
			if v[i], n = binary.Uvarint(b[at:]); n <= 0 || v[i] > math.MaxInt64 {
				return nil, fmt.Errorf("%s: no number at byte %d of %d", methodLoads, at, len(b))
			}
			at += n
		}
		group := last + ident.RaftGroupID(v[0])
		if group <= last {
			return nil, fmt.Errorf("%s: group %d after group %d", methodLoads, group, last)
		}
		out = append(out, load{group: group, size: int64(v[1]), rate: int64(v[2])})
		last = group
	}
	return out, nil
}

// serveLoads answers methodLoads. The request is one byte: 1 asks for sizes, too.
func (c *Controller) serveLoads(_ context.Context, _ transport.PeerInfo, req []byte) ([]byte, error) {
	return encodeLoads(c.traffic.loads(c.opt.Served.Led(), len(req) > 0 && req[0] == 1)), nil
}

// knownLoads has the last known load of each group in the cluster. A new leader has no rate at first. So the old
// leader's rate stays for a while.
type knownLoads struct {
	mu  sync.Mutex
	all map[ident.RaftGroupID]knownLoad
}

type knownLoad struct {
	load
	rated time.Time // when rate was learned
}

// rateHolds is how long a rate holds that no leader has sent again.
const rateHolds = time.Minute

// learn adds the answer of a node. Groups that img does not name are forgotten.
func (k *knownLoads) learn(img *metadata.Image, loads []load, sizes bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.all == nil {
		k.all = map[ident.RaftGroupID]knownLoad{}
	}
	now := time.Now()
	for _, l := range loads {
		known := k.all[l.group]
		known.group = l.group
		if sizes {
			known.size = l.size
		}
		if l.rate > 0 {
			known.rate, known.rated = l.rate, now
		}
		k.all[l.group] = known
	}
	maps.DeleteFunc(k.all, func(g ident.RaftGroupID, _ knownLoad) bool { return img.Partition(g) == nil })
}

// now returns the loads that hold at this moment. Plans need values that do not change.
func (k *knownLoads) now() map[ident.RaftGroupID]load {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := make(map[ident.RaftGroupID]load, len(k.all))
	for g, l := range k.all {
		if time.Since(l.rated) > rateHolds {
			l.rate = 0
		}
		out[g] = l.load
	}
	return out
}

// busy reports whether clients use any group.
func (k *knownLoads) busy() bool {
	for _, l := range k.now() {
		if l.rate > 0 {
			return true
		}
	}
	return false
}

// size returns the size of one replica of a group, 0 if it is unknown.
func (k *knownLoads) size(g ident.RaftGroupID) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.all[g].size
}

// askLoads asks all nodes that answer for the loads of the groups that they lead, and with sizes for the sizes.
func (c *Controller) askLoads(ctx context.Context, sizes bool) {
	img := c.opt.Metadata.Image()
	req := []byte{0}
	if sizes {
		req[0] = 1
	}
	ctx, cancel := context.WithTimeout(ctx, loadsTimeout)
	defer cancel()
	c.known.learn(img, c.traffic.loads(c.opt.Served.Led(), sizes), sizes)
	var wg sync.WaitGroup
	for _, b := range img.Brokers() {
		if b.Node == c.opt.Node || !c.Alive(b.Node) {
			continue
		}
		wg.Go(func() {
			answer, err := methodLoads.Call(ctx, c.opt.Transport, b.Node, req)
			if err != nil {
				c.log.Debug("loads not known", "peer", int32(b.Node), "err", err)
				return
			}
			loads, err := decodeLoads(answer)
			if err != nil {
				c.log.Warn("peer answered wrongly", "peer", int32(b.Node), "err", err)
				return
			}
			c.known.learn(img, loads, sizes)
		})
	}
	wg.Wait()
}
