package kafka

import (
	"context"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
)

// Reads from the nearest replica (KIP-392). A consumer names its rack. The leader answers with the id of a replica in
// this rack and no records, and the consumer fetches there. doc.go has the rules R1 to R8.
//
// A follower's answer is right because its segments contain only committed records, and its watermarks and aborted
// transactions belong to the same applied index. A follower never decides that a client is wrong: only the leader
// answers that an offset is out of range or that an epoch has ended, and only the leader asks the source of a mirror.

const (
	// returnWithin and stayFor: a client that comes back within the first time stays for the second one (rule R2).
	returnWithin = time.Minute
	stayFor      = 5 * time.Minute
	// maxReferrals bounds the memory of a connection. The leader serves further partitions itself.
	maxReferrals = 16 << 10
	// followerRecheck is how often a waiting request asks whether its followers may still serve it.
	followerRecheck = time.Second
)

// usesRacks reports whether the client names a rack and the cluster has racks. Nothing in this file applies otherwise.
func (f *fetch) usesRacks() bool {
	return f.req.Version >= 11 && f.req.Rack != "" &&
		slices.ContainsFunc(f.img.Brokers(), func(b *metadata.Broker) bool { return b.Rack != "" })
}

// inRack reports whether a node is in the client's rack.
func (f *fetch) inRack(node ident.NodeID) bool {
	b := f.img.Broker(node)
	return b != nil && b.Rack == f.req.Rack
}

// replica finds the local replica that serves a partition to this client: the leader, or a follower in its rack.
func (f *fetch) replica(fp *fetchPart, t *metadata.Topic) (err error) {
	fp.mp, fp.p, err = f.h.leader(t, fp.ask.partition)
	if err == nil || !f.near || fp.mp == nil {
		return err
	}
	p := f.h.nodes.cluster.Partition(fp.mp.RaftGroup)
	if p == nil || !f.followerServes(p) {
		return err
	}
	fp.p = p
	return nil
}

// followerServes reports whether a follower on this node may serve the client (rule R4).
func (f *fetch) followerServes(p Partition) bool {
	return f.near && f.h.cluster.Standing(f.h.cluster.Self()) == Healthy && p.ServeReaders()
}

// checkRole returns an error unless the replica may still serve the client, and notes whether it follows.
func (f *fetch) checkRole(fp *fetchPart) error {
	leads, epoch := fp.p.Leader()
	fp.follows = !leads
	if fp.follows && !f.followerServes(fp.p) {
		return kerr.NotLeaderForPartition
	}
	return compareEpochs(fp.ask.epoch, epoch)
}

// catchUp returns when the replica has all records that the client has from another one (rule R5). Otherwise the
// client's last epoch would seem to end before its offset.
func (f *fetch) catchUp(ctx context.Context, fp *fetchPart) error {
	if fp.ask.offset <= fp.p.HighWatermark() {
		return nil
	}
	return f.confirmHigh(ctx, fp)
}

// readFollower is readPart on a follower. Each of its errors sends the client to the leader (referToLeaders).
func (f *fetch) readFollower(ctx context.Context, fp *fetchPart) error {
	if err := f.catchUp(ctx, fp); err != nil {
		return kerr.NotLeaderForPartition
	}
	end := f.end(fp.p)
	if end == fp.seen {
		return nil
	}
	fp.marks()
	if fp.ask.offset < fp.low || fp.ask.offset > fp.high || (f.req.Version >= 12 && f.diverges(fp)) {
		return kerr.NotLeaderForPartition
	}
	if fp.ask.offset >= end {
		fp.seen = end
		return nil
	}
	if err := f.take(ctx, fp); err != nil {
		return kerr.NotLeaderForPartition
	}
	return nil
}

// recheckFollowers returns a channel that ticks if the request waits on followers, and a function that stops it.
func (f *fetch) recheckFollowers() (ticks <-chan time.Time, stop func()) {
	if !f.near {
		return nil, func() {}
	}
	t := time.NewTicker(followerRecheck)
	return t.C, t.Stop
}

// referToFollower answers a partition that this node leads with a replica in the client's rack, if there is one.
func (f *fetch) referToFollower(fp *fetchPart) bool {
	if !f.racks || f.near || fp.seen >= 0 {
		return false
	}
	node := f.nearest(fp.mp)
	if node == 0 {
		delete(f.conn.referrals.byGroup, fp.mp.RaftGroup) // the client is not to blame for a follower that is away
		return false
	}
	if !f.conn.referrals.add(fp.mp.RaftGroup, fp.ask.offset, time.Now()) {
		return false
	}
	fp.p.SentReaders(node) // rule R8
	fp.p, fp.nearest, f.settled = nil, node, true
	f.h.metrics.referrals.WithLabelValues("follower").Inc()
	return true
}

// nearest returns the follower that shall serve the client, 0 if there is none (rule R1).
func (f *fetch) nearest(mp *metadata.Partition) ident.NodeID {
	var buf [4]ident.NodeID
	fit := buf[:0]
	for i := range mp.Replicas {
		r := &mp.Replicas[i]
		if !f.inRack(r.Node) || !flawsOf(f.h.cluster, mp, r).IsCopy() {
			continue
		}
		if f.h.cluster.Standing(r.Node) != Healthy {
			continue
		}
		if f.canRefer(r.Node) {
			fit = append(fit, r.Node)
		}
	}
	if len(fit) == 0 {
		return 0
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(f.room.ClientID)) // never fails
	_, _ = h.Write(f.room.Client().Addr.AsSlice())
	return fit[(uint64(h.Sum32())+uint64(mp.RaftGroup))%uint64(len(fit))]
}

// canRefer reports whether a node is another one that is connected and has an address for the client.
func (f *fetch) canRefer(node ident.NodeID) bool {
	_, ok := endpointOf(f.room.Client(), f.img.JoinedBroker(node))
	return ok && node != f.h.cluster.Self() && f.h.cluster.Alive(node)
}

// referToLeaders names the leader as the nearest replica of the partitions that this node cannot serve (rule R3). A
// client with an older leader epoch keeps the error, after which it looks for the new leader.
func (f *fetch) referToLeaders() {
	if !f.racks || !f.settled {
		return
	}
	for i := range f.parts {
		fp := &f.parts[i]
		if fp.mp == nil || fp.code != kerr.NotLeaderForPartition.Code {
			continue
		}
		node, epoch, ok := f.h.cluster.Leader(fp.mp.RaftGroup)
		if !ok || !f.canRefer(node) || (fp.ask.epoch >= partition.FirstEpoch && fp.ask.epoch < epoch) {
			f.h.counted(f.req.Key(), fp.code)
			continue
		}
		fp.code, fp.nearest = 0, node
		fp.leaderNode, fp.leaderEpoch = -1, -1
		f.h.metrics.referrals.WithLabelValues("leader").Inc()
	}
}

// referrals are the partitions for which the leader has sent the client of a connection to a follower (rule R2).
type referrals struct {
	byGroup map[ident.RaftGroupID]referral
	swept   time.Time
}

type referral struct {
	offset int64
	until  time.Time
	// stays: the client has come back, and the leader serves it.
	stays bool
}

// add notes that the client is sent away with this offset. It returns false if the leader must serve the client. A
// client with another offset than before has reached the follower, or has moved: it may go again.
func (r *referrals) add(g ident.RaftGroupID, offset int64, now time.Time) bool {
	last, known := r.byGroup[g]
	switch {
	case !known && !r.makeRoom(now):
		return false
	case now.Before(last.until) && last.stays:
		return false
	case now.Before(last.until) && last.offset == offset:
		r.byGroup[g] = referral{until: now.Add(stayFor), stays: true}
		return false
	}
	r.byGroup[g] = referral{offset: offset, until: now.Add(returnWithin)}
	return true
}

// makeRoom reports whether there is room for one more partition. It removes old ones at most once a minute.
func (r *referrals) makeRoom(now time.Time) bool {
	if r.byGroup == nil {
		r.byGroup = make(map[ident.RaftGroupID]referral)
	}
	if now.Sub(r.swept) >= returnWithin {
		r.swept = now
		maps.DeleteFunc(r.byGroup, func(_ ident.RaftGroupID, old referral) bool { return !now.Before(old.until) })
	}
	return len(r.byGroup) < maxReferrals
}
