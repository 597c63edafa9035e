package group

import (
	"context"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/coordinator/group/nextgen"
)

// NextGenHeartbeat is a ConsumerGroupHeartbeat, a ShareGroupHeartbeat or a StreamsGroupHeartbeat whose form is checked.
// No name in it is longer than nextgen.MaxString.
type NextGenHeartbeat struct {
	nextgen.Request
	Group string
	Kind  nextgen.Kind
	// Connection is the number of its connection. One that was accepted later has a higher number.
	Connection uint64
}

// HeartbeatAnswer is the answer to a NextGenHeartbeat.
type HeartbeatAnswer struct {
	nextgen.Answer
	// Reason adds a sentence to Err. It may be empty.
	Reason string
	// Interval is the time until the member's next heartbeat.
	Interval time.Duration
	// Late is true if the client has given up the connection (rule C6). The request gets no answer.
	Late bool
	StreamsAnswer
}

func refusal(err *kerr.Error, reason string) HeartbeatAnswer {
	return HeartbeatAnswer{Answer: nextgen.Answer{Err: err}, Reason: reason}
}

// NextGenHeartbeat answers a member of a next-generation group. ctx ends with its connection.
func (c *liveGroups) NextGenHeartbeat(ctx context.Context, b *NextGenHeartbeat, reply func(HeartbeatAnswer)) {
	c.shard.Do(func() {
		g, refused := c.groupFor(b)
		if g == nil {
			c.shard.Later(func() { reply(refused) })
			return
		}
		w := &waiting{Request: &b.Request, connection: ctx.Done()}
		w.reply = func(now *nextgen.Group, a nextgen.Answer) {
			answer := HeartbeatAnswer{Answer: a}
			if a.Err == kerr.GroupMaxSizeReached {
				answer.Reason = fmt.Sprintf("the node's setting group.%s.max.size allows %d members, and they may "+
					"take %d MiB", g.kind, g.settings().maxSize, nextgen.MaxBytes>>20)
			}
			if a.Member != nil {
				answer.Interval = g.interval(now, a.Member)
			}
			if b.Kind == nextgen.Streams {
				g.completeStreams(now, &answer)
			}
			c.shard.Later(func() { reply(answer) })
		}
		if b.Op == nextgen.Join {
			g.holdForTarget(w)
		}
		g.submit(w)
		if b.Kind == nextgen.Streams {
			g.advance() // its internal topics may exist by now
		}
	})
}

// groupFor returns the group that handles a heartbeat, or nil and the answer.
func (c *liveGroups) groupFor(b *NextGenHeartbeat) (*nextGenGroup, HeartbeatAnswer) {
	if c.connections.isOlder(b) {
		return nil, HeartbeatAnswer{Late: true}
	}
	if code := c.refuse(); code != 0 {
		return nil, refusal(kerr.TypedErrorForCode(code), "")
	}
	g, classic, stored := c.nextGen[b.Group], c.groups[b.Group], c.sm.group(b.Group)
	stillClassic := classic != nil && (b.Kind == nextgen.Share || (b.Kind == nextgen.Streams && len(classic.members) > 0))
	otherKind := (g != nil && g.kind != b.Kind) || stillClassic
	switch {
	case otherKind || !stored.admits(b.Kind):
		return nil, refusal(kerr.GroupIDNotFound, idIsTaken(g, stored, b.Kind))
	case g != nil && g.listsUnknownTask(b):
		return nil, refusal(kerr.InvalidRequest, "the member lists a task that the group's topology does not have")
	case g != nil:
		return g, HeartbeatAnswer{}
	case b.Op != nextgen.Join: // rule C11
		return nil, refusal(kerr.UnknownMemberID, "")
	case classic != nil && b.Kind == nextgen.Streams:
		c.forget(classic)
	case classic != nil:
		return c.convert(classic)
	}
	return c.openNextGen(b.Group, b.Kind), HeartbeatAnswer{}
}

// idIsTaken explains why a member of the wanted kind cannot join. The live group and the stored one may be nil.
func idIsTaken(g *nextGenGroup, stored *groupState, wanted nextgen.Kind) string {
	kind, remedy := "classic", "stop its members and delete it ('chronik group delete')"
	switch {
	case g != nil:
		kind = g.kind.String()
	case stored != nil && stored.nextGen != nil:
		kind = stored.nextGen.Kind.String()
	case wanted == nextgen.Streams:
		remedy = "stop its members and wait until it is empty ('chronik group describe')"
	}
	return "a group of the kind " + kind + " has this id; use another id, or " + remedy
}

// connections has the newest connection of each member, by a hash of its group and id. When newest is full, it becomes
// earlier.
type connections struct{ newest, earlier map[uint64]uint64 }

// maxConnections bounds the memory of connections to about 2 MB.
const maxConnections = 25_000

var connectionsSeed = maphash.MakeSeed()

// isOlder reports whether the member has sent a heartbeat over a newer connection (rule C6).
func (c *connections) isOlder(b *NextGenHeartbeat) bool {
	key := maphash.Comparable(connectionsSeed, [2]string{b.Group, b.Member})
	newest, ok := c.newest[key]
	if !ok {
		newest = c.earlier[key]
	}
	if b.Connection < newest {
		return true
	}
	if (!ok && len(c.newest) >= maxConnections) || c.newest == nil {
		c.newest, c.earlier = map[uint64]uint64{}, c.newest
	}
	c.newest[key] = b.Connection
	return false
}

// NextGenGroup returns a next-generation group, or nil and Kafka's code.
func (c *liveGroups) NextGenGroup(id string) (g *nextgen.Group, code int16) {
	c.shard.Do(func() {
		if code = c.refuse(); code != 0 {
			return
		}
		if g = c.nextGenOf(id, c.sm.group(id)); g == nil {
			code = errGroupNotFound
		}
	})
	return g, code
}

// nextGenOf returns a group unless it is classic. The memory is ahead of the stored group, which may be nil, while the
// protocol changes.
func (c *liveGroups) nextGenOf(id string, stored *groupState) *nextgen.Group {
	if g := c.nextGen[id]; g != nil && g.converted != nil {
		return g.converted
	}
	if classic := c.groups[id]; stored == nil || (classic != nil && len(classic.members) > 0) {
		return nil
	}
	return stored.nextGen
}

// MayFetch returns the code of the reason why a member of a next-generation group gets no offsets, or 0.
func (c *liveGroups) MayFetch(group, member string, epoch int32) int16 {
	g, _ := c.NextGenGroup(group) // Fetch has the errors of the coordinator
	if g == nil || g.Kind == nextgen.Share {
		return 0
	}
	switch m := g.Member(member); {
	case m == nil:
		return errUnknownMember
	case m.Epoch != epoch && m.Classic == nil:
		return kerr.StaleMemberEpoch.Code
	}
	return 0
}

// mayCommit returns the code of the reason why a member may not commit, or 0. Apply checks its epoch.
func (g *nextGenGroup) mayCommit(member string, knowsEpochs bool) int16 {
	base := g.base()
	if base == nil || g.kind == nextgen.Share {
		return errGroupNotFound
	}
	switch m := base.Member(member); {
	case m == nil:
		return errUnknownMember
	case m.Classic == nil && !knowsEpochs:
		return kerr.UnsupportedVersion.Code
	}
	return 0
}

// commitEntry returns the entry for offsets. They are those of a transaction if e has a TxnRef.
func (c *liveGroups) commitEntry(member string, e *txnCommit) []byte {
	c.reportPositions(e.group, e.offsets)
	switch {
	case c.nextGen[e.group] != nil && member != "":
		commit := &memberCommit{member: member, epoch: e.generation, txnCommit: *e}
		g, img := c.nextGen[e.group].base(), c.cluster.Image()
		for _, name := range topicRuns(e.offsets) {
			t, _ := catalog{img}.Topic(name) // no member has the partitions of an unknown one
			if g != nil && g.Topology != nil {
				t.ID = g.Topology.Reader(name)
			}
			commit.topics = append(commit.topics, t.ID)
		}
		// Apply is the same in all releases. For unknown topics, it asks only for the member's current epoch (rule C7).
		strict := c.nextGen[e.group].kind == nextgen.Streams && !e.txnRef.IsZero()
		if g != nil && !strict && g.LacksAny(member, commit.partitions) {
			clear(commit.topics)
		}
		return encodeMemberCommit(c.nowMs(), commit)
	case e.txnRef.IsZero():
		return encodeCommit(c.nowMs(), e.group, e.offsets)
	}
	return encodeTxnCommit(c.nowMs(), e)
}
