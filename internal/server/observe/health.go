package observe

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/health"
)

// methodState asks a node for its state. Nodes up to release 0.4.0 do not know it.
var methodState = peers.Method[struct{}, state]{Name: "admin.state", Timeout: stateTimeout}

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
	methodBrief.Handle(m, v.serveBrief)
	methodStorage.Handle(m, v.serveStorage)
	methodQuorum.Handle(m, v.serveQuorum)
}

// StateOf implements admin.Source.
func (v *View) StateOf(ctx context.Context, node int32) (api.State, error) {
	st, err := v.askState(ctx, node)
	if err != nil {
		return st, fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return st, nil
}

func (v *View) askState(ctx context.Context, node int32) (api.State, error) {
	st, err := methodState.Ask(ctx, v.opt.Self, ident.NodeID(node), struct{}{})
	if errors.Is(err, peers.ErrOldRelease) {
		err = hint.With(errors.New("it is of release 0.4.0 or older"),
			"finish the upgrade; 'chronik status' can ask it")
	}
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

// Health implements admin.Source.
func (v *View) Health(ctx context.Context) api.Health { return v.look(ctx).Health }

// look asks all nodes for their state.
func (v *View) look(ctx context.Context) *health.View {
	cl := v.knownCluster()
	answers := task.Map(cl.Nodes, func(n api.Node) health.Answer {
		st, err := v.askState(ctx, n.ID)
		if err != nil {
			return health.Answer{Err: err}
		}
		return health.Answer{State: &st}
	})
	return health.Look(&cl, answers)
}

// knownCluster returns the cluster, with this node even if it does not know its cluster yet.
func (v *View) knownCluster() api.Cluster {
	cl := v.Cluster()
	if cl.NodeByID(v.Node()) == nil {
		cl.Nodes = append(cl.Nodes, api.Node{ID: v.Node(), Alive: true})
	}
	return cl
}

// CaughtUp implements admin.Source. The replicas have caught up when they are in sync and 'chronik health' finds none
// of them missing, damaged or behind. Only these count:
//
//   - Replicas of this node. Another node whose replicas lag for long does not keep this one from being ready.
//   - Voters. A partition is complete without replicas that are on their way to a node. So a node that is new, or has
//     no replicas, has caught up.
//   - Partitions with a majority. The others have no leader from which a replica could catch up.
//
// On a full disk none counts: they cannot catch up before somebody frees space, and that may need this node.
func (v *View) CaughtUp(ctx context.Context) error {
	if v.opt.Disk.Full() {
		return nil
	}
	short, _ := v.ownShortfalls(v.presence())
	stopped := groupSet(short)
	for p, r := range v.opt.Metadata.Image().PartitionsOn(v.opt.Node) {
		if r.Voter() && v.Lags(p.RaftGroup, v.opt.Node) && !stopped[p.Name()] {
			return fmt.Errorf("the replica of %s has not caught up with its leader", p.Name())
		}
	}
	return v.look(ctx).CaughtUp(v.Node())
}

// Lags reports whether the replica of a group on a node is not in sync. A leader has all committed records, even if it
// lagged behind the one before.
func (v *View) Lags(g ident.RaftGroupID, node ident.NodeID) bool {
	return v.opt.Leaders.Get(g).Node != node && v.opt.Lagging.Has(leaders.Voter{RaftGroup: g, Node: node})
}
