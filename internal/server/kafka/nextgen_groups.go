package kafka

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// This file has the common parts of the requests for consumer groups of KIP-848, share groups and Streams groups.

// The epochs with which a member leaves: for good, or as a static one that will return.
const (
	leaveEpoch = -1
	pauseEpoch = -2
)

// heartbeatHold is how long the answer to a join is held for a mirror. The client then asks again.
const heartbeatHold = 10 * time.Second

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func isBlank(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }

// sendHeartbeat passes a heartbeat to its coordinator, unless malformed or another check refuses it. done is called
// once. The connection of a late heartbeat is closed, and it gets no answer.
func (h *groupRequests) sendHeartbeat(
	ctx context.Context, r *wire.Request, b *group.NextGenHeartbeat, malformed error,
	done func(group.HeartbeatAnswer, error),
) {
	var c Coordinator
	err := h.authorize(r, acl.Group, b.Group)
	if err == nil && malformed != nil { // as in Kafka, a missing permission comes first
		err = cmp.Or(h.authorizeTopics(r, b.Topics), malformed)
	}
	if err == nil {
		err = h.complete(r, b)
	}
	if err == nil {
		c, err = h.coordinator(r, b.Group)
	}
	if err == nil && b.Op == nextgen.Join {
		err = h.limits.admitMember(ctx, r, c, b.Group)
	}
	// The members of share groups fetch no offsets, so they wait for each change of their topics.
	subscribes := b.Kind == nextgen.Share && b.Epoch > 0 && len(b.Topics) > 0
	if err == nil && (b.Op == nextgen.Join || subscribes) {
		err = h.awaitArrival(ctx, r, b)
	}
	if err != nil {
		done(group.HeartbeatAnswer{}, err)
		return
	}
	c.NextGenHeartbeat(ctx, b, func(a group.HeartbeatAnswer) {
		if a.Late && r.Conn != nil {
			r.Conn.Close()
		}
		switch {
		case a.Err == nil:
			done(a, nil)
		case a.Reason != "":
			done(a, failf(a.Err, "%s", a.Reason))
		default:
			done(a, a.Err)
		}
	})
}

// complete checks the names of a heartbeat and the permission to describe its topics, and adds its sender.
func (h *groupRequests) complete(r *wire.Request, b *group.NextGenHeartbeat) error {
	if isBlank(&b.Group) || isBlank(&b.Member) {
		return failf(kerr.InvalidRequest, "the group id or the member id is empty")
	}
	// The group stores the principal. Only the groups that ACLs name count, and each heartbeat renews them.
	principal := h.cluster.Image().Security().Rules.Reduce(r.Client().Principal()).Encode()
	tooLong := func(name string) bool { return len(name) > nextgen.MaxString }
	names := []string{b.Group, b.Member, b.Instance, b.Rack, orEmpty(b.Expression), r.ClientID, principal}
	if slices.ContainsFunc(names, tooLong) || slices.ContainsFunc(b.Topics, tooLong) {
		return failf(kerr.InvalidRequest, "a name or an expression has more than %d bytes", nextgen.MaxString)
	}
	slices.Sort(b.Topics)
	b.Topics = slices.Compact(b.Topics)
	topics := b.Topics
	if b.Streams != nil && b.Streams.Topology != nil {
		topics = b.Streams.Topology.Topics()
	}
	if err := h.authorizeTopics(r, topics); err != nil {
		return err
	}
	if b.Expression != nil {
		if _, err := nextgen.Matcher(*b.Expression); err != nil {
			return failf(kerr.InvalidRegularExpression, "%.500v", err)
		}
	}
	switch b.Epoch {
	case 0:
		b.Op = nextgen.Join
	case leaveEpoch:
		b.Op = nextgen.Leave
	case pauseEpoch:
		b.Op = nextgen.Pause
	}
	b.Connection, b.Client = r.ConnNumber, nextgen.Client{ID: r.ClientID, Host: clientHost(r)}
	if !r.Client().Local {
		b.Client.User = principal
	}
	return nil
}

func (h *groupRequests) authorizeTopics(r *wire.Request, names []string) error {
	for _, name := range names {
		if err := h.authorize(r, acl.Topic, name); err != nil {
			return err
		}
	}
	return nil
}

// answeredEpoch returns the epoch in the answer to a heartbeat.
func answeredEpoch(b *group.NextGenHeartbeat, a group.HeartbeatAnswer) int32 {
	if b.Epoch < 0 {
		return b.Epoch
	}
	return a.Member.Epoch
}

// nextGen returns a group of a kind for a client that describes it. The client must also be allowed to describe the
// topics of its partitions or of its topology.
func (h *groupRequests) nextGen(r *wire.Request, id string, kind nextgen.Kind) (*nextgen.Group, error) {
	c, err := h.coordinator(r, id)
	if id == "" && h.authorize(r, acl.Group, id) == nil {
		err = kerr.InvalidGroupID
	}
	if err != nil {
		return nil, err
	}
	g, code := c.NextGenGroup(id)
	switch {
	case code == kerr.GroupIDNotFound.Code && kind == nextgen.Consumer:
		// Java's admin client then asks for a classic group, and shows this message if there is none either.
		return nil, failf(kerr.GroupIDNotFound, "group %.200s was not found", id)
	case code == kerr.GroupIDNotFound.Code:
		return nil, failf(kerr.GroupIDNotFound, "there is no group %.200s of the type %s", id, kind)
	case g != nil && g.Kind != kind:
		return nil, failf(kerr.GroupIDNotFound, "group %.200s has the type %s, not %s", id, g.Kind, kind)
	case code != 0:
		return nil, kerr.ErrorForCode(code)
	case kind == nextgen.Streams:
		return g, h.authorizeTopics(r, g.Topology.Topics())
	}
	img, checked := h.cluster.Image(), map[nextgen.TopicID]bool{}
	for _, m := range g.Members {
		for _, p := range slices.Concat(m.TargetAssignment, m.Held()) {
			if !checked[p.Topic] && img.TopicByID(p.Topic) != nil {
				err = cmp.Or(err, h.authorize(r, acl.Topic, img.TopicByID(p.Topic).Name))
			}
			checked[p.Topic] = true
		}
	}
	return g, err
}

func orNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
