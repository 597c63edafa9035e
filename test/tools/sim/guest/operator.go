//go:build integration

package main

import (
	"fmt"
	"strings"
	"time"

	"chronik/internal/base/vfs"
	"chronik/test/lib/operator"
)

const (
	operatorEvery = 20 // seeds
	// stepsPerRound turns the steps of a run into its number of rounds.
	stepsPerRound = 50
	// roundsDone is in the result of every run, so that a sweep notices if it stays 0.
	roundsDone = "rounds of the operator"
)

// site is the cluster of a run with an application and an operator (package operator). Such a run has none of the other
// clients and faults, whose checks assume that the cluster is never lost.
type site struct {
	w    *world
	plan []operator.Round
	// stopped has the nodes that the operator or a fault keeps stopped.
	stopped [operator.Spare + 1]bool
}

// newSite gives the world its nodes and its store.
func newSite(w *world) *site {
	s := &site{w: w, plan: w.opt.plan}
	if s.plan == nil {
		rounds := max(1, w.opt.steps/stepsPerRound)
		for len(s.plan) < rounds {
			s.plan = append(s.plan, operator.RandomPlan(w.rand("plan"))...)
		}
		s.plan = s.plan[:rounds]
	}
	if strings.Contains(fmt.Sprint(s.plan), "recover") {
		w.factor = groupSize // the disk of a witness has only the newest records
	}
	w.tiers = &tiers{w: w, store: newStore(w)}
	for id := 1; id <= operator.Spare; id++ {
		n := newNode(w, id, operator.Nodes)
		n.cfg.Node.ScrubInterval = 0 // corruption stays until a procedure meets it
		n.cfg.Group.Partitions = 2
		setClusterValue(n.cfg, "group.share.min.record.lock.duration.ms", 1000)
		n.cfg.Snapshot.ThresholdEntries = 200
		n.removed = id == operator.Spare
		w.nodes = append(w.nodes, n)
	}
	return s
}

func (s *site) run() {
	w := s.w
	for id := 1; id <= operator.Nodes; id++ {
		s.Start(id)
	}
	err := operator.Run(operator.Options{
		Machines: s, Commands: s, Client: w.options(), Store: w.tiers.store.mem, Rand: w.rand("choices"),
		Patience: 2 * time.Minute, Replicas: w.factor,
		Logf: func(format string, args ...any) { w.say("operator: " + fmt.Sprintf(format, args...)) },
	}, s.rounds)
	if err != nil {
		w.fail("each input has its effect", "%v", err)
	}
}

func (s *site) rounds(yield func(operator.Round) bool) {
	for i, round := range s.plan {
		if s.w.opt.skip[i] {
			continue
		}
		if s.w.failed() || !yield(round) {
			return
		}
		s.w.count(roundsDone, 1)
	}
}

func (s *site) node(id int) *node { return s.w.nodes[id-1] }

// hold keeps a node from starting by itself.
func (s *site) hold(id int) *node {
	if !s.stopped[id] {
		s.stopped[id] = true
		s.node(id).hold()
	}
	return s.node(id)
}

func (s *site) Start(id int) {
	n := s.hold(id)
	s.stopped[id] = false
	n.release()
}

func (s *site) Stop(id int) { s.hold(id).stop() }

// Kill is a power loss in two of three cases.
func (s *site) Kill(id int) { s.hold(id).kill(50 * s.w.rand("power").IntN(3)) }

func (s *site) Wipe(id int) { s.node(id).disk.wipe() }

func (s *site) Disk(id int) (vfs.FS, string) {
	d := s.node(id).disk
	d.flip()
	return d.files(), "data"
}
