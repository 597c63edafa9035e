package observe

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/health"
)

// methodState asks a node for its state.
var methodState = peers.Method[struct{}, state]{Name: "admin.state", Timeout: maxPatience}

// stateTimeout is the time that another node has to report its state.
const stateTimeout = 2 * time.Second

func (v *View) ownState() api.State {
	return api.State{Replicas: v.Replicas(), Transfers: v.Transfers()}
}

// AddMethods adds the methods that the View answers.
func (v *View) AddMethods(m peers.Methods) {
	methodState.Handle(m, func(context.Context, struct{}) (state, error) {
		return state(v.ownState()), nil
	})
	methodReport.Handle(m, func(context.Context, struct{}) ([]byte, error) { return v.ownReport().encode() })
	methodRelayedReport.Handle(m, func(ctx context.Context, node ident.NodeID) ([]byte, error) {
		return methodReport.Ask(ctx, v.opt.Self, node, struct{}{})
	})
	methodStorage.Handle(m, v.serveStorage)
	methodQuorum.Handle(m, v.serveQuorum)
	methodSaturation.Handle(m, func(context.Context, struct{}) (*api.Saturation, error) {
		return v.saturation.Load(), nil
	})
}

// StateOf implements admin.State.
func (v *View) StateOf(ctx context.Context, node int32) (api.State, error) {
	ctx, cancel := context.WithTimeout(ctx, v.patience())
	defer cancel()
	st, err := v.askState(ctx, node)
	if err != nil {
		return st, fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return st, nil
}

func (v *View) askState(ctx context.Context, node int32) (api.State, error) {
	st, err := methodState.Ask(ctx, v.opt.Self, ident.NodeID(node), struct{}{})
	return api.State(st), err
}

// state is an api.State that a peer sends.
type state api.State

// UnmarshalJSON implements json.Unmarshaler. It is stricter than codec.CheckJSON, because the structs are larger than
// those for which that is made, and so are their texts: a replica has hundreds of bytes.
func (s *state) UnmarshalJSON(b []byte) error {
	if n := bytes.Count(b, []byte("{")); n > 1024+len(b)/32 {
		return fmt.Errorf("%w: %d in %d bytes", codec.ErrCrowded, n, len(b))
	}
	return json.Unmarshal(b, (*api.State)(s))
}

// Health implements admin.Health.
func (v *View) Health(context.Context) api.Health {
	h := v.look().Health
	h.Problems = slices.Clone(h.Problems) // other callers have the same verdict
	return h
}

// survey is a verdict with the reports that have led to it.
type survey struct {
	*health.View
	reports map[int32]*report
	// took is the time that this node has worked on it, without the wait for other nodes.
	took time.Duration
}

// look asks all nodes for their reports, and judges. Its callers share the work, so none of them can cancel it.
func (v *View) look() *survey { return v.surveys.get(v.survey) }

func (v *View) survey() *survey {
	s := &survey{reports: map[int32]*report{}}
	errs := map[int32]error{}
	var newest ident.ReplicaID
	for _, r := range v.relayReports(v.opt.Life, v.askReports(v.opt.Life, append(v.opt.Others(), v.opt.Node))) {
		errs[int32(r.Node)] = r.Err
		if r.Err == nil {
			s.reports[int32(r.Node)] = r.Answer
			newest = max(newest, r.Answer.NextReplica)
		}
	}
	outdated := v.opt.Starting() == "" && !v.awaitReplicas(newest)
	began := time.Now()
	cl := v.knownCluster()
	answers := make([]health.Answer, len(cl.Nodes))
	for i, n := range cl.Nodes {
		answers[i].Err = v.withRefusal(ident.NodeID(n.ID), errs[n.ID])
		if errors.Is(errs[n.ID], errSlow) && v.opt.Transport.Connected(ident.NodeID(n.ID)) {
			cl.Nodes[i].Alive = true // its heartbeats may be late, too
		}
		if r := s.reports[n.ID]; r != nil {
			answers[i] = health.Answer{
				State: (*api.State)(&r.State), Figures: r.figures, Newer: outdated && r.NextReplica == newest,
			}
		}
	}
	s.View = health.Look(&cl, answers)
	s.took = time.Since(began) + s.reports[v.Node()].took
	return s
}

// withRefusal replaces the error that a node is not connected with its refusal, or else with health.ErrNotReached.
func (v *View) withRefusal(node ident.NodeID, err error) error {
	if !errors.Is(err, peers.ErrNotConnected) {
		return err
	}
	for _, p := range v.opt.Transport.Peers() {
		if p.Node == node && p.RefusedLast {
			return fmt.Errorf("%w: %q", health.ErrRefuses, p.Refusal.Text)
		}
	}
	return fmt.Errorf("node %d %w", v.opt.Node, health.ErrNotReached)
}

// awaitReplicas waits a moment until the Image knows the replica ids below next, and reports whether it does. A verdict
// from an older Image would overlook new partitions.
func (v *View) awaitReplicas(next ident.ReplicaID) bool {
	const pause = 20 * time.Millisecond
	for began := time.Now(); v.opt.Metadata.Image().NextReplica < next; {
		if time.Since(began) > time.Second || !task.Sleep(v.opt.Life, pause) {
			return false
		}
	}
	return true
}

// knownCluster returns the cluster, with this node even if it does not know its cluster yet.
func (v *View) knownCluster() api.Cluster {
	cl := v.Cluster()
	if cl.NodeByID(v.Node()) == nil {
		cl.Nodes = append(cl.Nodes, api.Node{ID: v.Node(), Alive: true})
	}
	return cl
}

// Objection implements admin.Readiness.
func (v *View) Objection() error { return firstError(v.opt.Checks.objections) }

// CaughtUp implements admin.Readiness. The replicas have caught up when they are in sync and 'chronik health' finds
// none of them missing, corrupt or behind. Only these count:
//
//   - Replicas of this node. Another node whose replicas lag for long does not keep this one from being ready.
//   - Voters. A partition is complete without replicas that are on their way to a node. So a node that is new, or has
//     no replicas, has caught up.
//   - Partitions with a majority. The others have no leader from which a replica could catch up. The answer is
//     not final while a replica waits in such a partition, because it counts again when the majority is back.
//
// An incomplete or corrupt replica has not caught up. It is left out in the same way while no complete one is online.
func (v *View) CaughtUp(context.Context) (final bool, err error) {
	short, _ := v.ownShortfalls(v.presence())
	stopped := groupSet(short)
	final = true
	for p, r := range v.opt.Metadata.Image().PartitionsOn(v.opt.Node) {
		if !r.Voter() && !p.MayReplaceVoter(r) {
			continue
		}
		flaws := r.Flaws() | replicastate.Behind.If(v.opt.Lags(p.RaftGroup, v.opt.Node))
		if own := v.opt.Host.ByID(r.ID); own != nil {
			flaws |= own.Status().Flaws
		}
		if flaws.Any(replicastate.Behind) && !flaws.Any(replicastate.Corrupt) && !stopped[p.Name()] {
			return false, fmt.Errorf("the replica of %s has not caught up with its leader", p.Name())
		}
		final = final && flaws.FillsItsRole()
	}
	return final, v.look().CaughtUp(v.Node())
}
