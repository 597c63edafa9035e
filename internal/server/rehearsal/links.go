package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// dialRequest asks a peer to connect to Node, which advertises Addr. With an empty Addr, the peer only answers.
type dialRequest struct {
	Node ident.NodeID `json:"node"`
	Addr string       `json:"addr,omitempty"`
}

type dialResult struct {
	Path  transport.Path `json:"path,omitempty"`
	Error string         `json:"error,omitempty"`
}

// methodDialBack has time for two dials.
var methodDialBack = peers.Method[dialRequest, dialResult]{Name: "start.dial_back", Timeout: 5 * time.Second}

func (r *Rehearser) dialBack(ctx context.Context, req dialRequest) (dialResult, error) {
	if req.Addr == "" {
		return dialResult{}, nil
	}
	path, err := r.opt.Transport.Reach(ctx, req.Node, req.Addr)
	if err != nil {
		return dialResult{Error: err.Error()}, nil
	}
	return dialResult{Path: path}, nil
}

// tryLinks tries new connections with all peers. secure is nil if raft.tls would be off.
func (r *Rehearser) tryLinks(ctx context.Context, next *config.Config, secure *transport.TLS) error {
	own := next.RaftAddr()
	if next.Raft.Listen != r.opt.Config.Raft.Listen {
		own = "" // nothing listens there yet
	}
	return errors.Join(task.Map(r.opt.Others(), func(node ident.NodeID) error {
		return r.tryLink(ctx, node, own, secure)
	})...)
}

// tryLink tries both directions. One handshake checks the certificates of both ends, so the peer only has to reach the
// port. That still has the certificate of the running node, which does not count.
func (r *Rehearser) tryLink(ctx context.Context, node ident.NodeID, own string, secure *transport.TLS) error {
	back, answers := r.askToDial(ctx, node, own)
	if !answers {
		return nil
	}

	path, err := r.opt.Transport.Probe(ctx, node, secure)
	switch {
	case err != nil:
		err = fmt.Errorf("a new connection to node %d fails: %w", node, err)
	case back.Error != "":
		err = fmt.Errorf("a new connection from node %d fails: %s", node, back.Error)
	case path == transport.AtSource && back.Path == transport.AtSource:
		err = fmt.Errorf("neither it nor node %d is found at its address in cluster.peers or raft.listen", node)
	default:
		return nil
	}

	// The peer may have stopped meanwhile.
	if _, answers := r.askToDial(ctx, node, ""); !answers {
		return nil
	}
	return err
}

// askToDial uses the open connection.
func (r *Rehearser) askToDial(ctx context.Context, node ident.NodeID, own string) (_ dialResult, answers bool) {
	back, err := methodDialBack.Ask(ctx, r.opt.Self, node, dialRequest{Node: r.opt.Node, Addr: own})
	return back, err == nil
}
