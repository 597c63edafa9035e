// Package stopguard answers the hook that a platform runs before it stops this node, such as a pod's preStop hook.
//
// The platform stops the node as soon as the hook ends. So the hook asks again and again, and a yes, the consent, always
// rests on one of these facts:
//
//   - The may-stop check passes for this node together with all others that could be stopping.
//   - All nodes of the cluster are being stopped while this one is ready, so that no wait could keep it available.
//   - The node is still starting, and takes part in no Raft group.
//
// A node claims its stop before it reads the claims of the others. So of two nodes that ask at the same time, at least
// one counts the other as gone. A node that does not answer may have a claim, too. If only one of two can stop, the
// higher id withdraws. A node that cannot stop anyway has no claim, and so does not delay the restart of a faulty one.
//
// A node that has just started counts as gone, too, because DNS caches may lead clients to its former address. So the
// hooks pace a rolling restart, which only some versions of Kubernetes do. That node answers with a claim.
//
// The nodes use their existing connections, and store nothing.
package stopguard

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

const (
	// hookPause is the time without a question after which a hook counts as ended. A hook pauses for 3 s at most.
	hookPause = 10 * time.Second
	// consentLasts is how long a node with consent counts as stopping, if the platform does not stop it.
	consentLasts = time.Minute
	// together is how long a node that has left with consent counts as a part of a stop of the whole cluster. The hooks
	// of such a stop do not begin at the same instant. Later, the node is one that has failed to return.
	together = 15 * time.Second
	// logPause is the shortest time between two lines about a wait.
	logPause = 5 * time.Second
)

// intent says how far the stop of a node has come. Each flag implies those above it, except for the
// claim of a node that has just started.
type intent struct {
	Node ident.NodeID `json:"node"`
	// Stopping: the platform is about to stop the node.
	Stopping bool `json:"stopping,omitempty"`
	// Claim: the node may get consent at any moment.
	Claim   bool `json:"claim,omitempty"`
	Consent bool `json:"consent,omitempty"`
	// WholeCluster: the node has found that all nodes are being stopped.
	WholeCluster bool `json:"whole_cluster,omitempty"`
}

// methodIntent exchanges the intents of two nodes.
var methodIntent = peers.Method[intent, intent]{Name: "stop.intent", Timeout: 2 * time.Second}

// Options are the parts of the node that a Guard needs.
type Options struct {
	peers.Self
	// MayStop is the may-stop check. It must not answer from reports that are older than the call.
	MayStop func(context.Context, api.StopQuestion) (api.StopCheck, error)
	// Serving reports whether the node serves clients.
	Serving func() bool
	// Ready reports whether the node tells its platform that it is ready.
	Ready func() bool
	// Replicates reports whether the node has a replica, and a connection with another node.
	Replicates func() bool
}

// Guard has the state of this node's stop.
type Guard struct {
	opt     Options
	started time.Time
	// turn admits one question at a time.
	turn chan struct{}

	mu   sync.Mutex
	stop stop
	// consents has the time at which each other node has announced its consent, until it connects again.
	consents map[ident.NodeID]time.Time
}

// stop is one attempt to stop the node.
type stop struct {
	intent
	began time.Time
	// The attempt ends at expires, unless it is held by a question or by the shutdown.
	expires          time.Time
	asking, shutdown bool
	// released is set when another node has found that all nodes are being stopped.
	released bool

	reason, loggedReason string // of the wait
	loggedAt             time.Time
}

// New returns a Guard that answers the other nodes.
func New(opt Options) *Guard {
	g := &Guard{opt: opt, started: time.Now(), turn: make(chan struct{}, 1), consents: map[ident.NodeID]time.Time{}}
	methodIntent.Handle(opt.Methods, g.answerPeer)
	return g
}

// update calls change under the lock, with an empty stop if the last one has expired. It returns the result.
func (g *Guard) update(change func(*stop)) stop {
	g.mu.Lock()
	defer g.mu.Unlock()

	if !g.stop.asking && !g.stop.shutdown && time.Now().After(g.stop.expires) {
		g.stop = stop{intent: intent{Node: g.opt.Node}}
	}
	change(&g.stop)
	return g.stop
}

func (g *Guard) current() stop { return g.update(func(*stop) {}) }

// Ask announces that the node is about to be stopped, and returns whether that may happen now.
func (g *Guard) Ask(ctx context.Context, allowFragile bool) (api.StopCheck, error) {
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return api.StopCheck{}, ctx.Err()
	}

	g.update(func(s *stop) {
		if !s.Stopping {
			s.Stopping, s.began = true, time.Now()
		}
		s.asking = true
	})
	defer g.update(func(s *stop) {
		s.asking, s.expires = false, time.Now().Add(hookPause)
		if s.Consent {
			s.expires = time.Now().Add(consentLasts)
		}
	})

	check, err := g.decide(ctx, allowFragile)
	check.Nodes = []int32{int32(g.opt.Node)}
	switch {
	case err != nil:
		g.noteWait(err.Error())
	case !check.Safe:
		g.noteWait(check.Risks[0].Text)
	}
	return check, err
}

func (g *Guard) decide(ctx context.Context, allowFragile bool) (api.StopCheck, error) {
	yes := api.StopCheck{Safe: true, Risks: []api.StopRisk{}}
	if !g.opt.Serving() && !g.opt.Replicates() {
		g.consent(ctx, "it takes part in no Raft group", false)
		return yes, nil
	}

	replies := g.exchange(ctx)
	if g.current().released || g.allStop(replies) {
		g.consent(ctx, "all nodes of the cluster are being stopped", true)
		return yes, nil
	}

	// The first check only decides who goes first.
	check, err := g.checkWith(ctx, allowFragile, replies, func(r peers.Reply[intent]) bool {
		return r.Answer.Consent || (r.Answer.Claim && r.Node < g.opt.Node)
	})
	passed := err == nil && check.Safe
	g.update(func(s *stop) { s.Claim = passed || s.Consent })
	if !passed {
		return check, err
	}

	// From now on, each other node sees this claim. Earlier claims are in the new replies.
	check, err = g.checkWith(ctx, allowFragile, g.exchange(ctx), func(r peers.Reply[intent]) bool {
		return r.Answer.Claim || r.Err != nil
	})
	if err == nil && check.Safe {
		g.consent(ctx, "the other nodes can spare it", false)
	}
	return check, err
}

// checkWith makes the may-stop check for this node and for the others that count as gone.
func (g *Guard) checkWith(
	ctx context.Context, allowFragile bool, replies []peers.Reply[intent], isGone func(peers.Reply[intent]) bool,
) (api.StopCheck, error) {
	nodes, causes := []int32{int32(g.opt.Node)}, ""
	for _, r := range replies {
		if !isGone(r) {
			continue
		}
		nodes = append(nodes, int32(r.Node))
		switch {
		case r.Err != nil:
			causes += fmt.Sprintf("; node %d does not answer", r.Node)
		case r.Answer.Stopping:
			causes += fmt.Sprintf("; node %d is being stopped, too", r.Node)
		default:
			causes += fmt.Sprintf("; node %d has just started, and clients may not reach it yet", r.Node)
		}
	}
	slices.Sort(nodes)

	check, err := g.opt.MayStop(ctx, api.StopQuestion{Nodes: nodes, AllowFragile: allowFragile})
	for i := range check.Risks {
		check.Risks[i].Text += causes
	}
	return check, err
}

// allStop reports whether each other node has said itself that it is being stopped.
func (g *Guard) allStop(replies []peers.Reply[intent]) bool {
	if !g.opt.Serving() {
		return false // it may not know all nodes yet
	}
	if len(replies) > 0 && !g.opt.Ready() {
		return false // a rollout of Kubernetes 1.37 deletes all pods at once that are not ready, although they may serve
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range replies {
		justLeft := r.Err != nil && time.Since(g.consents[r.Node]) < together
		if !r.Answer.Stopping && !justLeft {
			return false
		}
	}
	return true
}

// consent tells the other nodes before the hook learns of it, because they cannot ask this node afterwards.
func (g *Guard) consent(ctx context.Context, reason string, wholeCluster bool) {
	s := g.update(func(s *stop) { s.Claim, s.Consent, s.WholeCluster = true, true, wholeCluster })
	g.opt.Log.Info("this node may stop", "reason", reason, "waited", time.Since(s.began))
	g.exchange(ctx)
}

// exchange sends this node's intent to all others, and returns theirs.
func (g *Guard) exchange(ctx context.Context) []peers.Reply[intent] {
	return methodIntent.AskEach(ctx, g.opt.Self, g.opt.Others(), g.current().intent)
}

func (g *Guard) answerPeer(_ context.Context, peer intent) (intent, error) {
	own := g.update(func(s *stop) {
		if peer.Consent {
			g.consents[peer.Node] = time.Now()
		}
		if peer.WholeCluster && s.Stopping {
			s.released = true
		}
	}).intent

	own.Claim = own.Claim || time.Since(g.started) < transport.NameLifetime
	return own, nil
}

// PeerUp forgets the stop of a node that has returned.
func (g *Guard) PeerUp(node ident.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.consents, node)
}

// noteWait keeps the reason of a wait, and logs a new one.
func (g *Guard) noteWait(reason string) {
	var isNew bool
	g.update(func(s *stop) {
		s.reason = reason
		isNew = reason != s.loggedReason && time.Since(s.loggedAt) >= logPause
		if isNew {
			s.loggedReason, s.loggedAt = reason, time.Now()
		}
	})
	if isNew {
		g.opt.Log.Warn("the stop of this node waits", "reason", reason)
	}
}

// Shutdown is called when the node begins to stop. It logs a stop for which the hook has got no consent.
func (g *Guard) Shutdown() {
	if s := g.update(func(s *stop) { s.shutdown = true }); s.Stopping && !s.Consent {
		g.opt.Log.Error("this node stops without consent", "reason", s.reason, "waited", time.Since(s.began))
	}
}

// Problems returns a warning while the hook waits.
func (g *Guard) Problems() []api.GroupProblem {
	s := g.current()
	if s.reason == "" || s.Consent || s.shutdown {
		return nil
	}

	return []api.GroupProblem{{Problem: finding.StopWaits.On(int32(g.opt.Node)).Textf(
		"the stop of node %d has waited for %v: %s", g.opt.Node, time.Since(s.began).Round(time.Second), s.reason)}}
}
