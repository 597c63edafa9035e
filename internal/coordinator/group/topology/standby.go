package topology

import (
	"cmp"
	"slices"
)

// placement is a task with the workers that have it.
type placement struct {
	task    Task
	active  int // -1 if none of the workers has the active task
	standby []int
	// kept counts the standby tasks at the front of the list that were placed where their state is.
	kept int
}

func (p *placement) has(worker int) bool {
	return worker == p.active || slices.Contains(p.standby, worker)
}

// balancer places standby tasks.
type balancer struct {
	workers []worker
	load    []int // the active and standby tasks of each worker
	// pairs counts the standby tasks of a worker (second) for the active tasks of another (first).
	pairs map[[2]int]int
}

// divideStandby gives each task to so many workers that do not have it. There must be enough of them. Each task first
// stays where its state is. Then tasks move as long as that improves the balance.
func divideStandby(tasks []Task, copies int, workers []worker) {
	b := balancer{workers: workers, load: make([]int, len(workers)), pairs: map[[2]int]int{}}
	holders, members := holdersOf(workers)
	active, total := map[Task]int{}, len(tasks)*copies // the workers count from 1
	for i, w := range workers {
		for _, task := range w.Active {
			active[task] = i + 1
		}
		b.load[i] = len(w.Active)
		total += len(w.Active)
	}
	all := make([]*placement, len(tasks))
	for i, task := range tasks {
		all[i] = &placement{task: task, active: active[task] - 1}
		b.keep(all[i], holders[task], copies)
	}
	// In this order, a worker that gets or loses many tasks gets or loses some of each subtopology.
	slices.SortStableFunc(all, func(p, q *placement) int { return cmp.Compare(p.task.Number, q.task.Number) })
	for _, p := range all {
		for len(p.standby) < copies {
			p.standby = append(p.standby, b.count(p, b.idlest(p), 1))
		}
	}
	// The moves that lose no state come first, and then those that leave a worker its full share.
	b.improve(all, func(p *placement, i int) bool { return i >= p.kept })
	b.improve(all, func(p *placement, i int) bool {
		return (b.load[p.standby[i]]-1)*members >= total*b.threads(p.standby[i])
	})
	b.improve(all, func(*placement, int) bool { return true })
	for _, p := range all {
		for _, i := range p.standby {
			workers[i].Standby = append(workers[i].Standby, p.task)
		}
	}
}

func (b *balancer) threads(worker int) int { return len(b.workers[worker].members) }

// count notes that a worker gets (1) or loses (-1) a standby task, and returns the worker.
func (b *balancer) count(p *placement, worker, change int) int {
	b.load[worker] += change
	b.pairs[[2]int{p.active, worker}] += change
	return worker
}

// keep places a task with its holders, first with those that have it as a standby task.
func (b *balancer) keep(p *placement, holders []holder, copies int) {
	for _, cost := range []int64{costStandby, costStay, costStored} {
		for _, h := range holders {
			if h.cost == cost && p.kept < copies && !p.has(h.worker) {
				p.standby = append(p.standby, b.count(p, h.worker, 1))
				p.kept++
			}
		}
	}
}

// idlest returns the worker whose threads would have the least to do with one more task, among those that do not have
// this task. It returns -1 if all have it. Among equals, it spreads the standby tasks for one worker over all others,
// because they all take over a part of its tasks when it fails.
func (b *balancer) idlest(p *placement) int {
	best := -1
	for i := range b.workers {
		order := -1
		if best >= 0 {
			order = cmp.Compare((b.load[i]+1)*b.threads(best), (b.load[best]+1)*b.threads(i))
		}
		if order == 0 {
			order = cmp.Compare(b.pairs[[2]int{p.active, i}], b.pairs[[2]int{p.active, best}])
		}
		if order < 0 && !p.has(i) {
			best = i
		}
	}
	return best
}

// improve moves standby tasks to workers that have less to do even with them. It ends, because each move lowers the sum
// of load·(load+1)/threads over all workers.
func (b *balancer) improve(all []*placement, movable func(p *placement, i int) bool) {
	for moved := true; moved; {
		moved = false
		for _, p := range all {
			for i, from := range p.standby {
				if !movable(p, i) {
					continue
				}
				if to := b.idlest(p); to >= 0 && (b.load[to]+1)*b.threads(from) < b.load[from]*b.threads(to) {
					b.count(p, from, -1)
					p.standby[i], moved = b.count(p, to, 1), true
				}
			}
		}
	}
}
