package devcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/devnode"
)

func (r *request) heal(ctx context.Context) error {
	if len(r.given) == 0 {
		return r.healAll(ctx)
	}
	return r.withNode(ctx, func(n *Node, l *ledger) error {
		if _, err := n.state(); err != nil {
			return err
		}
		delete(l.Nodes, n.ID)
		r.answer(Fields{"node": n.ID, "faults": devnode.Faults{}}, "node %d has no fault now", n.ID)
		return n.setFaults(ctx, devnode.Faults{})
	})
}

func (r *request) healAll(ctx context.Context) error {
	return r.locked(func(c *Cluster, l *ledger) error {
		_, errorsErr := l.withdraw(devnode.FailuresOf(c.dir), r.tests, false)
		healed, nodesErr := r.healRunning(ctx, c, l)
		r.answer(Fields{"node": 0, "nodes": healed}, "no running node has a fault now")

		for _, n := range c.Nodes {
			if !n.Alive() {
				r.Notes += fmt.Sprintf("chronik: node %d is dead; 'chronik dev restart %[1]d' starts it\n", n.ID)
			}
		}
		return errors.Join(errorsErr, nodesErr)
	})
}

// healRunning heals the running nodes that have faults, unless another test has caused one. It returns their ids.
func (r *request) healRunning(ctx context.Context, c *Cluster, l *ledger) (healed []int, err error) {
	healed = []int{}
	for _, n := range c.Nodes {
		if !n.Alive() || !l.release(n.ID, r.tests) {
			continue
		}
		s, unknown := n.state()
		switch {
		case s.Faults != devnode.Faults{}:
			healed, err = append(healed, n.ID), errors.Join(err, n.setFaults(ctx, devnode.Faults{}))
		case !errors.Is(unknown, api.ErrRefused):
			err = errors.Join(err, unknown)
		}
	}
	return healed, err
}

// startDead starts the dead nodes, unless another test has a fault there. It returns their ids.
func (r *request) startDead(c *Cluster, l *ledger) (started []int, err error) {
	for _, n := range c.Nodes {
		if !n.Alive() && l.release(n.ID, r.tests) {
			_, failed := r.start(c, n.ID)
			started, err = append(started, n.ID), errors.Join(err, failed)
		}
	}
	return started, err
}

func (r *request) reset(ctx context.Context) error {
	var left *ledger
	err := r.locked(func(c *Cluster, l *ledger) error {
		r.cluster, left = c, l
		unused, errorsErr := l.withdraw(devnode.FailuresOf(c.dir), r.tests, true)
		healed, healErr := r.healRunning(ctx, c, l)
		started, startErr := r.startDead(c, l)

		changed, kept := append(healed, started...), slices.AppendSeq([]int{}, maps.Keys(l.Nodes))
		slices.Sort(changed)
		slices.Sort(kept)
		r.Warnings = Sentences(unused)
		r.answer(Fields{"node": 0, "nodes": changed, "kept": kept, "unused_errors": unused, "warnings": r.Warnings},
			"all nodes are ready and have no fault")
		return errors.Join(errorsErr, healErr, startErr)
	})
	if err != nil || len(left.Nodes) > 0 { // with the fault of another test, the cluster may not recover
		return err
	}
	return r.awaitUndisturbed(ctx, left.Disturbances)
}

// awaitUndisturbed waits for the recovery, or until another test disturbs a node. That test's reset then waits instead.
func (r *request) awaitUndisturbed(ctx context.Context, before int) error {
	disturbed := func() (is bool) {
		// A fault is in effect before it is in the ledger, but not before the lock ends.
		err := r.locked(func(_ *Cluster, l *ledger) error {
			is = l.Disturbances != before
			return nil
		})
		return is && err == nil
	}

	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watcher.Go(func() {
		for range task.Every(ctx, 5*askEvery) {
			if disturbed() {
				cancel()
			}
		}
	})

	if err := r.awaitRecovery(ctx); err != nil && !disturbed() {
		return err
	}
	return nil
}

func (r *request) awaitRecovery(ctx context.Context) error {
	for _, n := range r.cluster.Nodes {
		err := r.cluster.WaitNode(ctx, &n, nodeTimeout)
		if errors.Is(err, ErrNotReady) {
			_, why := n.Get(ctx, "/readyz")
			return hint.With(fmt.Errorf("node %d is not ready after %v: %w", n.ID, nodeTimeout, cmp.Or(why, err)),
				"a cluster does not come back by itself after most of its nodes were wiped; its log is "+
					r.cluster.LogPath(n.ID))
		}
		if err != nil {
			return fmt.Errorf("wait for node %d: %w", n.ID, err)
		}
	}

	const late = "the nodes do not reach each other, or a wiped one still lacks replicas,"
	return r.awaitViews(ctx, late, func(views []view) (bool, error) {
		return agreed(views).node != 0 && !slices.ContainsFunc(views, func(v view) bool { return !v.Complete }), nil
	})
}
