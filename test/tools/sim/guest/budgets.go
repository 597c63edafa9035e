//go:build integration

package main

import "chronik/internal/raft/raftgroup"

const (
	budgetsEvery = 3 // seeds
	crowdedEvery = 3
	memoryEvery  = 4
)

// budgets lets a node with few partitions meet the limits that a large one meets. Zero means the default.
type budgets struct {
	slots, ticks int
	// crowded: the node acts as one with many replicas.
	crowded bool
	// memory is the size of each share of raftgroup.Memory.
	memory int64
}

// newBudgets chooses the budgets of a run without the part overload.
func newBudgets(w *world) budgets {
	b := budgets{crowded: w.has("crowded", crowdedEvery)}
	if w.has("budgets", budgetsEvery) {
		rng := w.rand("budgets")
		b.slots, b.ticks = 1+rng.IntN(4), 2+rng.IntN(7)
	}
	if w.has("memory", memoryEvery) {
		b.memory = 64 << 10 << w.rand("memory").IntN(4)
	}
	return b
}

// scaledBudgets returns the default budgets on two cores, for partitions that each stand for weight ones.
func scaledBudgets(weight int) budgets {
	if weight == 0 {
		return budgets{}
	}
	return budgets{slots: max(1, 512/weight), ticks: max(1, 2048/weight), crowded: true}
}

func (b budgets) configure(o *raftgroup.Options) {
	o.RecoverySlots, o.TickBudget = b.slots, b.ticks
	if b.crowded {
		o.ManyReplicas = 1
	}
	if b.memory > 0 {
		o.Memory = raftgroup.Memory{Proposed: b.memory, Received: b.memory, Sent: b.memory, Applying: b.memory}
	}
}
