package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

// This file makes a cluster that has only new addresses wait for the operator, because it may be a copy (decision 69).
// Its nodes do not register meanwhile. So the wait survives a restart, and the metadata keeps the addresses of the
// original for 'chronik cluster recover --staging'.

// moveState is the progress of the start through RegisterAtStart.
type moveState struct {
	// waiting is set when the node has begun to wait, and registered when the metadata has its address.
	waiting, registered atomic.Bool
	// confirmed is closed by ConfirmMove.
	confirmed chan struct{}
	once      sync.Once
}

func (s *moveState) isConfirmed() bool {
	select {
	case <-s.confirmed:
		return true
	default:
		return false
	}
}

// moveLookEvery is the time between two looks at the addresses of the other nodes.
const moveLookEvery = 200 * time.Millisecond

const moveAdvice = "if the cluster has moved, and its old disks never start again, run " +
	"'chronik cluster confirm moved' beside one node; if it is a copy, stop it and run " +
	"'chronik cluster recover --staging'; see docs/operate/copies.md"

var errMoved = errors.New("the cluster has moved or is a copy: " + moveAdvice)

// RegisterAtStart is Register, after the operator has confirmed a move of the whole cluster. The Image is current.
func (m *Member) RegisterAtStart(ctx context.Context) error {
	if change := m.unconfirmedMove(); change != "" {
		// A copy whose original answers needs no operator to tell what it is.
		if err := m.askFormerPeers(ctx); err != nil {
			return err
		}
		if err := m.awaitConfirmation(ctx, change); err != nil {
			return err
		}
	}

	err := m.Register(ctx)
	m.move.registered.Store(err == nil)
	return err
}

func (m *Member) awaitConfirmation(ctx context.Context, change string) error {
	found := "the cluster has moved or is a copy: " + change
	m.opt.Phase(found + "; " + moveAdvice)
	m.move.waiting.Store(true)

	// After a confirmation at another node, this one needs a moment to see that node's address.
	for looks := 0; m.unconfirmedMove() != ""; looks++ {
		if looks == int(askAfter/moveLookEvery) {
			m.opt.Log.Error("the node waits, because "+found, "hint", moveAdvice)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.move.confirmed:
		case <-time.After(moveLookEvery):
		}
	}
	m.opt.Phase("registering")
	return nil
}

// ConfirmMove ends the wait of this node. The others follow when it has registered. It reports whether the node has
// waited.
func (m *Member) ConfirmMove() (waited bool, _ error) {
	switch {
	case m.move.registered.Load():
		return false, nil
	case !m.move.waiting.Load():
		return false, api.Errorf(api.ErrUnavailable, "the node does not know yet whether its cluster has moved: "+
			"start a majority of the nodes")
	}
	m.move.once.Do(func() {
		m.opt.Log.Info("an operator has confirmed that the cluster has moved")
		close(m.move.confirmed)
	})
	return true, nil
}

// ConfirmedRegistration is Registration, unless the node must wait for the operator first.
func (m *Member) ConfirmedRegistration() (*metadata.RegisterBroker, error) {
	if m.unconfirmedMove() != "" {
		return nil, errMoved
	}
	return m.Registration()
}

// unconfirmedMove describes the new address of this node if only the operator can tell that it is no copy. Otherwise it
// returns "".
func (m *Member) unconfirmedMove() string {
	img := m.opt.Metadata.Image()
	was := img.JoinedBroker(m.opt.Node)
	if was == nil || was.RaftAddr == "" || m.opt.MayMove || m.move.isConfirmed() || m.move.registered.Load() {
		return ""
	}

	// A node that has stayed shows that only a part of the cluster has moved, or that the move is confirmed.
	hasStayed := func(p transport.PeerStatus) bool {
		b := img.JoinedBroker(p.Node)
		return p.Up && b != nil && b.RaftAddr == p.Info.Addr
	}
	if slices.ContainsFunc(m.opt.Transport.Peers(), hasStayed) {
		return ""
	}

	here := location{
		cfg: m.opt.Config, freePort: m.opt.FreeRaftPort, alone: len(img.JoinedBrokers()) == 1,
		hasOutside: m.opt.Config.ObjectStore.URL != "" || len(img.Mirrors()) > 0,
	}
	if from, to := here.changeSince(was); from != to {
		return fmt.Sprintf("node %d was at %s and is at %s, and it reaches no node that has kept its address",
			m.opt.Node, from, to)
	}
	return ""
}

// location is where a node runs now.
type location struct {
	cfg *config.Config
	// freePort is set if the node takes a new Raft port at each start.
	freePort bool
	// alone is set if the cluster has no other node, and hasOutside if it has an object store or a mirror.
	alone, hasOutside bool
}

// changeSince returns the former and the present address by which the node is told from a copy. They are equal if it
// has not moved.
func (l location) changeSince(was *metadata.Broker) (from, to string) {
	raft, kafka := l.cfg.RaftAddr(), l.cfg.AdvertisedAddr()
	if l.freePort && !l.hasOutside && hostOf(raft) == hostOf(was.RaftAddr) {
		raft = was.RaftAddr
	}

	// A single node has the same default Raft address on each machine, so its address for clients counts. But that of
	// a container changes whenever it is created again.
	changesByItself := l.cfg.GuessesAddress() || (l.cfg.Node.Container && !l.hasOutside)
	if !l.alone || changesByItself || namesMachine(was.RaftAddr) || !namesMachine(was.KafkaAddr()) {
		return was.RaftAddr, raft
	}
	if hostOf(kafka) == was.KafkaHost && raft == was.RaftAddr { // only the port for clients may differ
		return kafka, kafka
	}
	return was.KafkaAddr(), kafka
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // host is empty after an error
	return host
}

// namesMachine reports whether an address has the same meaning on all machines.
func namesMachine(addr string) bool {
	host := hostOf(addr)
	return host != "" && !config.IsLoopbackAddr(addr) && !net.ParseIP(host).IsUnspecified()
}
