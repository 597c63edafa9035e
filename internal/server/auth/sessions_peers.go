package auth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
)

// A session lives in the memory of the node that has opened it, and its key begins with the id of that node. Other
// nodes ask there at each request and remember nothing, so the end of a session counts everywhere at once (rule A38).

// methodSession asks a node for one of its sessions, or ends it.
var methodSession = peers.Method[sessionRequest, sessionAnswer]{Name: "security.session", Timeout: 3 * time.Second}

const (
	// ownerPatience is how long the node of a session may stall. A stall of some seconds must not sign its users out,
	// nor keep a session alive that a user has ended.
	ownerPatience = 30 * time.Second
	// ownerPause is the time between two attempts to reach that node.
	ownerPause = 100 * time.Millisecond
)

type sessionRequest struct {
	// Hash is that of the key, so that no key travels between the nodes.
	Hash sessionHash `json:"hash"`
	End  bool        `json:"end,omitempty"`
}

// sessionAnswer is empty if there is no such session.
type sessionAnswer struct {
	User      string     `json:"user,omitempty"`
	Groups    acl.Groups `json:"groups,omitempty"`
	Until     time.Time  `json:"until,omitzero"`
	Verifiers string     `json:"verifiers,omitempty"`
	// NoGroups confirms that Groups is empty. Without it, a node of 0.10 takes the groups for unknown.
	NoGroups bool `json:"no_groups,omitempty"`
}

func (c *Clients) serveSession(_ context.Context, r sessionRequest) (sessionAnswer, error) {
	if r.End {
		c.sessions.end(r.Hash)
	}
	one := c.sessions.get(r.Hash)
	return sessionAnswer{one.user, one.groups, one.until, one.verifiers, one.user != "" && one.groups == ""}, nil
}

// keep opens a session on this node, and returns its key.
func (c *Clients) keep(one session) string {
	return fmt.Sprintf("%d.%s", c.opt.Node, c.sessions.add(one))
}

// silentOwnerError says that the state of a session is unknown.
type silentOwnerError struct{ node ident.NodeID }

func (e silentOwnerError) Error() string {
	return fmt.Sprintf("node %d has the session, and does not answer: authenticate again", e.node)
}

// askOwner returns the session of a key from the node that has it, which may be this one. It may be over.
func (c *Clients) askOwner(ctx context.Context, key string, end bool) (session, error) {
	prefix, secret, _ := strings.Cut(key, ".")
	id, err := strconv.ParseInt(prefix, 10, 32)
	owner := ident.NodeID(id)
	if err != nil || (owner != c.opt.Node && c.opt.Metadata.Image().Broker(owner) == nil) {
		return session{}, errSessionOver
	}

	a, err := c.awaitAnswer(ctx, owner, sessionRequest{sha256.Sum256([]byte(secret)), end})
	if err != nil {
		return session{}, silentOwnerError{owner}
	}
	return session{user: a.User, groups: a.Groups, until: a.Until, verifiers: a.Verifiers}, nil
}

// awaitAnswer sends a request until the owner answers, or is gone. Both kinds of request may be repeated.
func (c *Clients) awaitAnswer(ctx context.Context, owner ident.NodeID, r sessionRequest) (sessionAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, ownerPatience)
	defer cancel()

	for {
		answer, err := methodSession.Ask(ctx, c.opt.Self, owner, r)
		if err == nil || c.opt.Gone(owner, ownerPatience) || !task.Sleep(ctx, ownerPause) {
			return answer, err
		}
	}
}
