package devcluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/devnode"
	"chronik/internal/server/broker"
)

// nodeTimeout is how long a node may take to change its faults, and to be ready after a reset.
const nodeTimeout = 30 * time.Second

// faultsFile returns the path of the node's devnode.State. It is outside the data directory, which wipe removes.
func (n *Node) faultsFile() string { return n.Dir + ".faults" }

// faultsEnv returns the variable that makes a node take faults.
func (n *Node) faultsEnv() string { return devnode.Variable + "=" + n.faultsFile() }

func (n *Node) notRunning() error {
	return hint.With(refusef("node %d does not run", n.ID), fmt.Sprintf("'chronik dev restart %d' starts it", n.ID))
}

// state returns the faults of the node's present process, and its URL.
func (n *Node) state() (devnode.State, error) {
	var s devnode.State
	if !n.Alive() {
		return s, n.notRunning()
	}
	text, err := os.ReadFile(n.faultsFile())
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if errors.Is(err, os.ErrNotExist) || (err == nil && s.PID != n.PID) {
		return devnode.State{}, refusef("node %d takes no faults: it is just starting, or it was started with "+
			"--faults=false, or not by this release's 'chronik dev'", n.ID)
	}
	return s, err
}

func (n *Node) ask(ctx context.Context, r devnode.Request) (broker.Leadership, error) {
	s, err := n.state()
	if err != nil {
		return broker.Leadership{}, err
	}
	return s.Ask(ctx, r)
}

// setFaults returns when the node has exactly these faults.
func (n *Node) setFaults(ctx context.Context, f devnode.Faults) error {
	// A caller that gives up must not leave a node that is noted as frozen, but runs.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), nodeTimeout)
	defer cancel()
	if err := resume(n.PID); err != nil {
		return err
	}
	if _, err := n.ask(ctx, devnode.Request{Set: &f}); err != nil {
		return fmt.Errorf("node %d does not take the fault: %w", n.ID, err)
	}
	if f.Frozen {
		return freeze(ctx, n.PID)
	}
	return nil
}

// selected returns the node that the request names, or the leader that it names.
func (r *request) selected(ctx context.Context) (*Node, error) {
	if !r.given.Has("node") {
		leader, err := r.leader(ctx)
		if err != nil {
			return nil, err
		}
		r.node = leader.node
	}
	n, err := r.cluster.Node(r.node)
	if err != nil {
		return nil, api.Mark(err, api.ErrNotFound)
	}
	return n, nil
}

// locked calls f with the present nodes and the ledger, while no other request changes any of them.
func (r *request) locked(f func(*Cluster, *ledger) error) error {
	lock, err := lockFile(r.cluster.dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the lock ends with the process anyway
	c, err := Load(r.cluster.dir)
	if err != nil {
		return err
	}
	return c.changeLedger(func(l *ledger) error { return f(c, l) })
}

// withNode calls f with the selected node, under the lock. The wait for a leader is outside, because a heal may end it.
func (r *request) withNode(ctx context.Context, f func(*Node, *ledger) error) error {
	selected, err := r.selected(ctx)
	if err != nil {
		return err
	}
	return r.locked(func(c *Cluster, l *ledger) error {
		n, err := c.Node(selected.ID)
		if err != nil {
			return err
		}
		return f(n, l)
	})
}

// disturb is withNode for a function that causes a fault. That then belongs to the tests of the request.
func (r *request) disturb(ctx context.Context, f func(*Node) error) error {
	return r.withNode(ctx, func(n *Node, l *ledger) error {
		if err := f(n); err != nil {
			return err
		}
		l.claim(n.ID, r.tests)
		return nil
	})
}

func (r *request) kill(ctx context.Context) error {
	return r.disturb(ctx, func(n *Node) error {
		if !n.Alive() {
			return n.notRunning()
		}
		r.answer(Fields{"node": n.ID, "pid": n.PID}, "killed node %d (pid %d)", n.ID, n.PID)
		return n.Kill()
	})
}

func (r *request) wipe(ctx context.Context) error {
	return r.disturb(ctx, func(n *Node) error {
		if n.Alive() {
			return hint.With(refusef("node %d runs", n.ID), fmt.Sprintf("'chronik dev kill %d' first", n.ID))
		}
		r.answer(Fields{"node": n.ID, "dir": n.Dir}, "wiped node %d (%s)", n.ID, n.Dir)
		if files, err := os.ReadDir(n.Dir); len(files) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
			r.answer(Fields{"node": n.ID, "dir": n.Dir}, "nothing to wipe: node %d has no data", n.ID)
		}
		return n.Wipe()
	})
}

func (r *request) restart(ctx context.Context) error {
	selected, err := r.selected(ctx)
	if err != nil {
		return err
	}

	var n *Node
	err = r.locked(func(c *Cluster, l *ledger) (err error) {
		l.claim(selected.ID, r.tests) // the reset of another test may be waiting for the old process
		if n, err = r.start(c, selected.ID); err == nil {
			delete(l.Nodes, n.ID)
		}
		return err
	})
	if err != nil {
		return err
	}

	err = ErrNotReady
	if r.wait > 0 {
		err = r.cluster.WaitNode(ctx, n, r.wait)
	}
	if err != nil && !errors.Is(err, ErrNotReady) {
		r.Notes += r.cluster.LogEnd(n)
		return err
	}
	r.answer(Fields{"node": n.ID, "pid": n.PID, "ready": err == nil}, "started node %d (pid %d): %v", n.ID, n.PID,
		cmp.Or[any](err, "ready"))
	return nil
}

func (r *request) start(c *Cluster, id int) (*Node, error) {
	n, err := c.restart(id)
	if n.Notice != nil {
		r.Notes += fmt.Sprintln("chronik:", n.Notice)
	}
	return &n, err
}

// addFault changes the faults of the selected node. Its other faults stay.
func (r *request) addFault(ctx context.Context, change func(*devnode.Faults)) error {
	return r.disturb(ctx, func(n *Node) error {
		s, err := n.state()
		if err != nil {
			return err
		}
		if s.Faults.Frozen {
			return hint.With(refusef("node %d is frozen", n.ID), fmt.Sprintf("'chronik dev heal %d' first", n.ID))
		}
		before := s.Faults
		change(&s.Faults)
		when := "now"
		if s.Faults == before {
			when = "already"
		}
		r.answer(Fields{"node": n.ID, "faults": s.Faults}, "node %d is %s %s", n.ID, when, s.Faults)
		return n.setFaults(ctx, s.Faults)
	})
}

func (r *request) freeze(ctx context.Context) error {
	return r.addFault(ctx, func(f *devnode.Faults) { f.Frozen = true })
}

func (r *request) cutOff(ctx context.Context) error {
	if len(r.cluster.Nodes) == 1 && !r.clients {
		return hint.With(refusef("the cluster has one node, so there is no other one to cut it off from"),
			"--clients cuts it off from its clients")
	}
	return r.addFault(ctx, func(f *devnode.Faults) { f.CutOff, f.CutOffClients = true, r.clients })
}

func (r *request) slowDown(ctx context.Context) error {
	return r.addFault(ctx, func(f *devnode.Faults) { f.DelayMs = r.delay.Milliseconds() })
}

// Status is a node as 'chronik dev ps' shows it.
type Status struct {
	Node
	Alive  bool           `json:"alive"`
	Ready  bool           `json:"ready"`
	Faults devnode.Faults `json:"faults"`
	// UnusedErrors belong to the whole cluster, so all nodes have the same.
	UnusedErrors []UnusedError `json:"unused_errors"`
}

// Status returns the status of all nodes.
func (c *Cluster) Status(ctx context.Context) ([]Status, error) {
	unused, err := c.UnusedErrors()
	if err != nil {
		return nil, err
	}
	return task.Map(c.Nodes, func(n Node) Status {
		state, _ := n.state() // a node that takes no faults has none
		s := Status{Node: n, Alive: n.Alive(), Faults: state.Faults, UnusedErrors: unused}
		s.Ready = s.Alive && !s.Faults.Frozen && n.Ready(ctx)
		return s
	}), nil
}
